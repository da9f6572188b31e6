/*
 * The shard groups that have Assign calls at this agent. Each worker thread keeps one record per group. It
 * serves all calls for that group from one listing of the group's leases, called a round
 * (core/shards/DESIGN.md, A2).
 *
 * `struct groups` belongs to the API. A record is freed a term after its last group_close(). Unless noted,
 * functions run on the worker thread of the record.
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
 * Requests a new listing of the group's leases (a round). `on_round` is called with the result of every round
 * that begins from now on, but never from within this function.
 */
void group_wait(struct group *group, struct group_waiter *waiter);
void group_stop_waiting(struct group_waiter *waiter);

/*
 * Returns the lowest slot, starting at `first`, that was vacant when the group's leases were last listed, or
 * -1 if there is none. Each slot is returned only once per listing, so that members that join together do not
 * compete for it.
 */
int group_pick_slot(struct group *group, int first);

/*
 * Call when an election's leader has changed or its events were lost. If it is a shard or slot, its group's
 * leases are listed again. An empty kind means all elections. Thread-safe.
 */
void groups_notify(struct groups *groups, struct str kind, struct str election);

/*
 * Call when the agent's readiness has changed. Ends the worker's waiting calls during a shutdown, standby or
 * store outage.
 */
void groups_check_readiness(struct groups *groups, const struct api_worker *worker);

struct groups *groups_new(struct api *api);
/*
 * Frees every struct group. Call it on the main thread, after the loops have stopped, the store is closed and
 * all calls have ended.
 */
void groups_close(struct groups *groups);
/* Returns whether that worker's loop must run again before groups_free(). */
bool groups_is_busy(struct groups *groups, const struct api_worker *worker);
void groups_free(struct groups *groups);
