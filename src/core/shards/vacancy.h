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
    int n_shards; /* 0 while the group has no members */
    /* The search for a substitute resumes here, so that one member does not get all vacant shards. */
    int last_substitute;
    struct shard_vacancy shards[SHARDS_MAX];
};

struct vacancy_update {
    int vacant;           /* the number of shards without a leader */
    int reassigned;       /* the number of shards that got a substitute in this update */
    int first_reassigned; /* the lowest of the reassigned shards */
    struct mono next;     /* when to update again, even without a change; may be MONO_NEVER */
};

/* Records a new plan. `waiting` is indexed by member, and only those members can become substitutes. */
struct vacancy_update shard_vacancies_update(struct shard_vacancies *vacancies, const struct shard_plan *plan,
                                             const bool waiting[SLOTS_MAX], int32_t term_ms, struct mono now);

/* Writes the member's shards, planned or as a substitute, in ascending order. Returns their number. */
size_t shard_assignment(const struct shard_vacancies *vacancies, const struct shard_plan *plan, int member,
                        int32_t out[SHARDS_MAX]);
