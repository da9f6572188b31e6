/*
 * A waiter campaigns until it is elected. It represents a campaign with `wait`, a Hold stream or a handover.
 * The caller owns its memory, and calls all functions on the waiter's worker thread.
 *
 * The waiters of one election form a queue across all workers. Only the first one campaigns, when the store
 * reports the end of a lease or when the lease should have expired.
 *
 *     IDLE ──► QUEUED ◄──► REQUESTING ──elected──► SETTLING ──client has left──► RETURNING
 *      ▲ ▲───────┴─────────────┴──────────────────────┴──────────────────────────────┘
 *      └──► LEADING (succession.h)
 *
 * REQUESTING has a store operation in flight. SETTLING reads pending input to detect a client that has left,
 * and RETURNING resigns the lease that such a client has won.
 */
#pragma once

#include "base/sm.h"
#include "scheduler/scheduler.h"
#include "scheduler/wait_queue.h"

enum waiter_state {
    WAITER_IDLE,
    WAITER_QUEUED,
    WAITER_REQUESTING,
    WAITER_SETTLING,
    WAITER_RETURNING,
    WAITER_LEADING,
    WAITER_STATES
};

/* Notifications for a LEADING waiter, in the order of delivery. */
enum waiter_notice {
    WAITER_LEASE_CHANGED, /* The store reported that the lease may have ended. */
    WAITER_MOVED,         /* The client has resumed its lease on another stream. */
    WAITER_CHALLENGED,    /* The challenger has changed, or the successor did not take the lease. */
    WAITER_RENEWED,       /* The client sent its own renewal to this agent. Requires `tracks_renewals`. */
};

struct waiter_candidacy {
    struct str kind;
    struct str election;
    struct str candidate;
    int32_t priority;
    struct election_options options; /* All zero if the candidate specifies no options. */
};

static inline struct waiter_candidacy waiter_candidacy_of(const struct election_request *request)
{
    return (struct waiter_candidacy){
        .kind = request->kind,
        .election = request->election,
        .candidate = request->candidate,
        .priority = request->priority,
        .options = request->options,
    };
}

struct waiter;

/* Called on the waiter's worker thread. The result of the last store operation is in waiter->request. */
struct waiter_callbacks {
    void (*elected)(struct waiter *waiter);
    void (*lost)(struct waiter *waiter);   /* Optional. Another candidate leads, and the wait continues. */
    void (*failed)(struct waiter *waiter); /* The wait has ended with a permanent error or a store outage. */
    void (*left)(struct waiter *waiter);   /* waiter_leave() has completed. */
    void (*notify)(struct waiter *waiter, enum waiter_notice notice);
};

/*
 * State that is needed only while waiting, so that a leader can free it. The caller provides the memory but
 * does not use the fields.
 */
struct waiter_work {
    struct waiter *waiter;
    struct list throttled; /* Link in scheduler_worker.throttled. */
    struct loop_timer timer;
    struct loop_task task;
    /* When to record the candidate in the store again, for GetElection at other agents. */
    struct mono report_at;
    unsigned settle_passes;
    bool proposed_options;
    /* The last operation claims a lease that an explicit handover assigned to this candidate. */
    bool takes_handover;

    /* The scheduler's lock protects the remaining fields. */
    struct list of_worker;        /* Link in scheduler_worker.waiters. */
    struct queue_entry abandoned; /* Entry in scheduler.abandoned. */
    uint64_t reported_token;      /* A lease that another call has reported to this candidate. */
    /* The lease that was current when this waiter was last announced to other agents. */
    uint64_t announced_token;
    bool must_announce;                   /* Announce the waiter again, even if the lease is the same. */
    struct lease_version offered_version; /* The version that the offered lease must still have. */
    struct mono hold_off_until;           /* The end of the hold-off that rejected its requests, or 0. */
};

/*
 * The caller's memory. It may be freed while IDLE, including in the callbacks `elected`, `failed` and `left`.
 */
struct waiter {
    /* --- Set by the caller after waiter_init() --- */
    /* The campaign. Like `work` and `scratch`, it is not needed while IDLE or LEADING. */
    struct election_request *request;
    struct waiter_work *work;
    struct arena *scratch; /* Optional. Reset before each store operation. */
    bool is_exclusive; /* Treat an existing lease under this name as another process's, and keep waiting. */
    bool tracks_renewals; /* See succession_client_renewed(). */
    /* A handover goes to the front of the queue. It gets `elected` once its candidate leads by any means. */
    bool is_handover;
    int32_t drain_ms; /* For a handover, how long the leader may take to stop. */

    struct scheduler_worker *worker;
    const struct waiter_callbacks *callbacks;
    struct sm state;
    bool is_leaving; /* The `lost` callback may set this instead of calling waiter_leave(). */

    /* The scheduler's lock protects the remaining fields. Each `*_token` is a lease's fencing token, or 0. */
    struct waiter_candidacy candidacy;
    struct queue_entry entry; /* Entry in scheduler.queues or scheduler.leaders. */
    struct list wakeups;      /* Link in scheduler_worker.wakeups. */
    struct mono since;        /* When the candidacy or leadership began. */
    uint64_t offered_token;   /* A lease that its holder has offered to this waiter. */
    /* The lease that this waiter stepped down for, and therefore does not preempt. */
    uint64_t successor_token;
    uint64_t unchallenged_token; /* A lease whose holder this waiter is known not to outrank. */
    bool has_stepped_down;       /* The next lease that it reads becomes `successor_token`. */
    bool saw_vacancy;            /* The election was reported vacant since its last store operation began. */
    bool is_handover_target;     /* If set, the waiter may campaign without being first in the queue. */
    bool won_by_handover; /* If set, the candidates that were waiting at its election do not preempt it. */

    /* These fields apply while LEADING. */
    bool is_shutting_down; /* The agent is shutting down, so any waiter outranks this leader. */
    bool client_renewed;
    uint8_t notices;   /* Pending notices, one bit per enum waiter_notice. */
    int32_t stream_id; /* A random number that distinguishes the streams of one lease. */
    uint64_t token;
    struct mono drain_deadline; /* 0 if the leader is not draining. */
};

void waiter_init(struct waiter *waiter, struct scheduler_worker *worker,
                 const struct waiter_callbacks *callbacks, const struct waiter_candidacy *candidacy);
/* Joins the queue. `waited_ms` is how long the candidate has already waited in earlier calls. */
void waiter_begin(struct waiter *waiter, int64_t waited_ms);
/*
 * Stops waiting, and resigns a lease that is granted meanwhile. The `left` callback follows, possibly before
 * this returns.
 */
void waiter_leave(struct waiter *waiter);
/* Returns whether the waiter can campaign now without overtaking another candidate. */
bool waiter_may_campaign(struct waiter *waiter);

static inline bool waiter_is(const struct waiter *waiter, enum waiter_state state)
{
    return sm_now(&waiter->state) == state;
}
