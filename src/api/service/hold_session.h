/*
 * The method Hold: a session for each stream. core/hold.h decides when to renew and what is lost; stand.h gets it
 * elected; here it is carried out, and told. Internal to hold*.c.
 *
 *     STANDING ──elected──► LEADING ──lost──► STANDING ...
 *        │  ▲ heartbeat        │
 *        │  │                  ├── it is to make place, and has stopped ──► PASSING: who it was for takes the tenure ──► STANDING
 *        │  │                  ├── the same, and it does not answer: its validity is waited for ──► YIELDING ──► STANDING
 *        ▼  │                  ├── the client says that it leaves (HTTP: closes the connection): resigned ──► the end
 *      SILENT                  └── the stream ends or breaks: its validity is waited for, with `fast_release` it is resigned
 *
 * A candidate's tenure belongs to the session that won it. Another session under the same name, or what the name had
 * before, is somebody else's: it is waited for.
 *
 *     hold.c        the method: how a session begins, and what its client does
 *     hold_tell.c   what the client is told
 *     hold_moves.c  from one place to the next
 *     hold_time.c   renewals, when to make place for whom, and what is over by time
 */
#ifndef EA_API_SERVICE_HOLD_SESSION_H
#define EA_API_SERVICE_HOLD_SESSION_H

#include "api/call/call.h"
#include "api/codec/pb.h"
#include "base/mem.h"
#include "core/hold.h"
#include "scheduler/waiter.h"

/* So long a candidate may take to take what was left to it. */
#define PASS_MS 250

enum place { STANDING, SILENT, LEADING, MOVING, PASSING, RESIGNING, YIELDING };

/* What happens when the store has answered. */
enum ending {
    GOES_ON,
    STANDS_AGAIN, /* the client has stopped, and stays */
    RESIGNS,      /* the client has closed the stream */
    BREAKS,       /* the client may lead on: its tenure is left alone */
};

/* To the store. It is much larger than the rest, and a leader asks for moments only. */
struct question {
    struct election_request request;
    struct stand_work work;
    struct arena arena;
};

struct session {
    struct list of_lane; /* api_lane.holds */
    struct call *call;
    struct api_lane *lane;
    struct hold hold;
    struct stand stand;
    struct question *question; /* while it stands or asks; else NULL */
    uint64_t past;             /* as in the request */
    struct strategy strategy;  /* the election's options */
    struct loop_timer timer;
    struct mono drain;    /* until then it has to finish; MONO_NEVER: it has not */
    struct mono consider; /* when a rival is due */
    enum place place;
    enum ending ending;
    bool asks;         /* the store */
    bool moves;        /* it makes place for somebody */
    bool again;        /* nobody has taken its tenure at first */
    bool is_elsewhere; /* its client has gone on with its tenure on another stream */
    bool fast_release;
    /* A leader without heartbeats makes place: of its last renewal since; none: there was none, or it has said that it has stopped. */
    struct tenure_version version;
    uint64_t heartbeat;
    uint64_t told; /* whose leadership: its token */
    char texts[];  /* of stand.bid, terminated */
};

static inline struct session *session_of(struct stand *stand)
{
    return CONTAINER_OF(stand, struct session, stand);
}

/* --- hold_tell.c --- */

/* Of the session's own tenure. */
void session_tell_tenure(struct session *session, const char *action, const char *reason, int64_t left_ms);
void session_tell_leading(struct session *session, const char *action);
void session_tell_standing(struct session *session, const struct election_tenure *leader);

/* --- hold_moves.c: the session may have ended when they return --- */

/* The caller's fields of session->stand. */
void session_init_stand(struct session *session, const struct stand_bid *bid);
/* What the session asks the store is made ready, and let go: its answer, too. */
void session_begin_question(struct session *session);
void session_end_question(struct session *session);
void session_begin_standing(struct session *session);
/* The client has stopped: the election moves at once. */
void session_resign(struct session *session, const char *reason);
/* Whoever comes first has that tenure next. */
void session_resign_tenure(struct session *session, uint64_t token);
void session_lose(struct session *session, const char *reason);
/* It was to make place, and nobody has answered. Its client may have gone on with the tenure elsewhere, which this session may
 * not have heard: so it leaves it to nobody. The store ends it now, unless it is renewed there. */
void session_run_out(struct session *session);
/* What was asked for while the store was being asked. */
void session_go_on_ending(struct session *session);
/* The stream is over, or the client does not want it any more. */
void session_close(struct session *session, enum ending ending);

/* Those of the election, as the store has just said; where it keeps none, the candidate's own. */
void session_take_options(struct session *session, const struct election_request *request);
/* Of the tenure with that token. */
void session_submit(struct session *session, enum election_op op, uint64_t token,
                    void (*done)(struct election_request *request));

/* --- hold_time.c --- */

/* The timer, for whatever comes next. */
void session_arm(struct session *session);
void session_fire(struct loop *loop, struct loop_timer *timer);
void session_renew(struct session *session);
/* Whether somebody else should lead, now or later. */
void session_consider(struct session *session);

#endif
