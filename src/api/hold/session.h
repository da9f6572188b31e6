/*
 * The state machine behind one Hold stream. hold.c passes it the client's messages, and events.c sends its
 * events. The scheduler campaigns for it, and timing.h decides when it renews. A session lives in its call's
 * arena, and is used only on the call's worker thread.
 *
 *      SILENT ◄──► CAMPAIGNING ──► LEADING ◄── RESUMING
 *                   ▲  ▲             │ └──► DRAINING, CLOSING
 *                   │  └─── lost ────┤             │ the client has stopped
 *                YIELDING ◄──── RESIGNING ◄──── PASSING ──taken──► CAMPAIGNING
 *
 * A session can end in any state. A lease belongs to the session that won it: another session with the same
 * candidate name waits.
 */
#pragma once

#include "api/call/call.h"
#include "api/hold/timing.h"
#include "scheduler/waiter.h"

enum session_state {
    SESSION_SILENT, /* Not campaigning, because the session is new or has had no heartbeat for a term. */
    SESSION_CAMPAIGNING,
    SESSION_RESUMING, /* Renewing a lease that the client won on another stream. */
    SESSION_LEADING,
    SESSION_DRAINING, /* Still leading, but asked to stop by `deadline` so that a successor can take over. */
    SESSION_CLOSING,  /* Still leading, but asked to stop by `deadline` because the agent is shutting down. */
    SESSION_PASSING,  /* The client has stopped, and the successor has until `deadline` to take the lease. */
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
     * The client has disconnected. The lease is released, unless the client may also have renewed it through
     * another call and could still be leading.
     */
    ENDING_RELEASE,
    ENDING_DETACH, /* The client may still be leading, so the session ends without releasing the lease. */
    ENDING_MOVED,  /* The client has resumed its lease on a newer stream, so the lease is not released. */
};

/*
 * The `code` and `reason` fields of the events `drain` and `lost`. Do not reword the reason of SHUTDOWN:
 * older clients, which do not know `code`, compare that text.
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
    struct list worker_link;
    struct api_call *call;
    struct sm state;
    enum session_ending ending;
    struct hold_timing hold;
    struct waiter waiter;
    struct str metadata;
    /*
     * The current store request and its memory. It is large, so it is allocated only while the session is
     * CAMPAIGNING or `is_busy`.
     */
    struct session_operation *operation;
    struct loop_timer timer;
    struct mono deadline;     /* When the current state times out, or MONO_NEVER. */
    struct mono challenge_at; /* When to check again whether another candidate should replace this leader. */
    /*
     * Identifies the session's last grant or renewal. Releasing the lease has no effect if another call has
     * renewed it since.
     */
    struct lease_version version;
    uint64_t past;           /* The highest fencing token that the client has given up. */
    uint64_t heartbeat;      /* The number of the client's last heartbeat, which events echo. */
    uint64_t reported_token; /* The fencing token in the last `standing` event. */
    /* How many renewals in a row found that another call had also renewed the lease. */
    uint8_t foreign_renewals;
    uint8_t failures; /* Consecutive renewals that failed because the store was unavailable. */
    /*
     * True if the client may have won or renewed the lease through a call other than this stream. It may then
     * keep leading after this stream closes.
     */
    bool has_foreign_deadline;
    /*
     * True if the next renewal may find the lease rewritten for a known reason, such as a failed renewal that
     * still took effect. That write is not taken as a sign that the client is alive.
     */
    bool expects_new_version;
    /*
     * True while a read, renewal or resignation is in flight. Campaigns do not count, because the scheduler
     * submits them.
     */
    bool is_busy;
    bool owes_reply; /* True if the reply to the last heartbeat is waiting for a renewal to complete. */
    bool has_retried_pass;
    bool fast_release;
    char texts[]; /* Holds the null-terminated strings of waiter.candidacy and `metadata`. */
};

/*
 * Starts a session whose `call`, `hold`, `metadata`, `heartbeat` and `fast_release` are set. `token` is the
 * fencing token of a lease to resume, or 0. This function and the next three may end and free the session.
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
