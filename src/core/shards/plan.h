/*
 * The shard planner. From the leases of a group, it determines the group's members and assigns each shard to
 * a member (DESIGN.md, A3 and A6). It is a pure function, so any thread can call it. The caller allocates the
 * plan. The plan's strings point into the input rows.
 */
#pragma once

#include "core/request.h"
#include "core/shards/name.h"

/*
 * Each member of a group holds a slot, which is the election GROUP.member-K. The member's ID is K. A member
 * that holds several slots uses the lowest K.
 */
#define NO_MEMBER (-1)

struct plan_slot {
    struct str leader; /* empty if the slot is vacant */
    uint64_t token;
    int shards; /* the shard count in the slot's metadata; 0 if the metadata is malformed */
    /*
     * The ID of the member that holds the slot. NO_MEMBER if the slot is vacant, or if `shards` differs from
     * the group's shard count.
     */
    int member;
};

struct plan_shard {
    struct str leader; /* empty if the shard is vacant */
    uint64_t token;
    /*
     * The ID of the member that leads the shard now. NO_MEMBER if the shard is vacant, or if its leader is
     * not a member of the group.
     */
    int owner;
    /* The ID of the member that should lead the shard. NO_MEMBER only if the group has no members. */
    int assignee;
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
