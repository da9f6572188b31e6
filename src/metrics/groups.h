/*
 * Tracks the shard groups for which this agent receives Assign calls, for the metrics that have the group's
 * name as a label. A group is remembered after its last call, so that an alert can report the loss of its
 * members. Memory use and the number of series are limited.
 *
 * struct metrics owns this state. Any thread can call these functions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"
#include "core/shards/name.h"

#define METRICS_GROUPS_MAX    1000                /* The maximum number of groups that have series. */
#define METRICS_GROUP_KEPT_US INT64_C(3600000000) /* How long a group is reported after its last update. */

/*
 * A shard keeps failing once its lease has been resigned or has expired this many times in a row, each time
 * within METRICS_FAILURE_GAP_US of the previous one. A lease that ends because of rebalancing does not
 * count, since a rolling update can move one shard many times.
 */
#define METRICS_FAILURES_MIN   5
#define METRICS_FAILURE_GAP_US INT64_C(300000000)

struct metrics_groups;

struct metrics_groups *metrics_groups_new(uint64_t seed);
void metrics_groups_free(struct metrics_groups *groups);

/* The result of one listing of a group's leases. */
struct metrics_group_update {
    int members;
    int shards; /* 0 if the group has no leases. The previous count is then kept. */
    int owned;
    int reassigned; /* Shards that were offered to another member after this listing. */
    /*
     * The members' term. Without another update in this time, the members have left this agent, and the group
     * is reported as empty.
     */
    int32_t term_ms;
    bool moving[SHARDS_MAX]; /* Shards that their owner must pass on to another member. */
};

void metrics_groups_update(struct metrics_groups *groups, struct str kind, struct str group,
                           const struct metrics_group_update *update, struct mono now);

/* Records that a lease was resigned or has expired. Ignores elections that are not shards of a known group, and a repeated event for one fencing token. */
void metrics_groups_lease_ended(struct metrics_groups *groups, struct str kind, struct str election,
                                uint64_t token, struct mono now);

struct metrics_group {
    struct str kind;
    struct str name;
    int members;
    int owned;
    int vacant;
    uint64_t reassignments;
    uint64_t repeated_failures; /* Ended leases of shards that keep failing. */
};

/* The rows and their strings are allocated in the caller's arena. */
struct metrics_group_list {
    struct metrics_group *rows;
    size_t n;
    size_t dropped; /* The number of groups beyond METRICS_GROUPS_MAX. */
};

/* Lists the groups. A group that has been listed stays listed until it is forgotten. */
void metrics_groups_list(struct metrics_groups *groups, struct mono now, struct arena *arena,
                         struct metrics_group_list *out);
