/*
 * Tracks how long the shards of one group have been vacant. If a shard stays vacant, a second member is asked
 * to campaign for it too. That member is the shard's "substitute" (DESIGN.md, A4).
 *
 * Pure logic. The caller owns the struct, zeroes it before the first use, and uses it on one thread.
 */
#pragma once

#include "core/shards/plan.h"

struct shard_vacancy {
    bool vacant;
    /* the ID of a member that campaigns for this shard in addition to the planned member, or NO_MEMBER */
    int substitute;
    struct mono due; /* if the shard is still vacant at this time, `substitute` is set or replaced */
};

struct shard_vacancies {
    int n_shards; /* the group's shard count, or 0 while it has no members */
    /*
     * The member that was most recently chosen as any shard's substitute. The search for a shard's first
     * substitute starts after this member, which spreads the vacant shards over the members.
     */
    int last_substitute;
    struct shard_vacancy shards[SHARDS_MAX];
};

struct vacancy_update {
    int vacant;           /* the number of shards without a leader */
    int reassigned;       /* the number of shards that got a substitute in this update */
    int first_reassigned; /* the lowest shard number among those counted in `reassigned` */
    struct mono next;     /* when to update again, even without a change; may be MONO_NEVER */
};

/*
 * Updates the vacancies from a new plan. When a shard has been vacant for a third of the term, a second
 * member (the substitute) is chosen to campaign for it.
 *
 * `waiting` is indexed by member ID, and is true for members with a pending Assign call. Only those members
 * can be chosen.
 */
struct vacancy_update shard_vacancies_update(struct shard_vacancies *vacancies, const struct shard_plan *plan,
                                             const bool waiting[SLOTS_MAX], int32_t term_ms, struct mono now);

/*
 * Writes the shards that `member` should campaign for to `out`, in ascending order, and returns their count.
 * These are the shards that the plan assigns to the member, plus the vacant shards for which the member is
 * the substitute.
 */
size_t shard_assignment(const struct shard_vacancies *vacancies, const struct shard_plan *plan, int member,
                        int32_t out[SHARDS_MAX]);
