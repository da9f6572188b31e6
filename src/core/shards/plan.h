/*
 * The planner: derives the members of a shard group, and the assignment of its shards, from a list of its
 * leases (DESIGN.md, A3 and A6). A pure function, for any thread. The plan is the caller's memory, and its
 * strings point into the rows.
 */
#pragma once

#include "core/request.h"
#include "core/shards/name.h"

/* A member's ID is the number of its slot (the lowest, if it holds several). NO_MEMBER is the null ID. */
#define NO_MEMBER (-1)

struct plan_slot {
    struct str leader; /* empty if the slot is vacant */
    uint64_t token;
    int shards; /* the shard count in the slot's metadata, or 0 if that is malformed */
    /* the member that holds the slot; NO_MEMBER if the slot is vacant or `shards` differs from the group's */
    int member;
};

struct plan_shard {
    struct str leader; /* empty if the shard is vacant */
    uint64_t token;
    /* the member that leads the shard now; NO_MEMBER if it is vacant or its leader is not a member */
    int owner;
    int assignee; /* the member that should lead the shard; NO_MEMBER only if the group has no members */
};

struct shard_plan {
    int n_shards; /* the group's shard count, or 0 if the group has no leases */
    int n_members;
    int members[SLOTS_MAX]; /* the slot numbers of the members, in ascending order */
    struct plan_slot slots[SLOTS_MAX];
    struct plan_shard shards[SHARDS_MAX];
};

/*
 * Computes the plan of `group` from the active leases in `rows`, which must be sorted by election name. Rows
 * that are not shards or slots of the group are ignored.
 */
void shard_plan_compute(struct shard_plan *plan, struct str group, const struct election_leader *rows,
                        size_t n_rows);
