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

#include "scheduler/departure.h"
#include "scheduler/quiet.h"
#include "scheduler/remote.h"
#include "scheduler/waiter.h"

struct scheduler_worker {
    struct scheduler *scheduler;
    struct loop *loop;
    struct store *store;
    unsigned index;
    struct loop_message message;
    struct mono since; /* When this worker's first waiter arrived. */
    /*
     * Limits the store operations of this worker's waiters. Thousands can arrive together, for example when
     * another agent fails, and would delay the renewals of leaders.
     */
    struct window window;
    struct list throttled; /* Waiters that wait for room in the window. */
    unsigned n_throttled;
    struct loop_task resume_task;
    struct loop_timer health_timer; /* Checks the store's status while there are waiters. */
    unsigned down_checks;           /* Consecutive health checks that found the store down. */
    /* The lock protects the remaining fields. */
    struct list waiters;
    struct list wakeups; /* Waiters with a pending wake-up. */
    bool posted;
};

#define RECENT_HANDOVERS_MAX 64
#define RECENT_CAMPAIGNS_MAX 4096

/* The lease that a campaign with an ID has won, or its withdrawal (withdrawal.c). */
struct campaign_outcome {
    uint64_t hash; /* Of the kind, the election and the candidate. */
    uint64_t id;
    uint64_t outcome;
};

