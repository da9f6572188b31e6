/*
 * A waiter campaigns until it is elected. It represents a campaign with `wait`, a Hold stream or a handover.
 *
 * The waiters of one election form a queue across all lanes. Only the first one campaigns: when the store reports the end
 * of a lease, or when the lease should have expired.
 *
 *     IDLE ──► QUEUED ◄──► REQUESTING ──elected──► SETTLING ──client has left──► RETURNING
 *      ▲ ▲───────┴─────────────┴──────────────────────┴──────────────────────────────┘
 *      └──► LEADING (succession.h)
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
    WAITER_LEASE_CHANGED, /* the store reported that the lease may have ended */
    WAITER_MOVED,         /* the client continues on another stream */
    WAITER_CHALLENGED, /* succession_find_challenger() has changed, or the successor did not take the lease */
    WAITER_RENEWED,    /* the client sent its own renewal to this agent; needs `tracks_renewals` */
};

struct waiter_candidacy {
    struct str kind;
    struct str election;
    struct str candidate;
    int32_t priority;
    struct election_options options; /* all 0: none */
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

/* Called on the waiter's lane. The result of the last store operation is in waiter->request. */
struct waiter_callbacks {
    void (*elected)(struct waiter *waiter);
    void (*lost)(struct waiter *waiter);   /* another candidate leads, and waiting continues; may be NULL */
    void (*failed)(struct waiter *waiter); /* a permanent error or a store outage */
    void (*left)(struct waiter *waiter);   /* waiter_leave() has completed */
    void (*notify)(struct waiter *waiter, enum waiter_notice notice);
};

/* State that a leader does not need. The caller only provides the memory. */
struct waiter_work {
    struct waiter *waiter;
    struct list throttled; /* in scheduler_worker.queue */
    struct loop_timer timer;
    struct loop_task task;
    struct mono report_at; /* when to report it to other agents next */
    unsigned settle_passes;
    bool proposed_options;
    bool takes_handover; /* its last operation claims a lease that was handed over to it by name */

    /* Protected by the scheduler's lock: */
    struct list of_worker;                /* in scheduler_worker.waiters */
    struct queue_entry abandoned;         /* in scheduler.gone */
    uint64_t reported_token;              /* a lease that was reported to another call of this candidate */
    uint64_t announced_token;             /* the lease during which other agents last heard of this waiter */
    bool must_announce;                   /* announce it again */
    struct lease_version offered_version; /* the condition of waiter.offer */
    struct mono hold_off_until; /* the end of the hold-off that has rejected its requests; 0: none has */
};

/* The caller's memory. It may be freed while IDLE, including in `elected`, `failed` and `left`. */
struct waiter {
    /* Set by the caller, after waiter_init(): */
    struct election_request *request; /* the campaign; not needed while IDLE or LEADING, like the next two */
    struct waiter_work *work;
    struct arena *scratch; /* reset before each store operation; may be NULL */
    bool is_exclusive;     /* an existing lease under this name belongs to another process */
    bool tracks_renewals;  /* see succession_client_renewed() */
    bool is_handover;      /* goes first, and is `elected` once its candidate leads by any means */
    int32_t drain_ms;      /* is_handover: the time that the leader gets to stop */

    struct scheduler_worker *worker;
    const struct waiter_callbacks *callbacks;
    struct sm state;
    bool is_leaving; /* `lost` may set it instead of calling waiter_leave() */

    /* Protected by the scheduler's lock. Leases are identified by fencing token; 0 is none. */
    struct waiter_candidacy candidacy;
    struct queue_entry entry;    /* in scheduler.lines or scheduler.leaders */
    struct list wakeups;         /* in scheduler_lane.called */
    struct mono since;           /* start of the candidacy or leadership */
    uint64_t offered_token;      /* a lease that its holder has passed to this waiter */
    uint64_t successor_token;    /* a lease that it stepped down for, and does not preempt */
    uint64_t unchallenged_token; /* a lease whose holder it does not outrank */
    bool has_stepped_down;       /* `successor_token` will be the next lease that it sees */
    bool saw_vacancy;            /* the election was reported vacant */
    bool is_handover_target;     /* the target of a handover: it may campaign out of turn */
    bool won_by_handover; /* elected by a handover: candidates that were waiting then do not preempt it */

    /* The same, while LEADING: */
    bool is_shutting_down; /* the agent is shutting down, so any waiter outranks it */
    bool client_renewed;
    uint8_t notices;   /* pending; one bit per enum waiter_notice */
    int32_t stream_id; /* distinguishes the streams of one lease */
    uint64_t token;
    struct mono drain_deadline; /* the drain deadline; 0: not draining */
};

void waiter_init(struct waiter *waiter, struct scheduler_worker *worker,
                 const struct waiter_callbacks *callbacks, const struct waiter_candidacy *candidacy);
/* `waited_ms`: how long the candidate has already waited in earlier calls. */
void waiter_begin(struct waiter *waiter, int64_t waited_ms);
/* Stops waiting, and resigns a lease that is granted meanwhile. `left` follows, possibly within the call. */
void waiter_leave(struct waiter *waiter);
/* Whether a campaign now would not overtake anyone. */
bool waiter_may_campaign(struct waiter *waiter);

static inline bool waiter_is(const struct waiter *waiter, enum waiter_state state)
{
    return sm_now(&waiter->state) == state;
}
