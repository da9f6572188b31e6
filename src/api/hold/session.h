/*
 * The state machine behind one Hold stream. hold.c feeds it the client's messages, and events.c writes its events. The
 * scheduler gets it elected, and api/hold/timing.h times its renewals.
 *
 *     SILENT ◄──► CAMPAIGNING ──► LEADING ◄── RESUMING
 *                  ▲  ▲          │ └──► DRAINING, CLOSING
 *                  │  └── lost ──┤             │ the client has stopped
 *               YIELDING ◄── RESIGNING ◄── PASSING ──taken──► CAMPAIGNING
 *
 * A session can end in any state. A lease belongs to the session that won it: another session with the same name waits.
 */
#pragma once

#include "api/call/call.h"
#include "api/hold/timing.h"
#include "scheduler/waiter.h"

enum session_state {
    SESSION_SILENT, /* not in the queue: new, or no heartbeat for a term */
    SESSION_CAMPAIGNING,
    SESSION_RESUMING, /* renewing a lease that the client brought from another stream */
    SESSION_LEADING,
    SESSION_DRAINING, /* leading until `deadline`, when a rival takes over */
    SESSION_CLOSING,  /* leading until `deadline`, when the agent shuts down */
    SESSION_PASSING,  /* the successor has until `deadline` to take the lease */
    SESSION_RESIGNING,
    SESSION_YIELDING, /* lets others campaign first until `deadline` */
    SESSION_STATES
};

/* How the client has ended its leadership. It takes effect when no store operation is in flight. */
enum session_ending {
    ENDING_NONE,
    ENDING_STEP_DOWN, /* it has stopped, and remains a candidate */
    ENDING_RESIGN,    /* it has stopped, and leaves */
    ENDING_RELEASE, /* it has disconnected, which implies that it has stopped unless it has a deadline from elsewhere */
    ENDING_DETACH, /* it may still be leading: the lease is left alone */
    ENDING_MOVED,  /* the same, on a newer stream */
};

/* The `code` and `reason` of `drain` and `lost`. Clients that predate `code` match the reason of SHUTDOWN. */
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
    struct list of_worker; /* in api_lane.holds */
    struct api_call *call;
    struct sm state;
    enum session_ending ending;
    struct hold_timing hold;
    struct waiter waiter;
    struct str metadata;
    struct session_operation
        *operation; /* allocated only while CAMPAIGNING or `is_busy`, because it is large */
    struct loop_timer timer;
    struct mono deadline;     /* of the state; MONO_NEVER if it has none */
    struct mono challenge_at; /* when to look for a rival again */
    struct lease_version
        version;        /* of the session's last grant or renewal: the condition for releasing the lease */
    uint64_t past;      /* the highest fencing token that the client has given up */
    uint64_t heartbeat; /* the number of the last one */
    uint64_t reported_token;   /* the fencing token in the last `standing` */
    uint8_t foreign_renewals;  /* consecutive renewals that found the lease renewed by someone else */
    uint8_t failures;          /* consecutive failed renewals */
    bool has_foreign_deadline; /* the client may have a lease deadline that did not come from this stream */
    bool expects_new_version;  /* a changed version is expected, and is no sign of life */
    bool is_busy;              /* a store operation of the session itself is in flight */
    bool owes_reply;           /* the last heartbeat waits for a renewal */
    bool has_retried_pass;
    bool fast_release;
    char texts[]; /* the terminated strings of waiter.bid and metadata */
};

/* Each of these may end and free the session. */

/* `call`, `hold`, `metadata`, `heartbeat` and `fast_release` are set. `token`: from the request. */
void hold_session_begin(struct hold_session *session, const struct waiter_candidacy *candidacy,
                        uint64_t token);
void hold_session_heartbeat(struct hold_session *session, uint64_t number);
void hold_session_stop(struct hold_session *session, enum session_ending ending);
void hold_session_shutdown(struct hold_session *session);

/* For tests: describes the first violated invariant, or returns NULL. */
const char *hold_session_check(const struct hold_session *session);

void hold_event_standing(struct hold_session *session, const struct election_lease *leader);
void hold_event_elected(struct hold_session *session, const struct election_options *options);
void hold_event_renewed(struct hold_session *session);
void hold_event_drain(struct hold_session *session, enum hold_code code, int64_t drain_ms);
void hold_event_lost(struct hold_session *session, enum hold_code code);
