/*
 * A session is the state machine behind one Hold stream. hold.c passes the client's messages to the session,
 * and events.c sends the session's events to the client. The scheduler runs the campaigns, and timing.h
 * decides when to renew. A session is allocated in its call's arena, and is used only on the call's worker
 * thread.
 *
 *      SILENT ◄──► CAMPAIGNING ──► LEADING ◄── RESUMING
 *                   ▲  ▲             │ └──► DRAINING, CLOSING
 *                   │  └─── lost ────┤             │ the client has stopped
 *                YIELDING ◄──── RESIGNING ◄──── PASSING ──taken──► CAMPAIGNING
 *
 * A lease that expires during a store operation leads to CAMPAIGNING through EXPIRED.
 *
 * A session can end in any state. Sessions do not share a lease. If two sessions campaign with the same
 * candidate name, one leads and the other waits.
 */
#pragma once

#include "api/call/call.h"
#include "api/hold/timing.h"
#include "scheduler/waiter.h"

/*
 * The error with which a standby agent ends a gRPC stream. Its status is UNAVAILABLE, after which clients
 * reconnect. EA_STANDBY would be FAILED_PRECONDITION.
 */
#define HOLD_STANDBY_OVER_GRPC EA_LEAVING

enum session_state {
    SESSION_SILENT, /* Not campaigning, because the session is new or has had no heartbeat for a term. */
    SESSION_CAMPAIGNING,
    SESSION_RESUMING, /* Renewing a lease that the client won on another stream. */
    SESSION_LEADING,
    SESSION_DRAINING, /* Still leading, but asked to stop by `deadline` so that a successor can take over. */
    SESSION_CLOSING,  /* Still leading, but asked to stop because the agent is shutting down. */
    SESSION_PASSING,  /* The client has stopped, and the successor has until `deadline` to take the lease. */
    SESSION_RESIGNING,
    SESSION_YIELDING, /* Waiting until `deadline`, so that other candidates can campaign first. */
    SESSION_EXPIRED,  /* `lost` has been sent, but a store operation for that lease is still in flight. */
    SESSION_STATES
};

/*
 * How the client has ended its leadership or its stream. If a store operation is in flight, the session
 * handles the ending after that operation completes.
 */
enum session_ending {
    ENDING_NONE,
    ENDING_STEP_DOWN, /* The client has stopped its work, and remains a candidate. */
    ENDING_RESIGN,    /* The client has stopped its work, and leaves the election. */
    /*
     * The client has disconnected, so the session releases the lease. Exception: if the client may have
     * renewed the lease through another call, this value is treated as ENDING_DETACH.
     */
    ENDING_RELEASE,
    ENDING_DETACH, /* The client may still be leading, so the session ends without releasing the lease. */
    ENDING_MOVED,  /* The client has resumed its lease on a newer stream, so the lease is not released. */
};

/* The `code` and `reason` fields of the events `drain` and `lost`. */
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

enum hold_code : uint8_t {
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
     * The lease version that the store returned for this session's last grant or renewal. The session sends
     * it when it releases the lease. The store ignores the release if another call has renewed the lease in
     * the meantime.
     */
    struct lease_version version;
    /* The fencing token of the client's most recent former lease. A campaign must win a higher token. */
    uint64_t past;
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
     * True if the lease's version may have changed for a reason that the session already knows. For example,
     * a renewal that returned an error may still have been stored. note_version() then does not treat the
     * changed version as a sign that the client is alive.
     */
    bool expects_new_version;
    /*
     * True while a read, renewal or resignation is in flight. Campaigns do not count, because the scheduler
     * submits them.
     */
    bool is_busy;
    bool owes_reply; /* True if the reply to the last heartbeat is waiting for a renewal to complete. */
    bool has_retried_pass;
    enum hold_code drain_code; /* The code of the last drain. */
    bool fast_release;
    char texts[]; /* Holds the null-terminated strings of waiter.candidacy and `metadata`. */
};

/*
 * Starts a session. The caller must first set the fields `call`, `hold`, `metadata`, `heartbeat` and
 * `fast_release`. To resume an existing lease, pass its fencing token as `token`. Otherwise pass 0.
 *
 * Each of the four hold_session_*() functions can end and free the session before it returns.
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
