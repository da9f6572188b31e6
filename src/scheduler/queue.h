/*
 * The wait queues and the other state that the scheduler's files share. Private to src/scheduler.
 *
 * One lock protects this state, because the candidates of an election are spread over all worker threads. A
 * change reaches a waiter as a wake-up on its own worker thread. The queues link waiters, but do not own
 * them.
 */
#pragma once

#include <stdatomic.h>
#include <uv.h>

#include "scheduler/remote.h"
#include "scheduler/waiter.h"

struct scheduler_worker {
    struct scheduler *scheduler;
    struct loop *loop;
    struct store *store;
    unsigned index;
    struct loop_message message;
    struct mono since;     /* When this worker's first waiter arrived. */
    unsigned in_flight;    /* Store operations that this worker's waiters have in flight. */
    struct list throttled; /* Waiters that wait for `in_flight` to fall below its limit. */
    struct loop_task resume_task;
    struct loop_timer health_timer; /* Checks the store's status while there are waiters. */
    unsigned down_checks;           /* Consecutive health checks that found the store down. */
    /* The lock protects the remaining fields. */
    struct list waiters;
    struct list wakeups; /* Waiters with a pending wake-up. */
    bool posted;
};

#define RECENT_HANDOVERS_MAX 64

struct scheduler {
    struct scheduler_options options;
    uv_mutex_t lock;
    /* The two counters below are read without the lock. While they are 0, requests need not take it. */
    atomic_size_t n_entries; /* Total number of entries in `queues`, `leaders` and `abandoned`. */
    /*
     * The number of waiters that make scheduler_allow() check each renewal: handovers at this agent, and
     * leaders that are draining or have `tracks_renewals` set.
     */
    atomic_size_t n_guarded;
    struct wait_queues queues;
    struct wait_queues leaders;
    struct wait_queues abandoned; /* Waiters whose client left during a store operation. */
    struct remote_table remote_waiters;
    struct remote_table remote_handovers;
    struct {
        uint64_t hash;
        struct mono at;
        /*
         * A ring buffer of completed handovers, kept in case a target missed the message to claim its lease.
         */
    } recent_handovers[RECENT_HANDOVERS_MAX];
    size_t n_handovers;
    struct scheduler_worker workers[];
};

static inline struct scheduler *scheduler_of(const struct waiter *waiter)
{
    return waiter->worker->scheduler;
}

/* --- The caller of these functions holds the lock. Lookups return NULL if there is no match. --- */

struct waiter *queue_first(const struct wait_queues *queues, struct str kind, struct str election);
struct waiter *queue_next(const struct waiter *waiter);
/* Returns the candidate's first waiter at or after `from`. Skips waiters that represent a handover. */
struct waiter *queue_find(struct waiter *from, struct str candidate);
/*
 * `handover` is a waiter that represents a handover request. Returns the waiter that should take the lease:
 * the target's own if the target waits at this agent, and otherwise `handover`.
 */
struct waiter *queue_handover_target(struct waiter *handover);
/* Returns the first local waiter that should replace the leader, by priority or by handover. */
struct waiter *queue_find_challenger(const struct scheduler *scheduler, const struct waiter *leader);
/* Returns whether a candidate with this priority, waiting since `since`, should preempt the leader. */
bool queue_outranks(const struct waiter *leader, int32_t priority, struct mono since);
/*
 * Returns the time until which the waiter must not campaign, because a preferred candidate at another agent
 * gets the first chance. Returns 0 if there is no such candidate, and MONO_NEVER if there is one but the
 * election has not been seen vacant yet.
 */
struct mono queue_yields_until(const struct waiter *waiter);

void queue_wake(struct waiter *waiter);
void queue_notify(struct waiter *leader, enum waiter_notice notice);
/*
 * Offers the lease with this fencing token to `successor`, and wakes it. If `version` is nonzero, the offer
 * fails once a renewal has changed the lease's version.
 */
void queue_offer(struct scheduler *scheduler, struct waiter *successor, uint64_t token, bool is_handover,
                 struct lease_version version);
/* Cancels any offer of the lease with this fencing token to a local waiter other than `candidate`. */
void queue_withdraw_offers(struct scheduler *scheduler, const struct waiter_candidacy *candidacy,
                           uint64_t token, struct str candidate);

/* --- These functions take the lock. Call them on the waiter's worker thread. --- */

void queue_join(struct waiter *waiter);
void queue_leave(struct waiter *waiter);
/* Records the lease that replaced the waiter's own, so that the waiter does not preempt its successor. */
void queue_set_successor(struct waiter *waiter, uint64_t token);

/*
 * A waiter's next store operation. If `offered_token` is nonzero, the waiter takes over that lease. Otherwise
 * it campaigns if `should_campaign` is set, or else reads the leader. queue_next_action() chooses the
 * operation, and resets the waiter's `offered_token` and `saw_vacancy`.
 */
struct queue_action {
    bool should_campaign;
    bool is_handover;
    uint64_t offered_token;
    struct lease_version version;
};
struct queue_action queue_next_action(struct waiter *waiter, bool is_active_agent);

struct queue_status {
    bool is_first; /* The waiter is first in its queue, so it must poll the store. */
    /* A lease was offered to the waiter, or the election became vacant, during its last store operation. */
    bool was_woken;
};
struct queue_status queue_get_status(struct waiter *waiter);

/*
 * Call when the waiter has found the election vacant. If local waiters must leave the vacancy to a preferred
 * candidate at another agent, returns until when. Otherwise returns MONO_NEVER.
 */
struct mono queue_note_vacancy(struct waiter *waiter, bool is_active_agent);
/*
 * Call when lock_delay keeps the election vacant until `until`. Local waiters then wait a little longer if a
 * preferred candidate waits at another agent, so that it can campaign first.
 */
void queue_note_lock_delay(struct waiter *waiter, struct mono until);
/* Carries out a handover without drain: offers the lease to the target immediately. */
void queue_force_handover(struct waiter *handover, uint64_t token);
/*
 * Returns true if the election has no options yet and a local waiter specifies some. The options are then
 * copied to this waiter's request, and the caller should campaign to store them, even though another
 * candidate leads.
 */
bool queue_propose_options(struct waiter *waiter);

/*
 * These add a waiter to scheduler.abandoned when its client leaves during a store operation, and remove it
 * when the wait has ended.
 */
void queue_abandon(struct waiter *waiter);
void queue_remove_abandoned(struct waiter *waiter);
/*
 * Returns whether a lease that the waiter won after its client left may be resigned. It may not if another
 * call has reported that lease to the same candidate (scheduler_keep_grant()).
 */
bool queue_may_resign_grant(struct waiter *waiter, uint64_t token);

void waiter_worker_init(struct scheduler_worker *worker);