struct scheduler {
    struct scheduler_options options;
    uv_mutex_t lock;
    /*
     * The two counters below can be read without the lock. Functions check them first, to avoid taking the
     * lock when there is nothing to do.
     */
    atomic_size_t n_entries; /* Total number of entries in `queues`, `leaders` and `abandoned`. */
    /*
     * The number of waiters that can restrict or track renewals. scheduler_allow() checks every renewal while
     * this count is above 0. Local handovers, draining leaders and leaders with `tracks_renewals` are
     * counted.
     */
    atomic_size_t n_guarded;
    struct wait_queues queues;
    struct wait_queues leaders;
    struct wait_queues abandoned; /* Waiters whose client left during a store operation. */
    struct remote_table remote_waiters;
    struct remote_table remote_handovers;
    struct departures departures;
    struct quiet_table quiet;
    struct wall started; /* Constant, so it can be read without the lock. */
    struct {
        uint64_t hash;
        struct mono at;
        /*
         * A ring buffer of recently completed handovers. A handover's target normally gets a message to claim
         * its lease. These records serve a target that missed the message.
         */
    } recent_handovers[RECENT_HANDOVERS_MAX];
    size_t n_handovers;
    uint64_t campaign_seed; /* Constant, so it can be read without the lock. */
    struct campaign_outcome campaigns[RECENT_CAMPAIGNS_MAX]; /* A new entry replaces one that collides. */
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
 * Returns the waiter that should take the lease in a handover. `handover` is the waiter that represents the
 * handover request. If the target candidate waits at this agent, the result is that candidate's waiter.
 * Otherwise the result is `handover` itself.
 */
struct waiter *queue_handover_target(struct waiter *handover);
/* Returns the first local waiter that should replace the leader, by priority or by handover. */
struct waiter *queue_find_challenger(const struct scheduler *scheduler, const struct waiter *leader);
/* Returns whether a candidate with this priority, waiting since `since`, should preempt the leader. */
bool queue_outranks(const struct waiter *leader, int32_t priority, struct mono since);
/*
 * Returns whether the waiter is the one that campaigns for its queue. That is the first waiter, unless it
 * pauses after a step-down and another waiter does not.
 */
bool queue_is_next(const struct waiter *waiter);
/*
 * When an election becomes vacant, a preferred candidate at another agent gets a head start. After a step-down,
 * so do the other replicas. Returns the time at which that head start ends, so that this waiter can campaign.
 * Two results are special:
 *
 *  0           campaign now, because no candidate gets a head start
 *  MONO_NEVER  keep waiting, because the head start begins only when a vacancy is seen
 */
struct mono queue_yields_until(const struct waiter *waiter);

/*
 * The announcers of a queue are the waiters that other agents learn of: the first one, and each one that
 * follows an announcer which defers to its successor. queue_next_announcer() returns NULL after the last.
 */
bool queue_is_announcer(const struct waiter *waiter);
struct waiter *queue_next_announcer(const struct waiter *waiter);

void queue_wake(struct waiter *waiter);
void queue_notify(struct waiter *leader, enum waiter_notice notice);
/* Notifies each local leader that this waiter should replace. */
void queue_challenge_leaders(const struct waiter *waiter);
/*
 * Offers the lease with this fencing token to `successor`, and wakes it. If `version` is nonzero, the offer
 * fails once a renewal has changed the lease's version.
 */
void queue_offer(struct scheduler *scheduler, struct waiter *successor, uint64_t token, bool is_handover,
                 struct lease_version version);
/*
 * Withdraws the lease with this fencing token from the local waiters to which it was offered. An offer to
 * `candidate` stays in place.
 */
void queue_withdraw_offers(struct scheduler *scheduler, const struct waiter_candidacy *candidacy,
                           uint64_t token, struct str candidate);

/* --- These functions take the lock. Call them on the waiter's worker thread. --- */

void queue_join(struct waiter *waiter);
void queue_leave(struct waiter *waiter);
/* Call for each lease that a former leader reads, so that it does not preempt its successor. */
void queue_note_successor(struct waiter *waiter, const struct election_lease *lease);

/*
 * A waiter's next store operation. The first matching case applies:
 *
 *  `offered_token` is nonzero  take over the lease with that fencing token
 *  `should_campaign` is set    campaign
 *  otherwise                   read the current leader
 *
 * queue_next_action() fills in this struct. It also resets `offered_token` and `saw_vacancy` in the waiter.
 */
struct queue_action {
    bool should_campaign;
    bool is_handover;
    uint64_t offered_token;
    struct lease_version version;
};
struct queue_action queue_next_action(struct waiter *waiter, bool is_active_agent);

struct queue_status {
    bool must_poll; /* The waiter campaigns next, or is announced to other agents. */
    /*
     * True if the waiter must act again immediately. During its last store operation, either a lease was
     * offered to it or the election became vacant.
     */
    bool was_woken;
};
struct queue_status queue_get_status(struct waiter *waiter);

/*
 * Call when the waiter has found the election vacant. Begins the head start of queue_yields_until(). Returns
 * its end, or MONO_NEVER if the waiter has no candidate to wait for.
 */
struct mono queue_note_vacancy(struct waiter *waiter, bool is_active_agent);
/*
 * Call when lock_delay keeps the election vacant until `until`. If a preferred candidate waits at another
 * agent, local waiters keep waiting briefly after `until`. The preferred candidate can then campaign first.
 */
void queue_note_lock_delay(struct waiter *waiter, struct mono until);
/* Carries out a handover without drain: offers the lease to the target immediately. */
void queue_force_handover(struct waiter *handover, uint64_t token);
/*
 * Checks whether the election has no options yet while some local waiter specifies options. If so, copies
 * those options to this waiter's request and returns true. The caller should then submit a campaign. The
 * campaign stores the options even though another candidate leads.
 */
bool queue_propose_options(struct waiter *waiter);

/*
 * queue_abandon() adds a waiter to scheduler.abandoned. Call it when the client disconnects or cancels during
 * a store operation. queue_remove_abandoned() removes the waiter when its wait has ended.
 */
void queue_abandon(struct waiter *waiter);
void queue_remove_abandoned(struct waiter *waiter);
/*
 * Call when the waiter has won the lease `token` after its client disconnected. Returns true if resigning
 * that lease is safe. Returns false if another call has told the same candidate that it holds the lease (see
 * scheduler_keep_grant()).
 */
bool queue_may_resign_grant(struct waiter *waiter, uint64_t token);

void waiter_worker_init(struct scheduler_worker *worker);
