/*
 * Tracks the shard groups for which this agent receives Assign calls. Each worker thread keeps its own struct
 * group for each shard group. The worker lists the group's leases once, and uses the result for all waiting
 * calls. One such listing is called a round (core/shards/DESIGN.md, A2).
 *
 * The API owns `struct groups`. A struct group is freed one term after the last group_close(), or when the
 * group has no members left. Functions run on the worker thread that owns the struct group, except where
 * noted.
 */
#pragma once

#include "api/call/worker.h"
#include "core/shards/vacancy.h"

struct group;

/*
 * The result of a round, which is one listing of a shard group's leases. It is valid only during `on_round`.
 */
struct group_round {
    enum err err;
    /* The list request that failed. NULL on success and during a shutdown. */
    const struct election_request *failed;
    const struct shard_plan *plan; /* NULL after an error. */
    const struct shard_vacancies *vacancies;
};

/*
 * An Assign call that waits for the group's leases to be listed. The caller allocates it, and keeps it valid
 * from group_wait() until group_stop_waiting().
 */
struct group_waiter {
    struct list link;
    int slot;       /* The index of the caller's slot in the group. */
    uint64_t token; /* The fencing token of the slot's lease, or 0 if the caller has no slot yet. */
    void (*on_round)(struct group_waiter *waiter, const struct group_round *round);
};

/*
 * Returns this worker's state for the shard group, creating it if necessary. It stays valid until
 * group_close().
 */
struct group *group_open(struct api_worker *worker, struct str kind, struct str name, int32_t term_ms);
void group_close(struct group *group);

/*
 * Registers the waiter and requests a new listing of the group's leases (a round). `on_round` is called after
 * that round and after each later round, until group_stop_waiting(). It is never called before this function
 * returns.
 */
void group_wait(struct group *group, struct group_waiter *waiter);
/* Like group_wait(), but requests no round. The first result can be of a round that has already begun. */
void group_watch(struct group *group, struct group_waiter *waiter);
void group_stop_waiting(struct group_waiter *waiter);

/*
 * Picks a slot (a member number) for a joining member, or returns -1 if no slot is free. The result is the
 * lowest slot >= `first` that was vacant in the last listing of the group's leases. The slot is then marked
 * as taken until the next listing, so that members that join together get different slots.
 */
int group_pick_slot(struct group *group, int first);

/*
 * Call this function when an election's leader has changed, or when store events for the election were lost.
 * If the election is a shard or a member's slot, the leases of its shard group are listed again. An empty
 * kind means all elections. Thread-safe.
 */
void groups_notify(struct groups *groups, struct str kind, struct str election);

/*
 * Call this function when the agent's readiness has changed. The worker's waiting Assign calls then fail if
 * the agent is shutting down, the agent is in standby, or the store is down.
 */
void groups_check_readiness(struct groups *groups, const struct api_worker *worker);

struct groups *groups_new(struct api *api);
/*
 * Frees every struct group. This function must run on the main thread. The loops must have stopped, the store
 * must be closed, and all calls must have ended.
 */
void groups_close(struct groups *groups);
/*
 * Returns true if `worker` still has a pending message from this module. Run the worker's loop until the
 * result is false before calling groups_free().
 */
bool groups_is_busy(struct groups *groups, const struct api_worker *worker);
void groups_free(struct groups *groups);
