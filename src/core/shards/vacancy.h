/*
 * Tracks how long the shards of one group have been vacant, and assigns a shard that stays vacant to a
 * second member, its substitute (DESIGN.md, A4). Pure logic. The state is the caller's memory, is zeroed
 * before first use, and belongs to one thread.
 */
#pragma once

#include "core/shards/plan.h"

struct shard_vacancy {
    bool vacant;
    int substitute;  /* the second member that is assigned this shard, or NO_MEMBER */
    struct mono due; /* when to choose the next substitute */
};

struct shard_vacancies {
    int n_shards; /* the group's shard count, or 0 while it has no members */
    /*
     * The member that was last chosen as a substitute. The next search starts after it, so that vacant shards
     * are spread over the members.
     */
    int last_substitute;
    struct shard_vacancy shards[SHARDS_MAX];
};

struct vacancy_update {
    int vacant;           /* the number of shards without a leader */
    int reassigned;       /* the number of shards that got a substitute in this update */
    int first_reassigned; /* the lowest shard number that got a substitute in this update */
    struct mono next;     /* when to update again, even without a change; may be MONO_NEVER */
};

/*
 * Updates the vacancies from a new plan. A shard that has been vacant for a third of the term gets a
 * substitute, which is a second member that campaigns for it. Only members with a pending Assign call
 * (waiting[member]) are eligible.
 */
struct vacancy_update shard_vacancies_update(struct shard_vacancies *vacancies, const struct shard_plan *plan,
                                             const bool waiting[SLOTS_MAX], int32_t term_ms, struct mono now);

/*
 * Writes to `out`, in ascending order, the shards that `member` should campaign for: those that the plan
 * assigns to it, and vacant ones for which it is the substitute. Returns their number.
 */
size_t shard_assignment(const struct shard_vacancies *vacancies, const struct shard_plan *plan, int member,
                        int32_t out[SHARDS_MAX]);
