/*
 * The state machine behind one Hold stream. hold.c feeds it the client's messages, and events.c writes its
 * events. The scheduler gets it elected, and timing.h times its renewals. A session lives in its call's
 * arena, and is used only on the call's worker thread.
 *
 *     SILENT ◄──► CAMPAIGNING ──► LEADING ◄── RESUMING
 *                  ▲  ▲             │ └──► DRAINING, CLOSING
 *                  │  └─── lost ────┤             │ the client has stopped
 *               YIELDING ◄──── RESIGNING ◄──── PASSING ──taken──► CAMPAIGNING
 *
 * A session can end in any state. A lease belongs to the session that won it: another session with the same
 * candidate name waits.
 */
#pragma once

#include "api/call/call.h"
#include "api/hold/timing.h"
#include "scheduler/waiter.h"

enum session_state {
    SESSION_SILENT, /* Not in the wait queue, because it is new or has had no heartbeat for a term. */
    SESSION_CAMPAIGNING,
    SESSION_RESUMING, /* Renewing a lease that the client won on another stream. */
    SESSION_LEADING,
    SESSION_DRAINING, /* Leading until `deadline`, when a challenger takes over. */
    SESSION_CLOSING,  /* Leading until `deadline`, when the agent shuts down. */
    SESSION_PASSING,  /* The successor has until `deadline` to take the lease. */
    SESSION_RESIGNING,
    SESSION_YIELDING, /* Waiting until `deadline`, so that other candidates can campaign first. */
    SESSION_STATES
};

/* How the client has ended its leadership. The session acts on it once no store operation is in flight. */
enum session_ending {
    ENDING_NONE,
    ENDING_STEP_DOWN, /* The client has stopped its work, and remains a candidate. */
    ENDING_RESIGN,    /* The client has stopped its work, and leaves the election. */
    /*
     * The client has disconnected. It counts as stopped, unless it may have a lease deadline from another
     * call.
     */
    ENDING_RELEASE,
    ENDING_DETACH, /* The client may still be leading, so the lease is left alone. */
    ENDING_MOVED,  /* Like ENDING_DETACH, because the client continues on a newer stream. */
};

/*
 * The `code` and `reason` fields of the events `drain` and `lost`. Do not reword the reason of SHUTDOWN:
 * clients that predate `code` match it.
 */
#define HOLD_CODES(CODE)                                            \
    CODE(PREEMPTED, "a preferred candidate is waiting")             \
    CODE(HANDOVER, "a handover was requested")                      \
    CODE(SHUTDOWN, "the agent shuts down")                          \
    CODE(RESIGNED, "resigned")                                      \
    CODE(REPLACED, "another candidate leads")                       \
    CODE(LEASE_ENDED, "the lease has ended")                        \
    CODE(RENEWAL_FAILED, "the lease could not be renewed in time")  \
    CODE(HEARTBEAT_TIMEOUT, "no heartbeat or renewal for one term") \
    CODE(DRAIN_TIMEOUT, "the drain timed out")                      \
    CODE(MOVED, "the lease moved to another stream")

enum hold_code {
#define CODE(name, reason) HOLD_CODE_##name,
    HOLD_CODES(CODE)
#undef CODE
};

struct hold_session {
    struct list of_worker; /* Link in api_worker.holds. */
    struct api_call *call;
    struct sm state;
    enum session_ending ending;
    struct hold_timing hold;
    struct waiter waiter;
    struct str metadata;
    /* Allocated only while CAMPAIGNING or `is_busy`, because it is large. */
    struct session_operation *operation;
    struct loop_timer timer;
    struct mono deadline;     /* When the current state times out, or MONO_NEVER. */
    struct mono challenge_at; /* When to check for a challenger again. */
    /*
     * The lease version from the session's last grant or renewal. The lease is released only if it still has
     * this version.
     */
    struct lease_version version;
    uint64_t past;           /* The highest fencing token that the client has given up. */
    uint64_t heartbeat;      /* The number of the client's last heartbeat, which events echo. */
    uint64_t reported_token; /* The fencing token in the last `standing` event. */
    /* Consecutive renewals that found that another caller had also renewed the lease. */
    uint8_t foreign_renewals;
    uint8_t failures;          /* Consecutive renewals that failed because the store was unavailable. */
    bool has_foreign_deadline; /* The client may have a lease deadline that did not come from this stream. */
    /* The next version change has a known cause, so it does not count as client activity. */
    bool expects_new_version;
    bool is_busy;    /* A store operation of the session itself, not of its waiter, is in flight. */
    bool owes_reply; /* The reply to the last heartbeat is delayed until a renewal completes. */
    bool has_retried_pass;
    bool fast_release;
    char texts[]; /* Holds the null-terminated strings of waiter.candidacy and `metadata`. */
};

/* Each of the next four functions may end and free the session. */

/*
 * The caller has set `call`, `hold`, `metadata`, `heartbeat` and `fast_release`. `token` is the fencing token
 * of a lease to resume, or 0.
 */
void hold_session_begin(struct hold_session *session, const struct waiter_candidacy *candidacy,
                        uint64_t token);
void hold_session_heartbeat(struct hold_session *session, uint64_t number);
void hold_session_stop(struct hold_session *session, enum session_ending ending);
void hold_session_shutdown(struct hold_session *session);

/* These send the event of the same name to the client (events.c). */
void hold_event_standing(struct hold_session *session, const struct election_lease *leader);
void hold_event_elected(struct hold_session *session, const struct election_options *options);
void hold_event_renewed(struct hold_session *session);
void hold_event_drain(struct hold_session *session, enum hold_code code, int64_t drain_ms);
void hold_event_lost(struct hold_session *session, enum hold_code code);
