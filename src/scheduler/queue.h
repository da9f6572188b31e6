/*
 * The wait queues and the scheduler's other shared state. Private to src/scheduler.
 *
 * One lock protects it, because the candidates of an election are spread over all lanes. Changes reach a waiter as a wake-up
 * on its own lane.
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
    struct mono since;     /* when its first waiter arrived */
    unsigned in_flight;    /* store operations in flight */
    struct list throttled; /* waiters held back by the limit on `in_flight` */
    struct loop_task resume_task;
    struct loop_timer health_timer; /* checks the store while there are waiters */
    unsigned down_checks;           /* consecutive checks that found it down */
    /* Protected by the lock: */
    struct list waiters;
    struct list wakeups; /* waiters with a pending wake-up */
    bool posted;
};

#define RECENT_HANDOVERS_MAX 64

struct scheduler {
    struct scheduler_options options;
    uv_mutex_t lock;
    /* These counters let requests skip the lock. */
    atomic_size_t n_entries; /* entries in `queues`, `leaders` and `abandoned` */
    atomic_size_t n_guarded; /* local handovers, and leaders that drain or track renewals */
    struct wait_queues queues;
    struct wait_queues leaders;
    struct wait_queues abandoned; /* waiters whose client left during a store operation */
    struct remote_table remote_waiters;
    struct remote_table remote_handovers;
    struct {
        uint64_t hash;
        struct mono at;
    } recent_handovers[RECENT_HANDOVERS_MAX]; /* recent handovers that their target may still claim */
    size_t n_handovers;
    struct scheduler_worker workers[];
};

static inline struct scheduler *scheduler_of(const struct waiter *waiter)
{
    return waiter->worker->scheduler;
}

/* --- The caller holds the lock. Lookups return NULL if there is no match. --- */

struct waiter *queue_first(const struct wait_queues *queues, struct str kind, struct str election);
struct waiter *queue_next(const struct waiter *waiter);
/* The first waiter of that candidate, starting at `from`. Handovers do not match. */
struct waiter *queue_find(struct waiter *from, struct str candidate);
/* The waiter of a handover's target, if it has one here; otherwise the argument. */
struct waiter *queue_handover_target(struct waiter *handover);
/* The first local waiter that should replace the leader. */
struct waiter *queue_find_challenger(const struct scheduler *scheduler, const struct waiter *leader);
bool queue_outranks(const struct waiter *leader, int32_t priority, struct mono since);
/* Until when the first waiter leaves a vacancy to candidates at other agents. MONO_NEVER: until it has seen the vacancy. */
struct mono queue_yields_until(const struct waiter *waiter);

void queue_wake(struct waiter *waiter);
void queue_notify(struct waiter *leader, enum waiter_notice notice);
void queue_offer(struct scheduler *scheduler, struct waiter *successor, uint64_t token, bool is_handover,
                 struct lease_version version);
/* Cancels the offers of that lease to everyone but `candidate`. */
void queue_withdraw_offers(struct scheduler *scheduler, const struct waiter_candidacy *candidacy,
                           uint64_t token, struct str candidate);

/* --- These take the lock. Call them on the waiter's lane. --- */

void queue_join(struct waiter *waiter);
void queue_leave(struct waiter *waiter);
void queue_set_successor(struct waiter *waiter, uint64_t token);

/* The next store operation: take an offered lease, campaign, or only read. Consumes `saw_vacancy` and `offered_token`. */
struct queue_action {
    bool should_campaign;
    bool is_handover;
    uint64_t offered_token;
    struct lease_version version;
};
struct queue_action queue_next_action(struct waiter *waiter, bool is_active_agent);

struct queue_status {
    bool is_first;  /* it is first, and needs a timer */
    bool was_woken; /* it was woken during its store operation */
};
struct queue_status queue_get_status(struct waiter *waiter);

/* The waiter found no leader. If it leaves the vacancy to another agent, returns until when; otherwise MONO_NEVER. */
struct mono queue_note_vacancy(struct waiter *waiter, bool is_active_agent);
/* The waiter found that lock_delay keeps the election vacant until then. */
void queue_note_lock_delay(struct waiter *waiter, struct mono until);
/* A handover without drain: its target takes that lease now. */
void queue_force_handover(struct waiter *handover, uint64_t token);
/* Whether the waiter should campaign just to store options, because the election has none and a local waiter specifies some. */
bool queue_propose_options(struct waiter *waiter);

/* Adds the waiter to scheduler.gone, and removes it. */
void queue_abandon(struct waiter *waiter);
void queue_remove_abandoned(struct waiter *waiter);
/* Whether a lease that it won after its client left may be resigned: see scheduler_keep_grant(). */
bool queue_may_resign_grant(struct waiter *waiter, uint64_t token);

void waiter_worker_init(struct scheduler_worker *worker);
