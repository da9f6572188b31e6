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
    struct mono since; /* when its first waiter arrived */
    unsigned asking;   /* store operations in flight */
    struct list queue; /* waiters held back by the limit on `asking` */
    struct loop_task next;
    struct loop_timer health; /* checks the store while there are waiters */
    unsigned down_checks;     /* consecutive checks that found it down */
    /* Protected by the lock: */
    struct list waiters;
    struct list called; /* waiters with a pending wake-up */
    bool posted;
};

#define GIVEN_KEPT 64

struct scheduler {
    struct scheduler_options options;
    uv_mutex_t lock;
    /* These counters let requests skip the lock. */
    atomic_size_t waiting; /* entries in `lines`, `leaders` and `gone` */
    atomic_size_t guarded; /* local handovers, and leaders that drain or track renewals */
    struct lines lines;
    struct lines leaders;
    struct lines gone; /* waiters whose client left during a store operation */
    struct remotes remote_waiters;
    struct remotes remote_handovers;
    struct {
        uint64_t hash;
        struct mono at;
    } given[GIVEN_KEPT]; /* recent handovers that their target may still claim */
    size_t n_given;
    struct scheduler_worker workers[];
};

static inline struct scheduler *scheduler_of(const struct waiter *waiter)
{
    return waiter->worker->scheduler;
}

/* --- The caller holds the lock. Lookups return NULL if there is no match. --- */

struct waiter *queue_first(const struct lines *lines, struct str kind, struct str election);
struct waiter *queue_next(const struct waiter *waiter);
/* The first waiter of that candidate, starting at `from`. Handovers do not match. */
struct waiter *queue_find(struct waiter *from, struct str candidate);
/* The waiter of a handover's target, if it has one here; otherwise the argument. */
struct waiter *queue_target(struct waiter *handover);
/* The first local waiter that should replace the leader. */
struct waiter *queue_rival(const struct scheduler *scheduler, const struct waiter *leader);
bool queue_outranks(const struct waiter *leader, int32_t priority, struct mono since);
/* Until when the first waiter leaves a vacancy to candidates at other agents. MONO_NEVER: until it has seen the vacancy. */
struct mono queue_yields_until(const struct waiter *waiter);

void queue_wake(struct waiter *waiter);
void queue_notify(struct waiter *leader, enum waiter_notice notice);
void queue_offer(struct scheduler *scheduler, struct waiter *heir, uint64_t token, bool named,
                 struct lease_version version);
/* Cancels the offers of that lease to everyone but `candidate`. */
void queue_withdraw(struct scheduler *scheduler, const struct waiter_bid *bid, uint64_t token,
                    struct str candidate);

/* --- These take the lock. Call them on the waiter's lane. --- */

void queue_join(struct waiter *waiter);
void queue_leave(struct waiter *waiter);
void queue_spare(struct waiter *waiter, uint64_t token);

/* The next store operation: take an offered lease, campaign, or only read. Consumes `free` and `offer`. */
struct queue_turn {
    bool campaigns;
    bool named;
    uint64_t offer;
    struct lease_version version;
};
struct queue_turn queue_take_turn(struct waiter *waiter, bool active);

struct queue_outlook {
    bool looks;   /* it is first, and needs a timer */
    bool hurries; /* it was woken during its store operation */
};
struct queue_outlook queue_outlook(struct waiter *waiter);

/* The waiter found no leader. If it leaves the vacancy to another agent, returns until when; otherwise MONO_NEVER. */
struct mono queue_vacant(struct waiter *waiter, bool active);
/* The waiter found that lock_delay keeps the election vacant until then. */
void queue_locked(struct waiter *waiter, struct mono until);
/* A handover without drain: its target takes that lease now. */
void queue_override(struct waiter *handover, uint64_t token);
/* Whether the waiter should campaign just to store options, because the election has none and a local waiter specifies some. */
bool queue_propose_options(struct waiter *waiter);

/* Adds the waiter to scheduler.gone, and removes it. */
void queue_abandon(struct waiter *waiter);
void queue_forget(struct waiter *waiter);
/* Whether a lease that it won after its client left may be resigned: see scheduler_keep_grant(). */
bool queue_return_grant(struct waiter *waiter, uint64_t token);

void waiter_worker_init(struct scheduler_worker *worker);
