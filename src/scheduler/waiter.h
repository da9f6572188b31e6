/*
 * Standing for an election until it is won: for campaigns that wait, and for Hold. Internal to api/.
 *
 * Those who wait for the same election on one agent, on whichever lane, stand in a line (core/line.h). Its first
 * campaigns, and learns until when the leader leads; it campaigns again when a tenure ends, whoever told of that, or
 * when it should have ended. Agents that share a store compete.
 *
 *     WAITING ──turn, or nobody is known to lead──► ASKING ──elected──► OVER
 *        ▲                                          │  ▲
 *        └───────────────── lost ───────────────────┘  └── its end was told, or its time has come
 *
 * A leader that holds a stream makes place for a candidate that is preferred to it (core/strategy.h), and for one that a
 * handover names. It stops first; then who the election is for takes it from it in one step, under a token of its own.
 */
#ifndef EA_SCHEDULER_WAITER_H
#define EA_SCHEDULER_WAITER_H

#include "api/call/lane.h"
#include "core/line.h"
#include "core/strategy.h"

struct stands;

enum stand_state { STAND_WAITING, STAND_ASKING, STAND_OVER, STAND_LEADING };

/* Who stands for what: it stays when the campaign is over, since a leader is found by it. */
struct stand_bid {
    struct str kind;
    struct str election;
    struct str candidate;
    int32_t priority;
    struct strategy options; /* all 0: none */
};

static inline struct stand_bid stand_bid_of(const struct election_request *request)
{
    return (struct stand_bid){
        .kind = request->kind,
        .election = request->election,
        .candidate = request->candidate,
        .priority = request->priority,
        .options = request->options,
    };
}

struct stand;

/* What its owner is told. */
struct stand_hears {
    /* The request is the answer, with all that it says. */
    void (*elected)(struct stand *stand);
    /* Another leads, as request->tenure says. Told each time that was asked. NULL: not wanted. */
    void (*lost)(struct stand *stand);
    /* The store refuses for good: see request->err. (It is asked again where it cannot decide.) */
    void (*failed)(struct stand *stand);
    /* What stand_leave() asked for. */
    void (*left)(struct stand *stand);
    /* After stand_lead(): the tenure may be over, as others tell. */
    void (*shaken)(struct stand *stand);
    /* After stand_lead(): stand_rival() has changed, or nobody took what stand_pass() left. */
    void (*wanted)(struct stand *stand);
    /* After stand_lead(): its candidate goes on with the tenure elsewhere. */
    void (*moved)(struct stand *stand);
};

/* What it needs until it is over, and a leader does not. */
struct stand_work {
    struct stand *stand;
    struct list queued; /* in stand_lane.queue: the store is asked enough */
    struct loop_timer timer;
    struct loop_task task; /* the answer waits for what clients have sent meanwhile: one may have left */
    unsigned turns;

    /* Behind the lock of stands: */
    struct line_place gone; /* it was left while the store was asked */
    uint64_t counted;       /* a tenure that another call of its candidate was told of */
    uint64_t returned;      /* one that is being given back */
    struct tenure_version
        offered; /* stand.offer stands only if nothing was promised since; none: whatever was */
};

/* The caller's memory from stand_begin() until `elected`, `failed` or `left` is called, on the lane's thread. */
struct stand {
    /* --- the caller's --- */
    struct api_lane *lane;
    const struct stand_hears *hears;
    struct stand_bid bid; /* from stand_begin() on behind the lock of stands */
    /* The campaign: names, term, priority, past and arena are set, and stay. A leader needs neither. */
    struct election_request *request;
    struct stand_work *work;
    bool fresh; /* a tenure that this candidate has already is somebody else's: it is waited for */
    /* It does not stand itself: it sees to it that its candidate follows the present leader. Nobody goes before it, and
     * `elected` is told when the candidate leads, however that came about. */
    bool hands_over;
    int32_t drain_ms;      /* hands_over: how long the leader may take to stop */
    struct arena *scratch; /* reset for each question; NULL: the request's arena ends soon enough */

    /* --- its own --- */
    enum stand_state state;

    /* Behind the lock of stands: */
    struct line_place place;
    struct list called;        /* in stand_lane.called */
    struct stand_asked *asked; /* a leader: who at another agent wants its place; NULL: nobody */
    uint64_t token;            /* a leader: of its tenure */
    struct mono since;         /* stands, or leads */
    struct mono finish;        /* a leader: it was told to stop by then; 0: it was not */
    uint64_t offer;            /* the tenure that its leader has left to this candidate; 0: none */
    uint64_t spared;           /* a tenure that this one made place for: it does not ask it to go */
    uint64_t calm;             /* the leader of this tenure is not to make place for it */
    bool spares;               /* as `spared`, of the next tenure, whose token is not known yet */
    bool free;                 /* nobody leads, as far as was told */
    bool chosen;               /* it may campaign before its turn */
    bool is_shaken;
    bool is_wanted;
    bool is_moved;
    bool leaves; /* a leader whose agent shuts down: whoever stands is preferred */
    /* What it was offered, or leads, is its own by a handover: nobody who stood then asks for it. */
    bool named;
    int32_t number; /* told apart by it from older streams of its tenure; 0: there are none */

    bool leaving;  /* the lane's */
    bool has_told; /* the election its options, or those of who stands behind it */
};

/* Who should lead instead of a leader. */
struct stand_rival {
    struct claim claim;
    bool named; /* by a handover: it has no priority */
    bool sure;  /* it was heard of just now; else stand_ask_who() */
    int32_t drain_ms;
};

struct stands *stands_new(struct api *api);
void stands_free(struct stands *stands);
/* Whether the lane's loop still has to do something for it. */
bool stands_are_busy(struct stands *stands, const struct api_lane *lane);

/* A tenure has ended. Any thread. */
void stands_event(struct stands *stands, const struct election_event *event);

void stand_begin(struct stand *stand);
/* Nobody waits any more. What is granted by now is given back. `left` follows, perhaps within the call. */
void stand_leave(struct stand *stand);

/* It has been elected with this token, and wants to hear what happens to the election, until stand_rest(). */
void stand_lead(struct stand *stand, uint64_t token);
void stand_rest(struct stand *stand);
/* Its candidate says that it leads with this token, and goes on here: who led it for it does no more. */
void stand_take_along(struct stand *stand, uint64_t token);
/* Of a leader: whether somebody is there who should lead instead. */
bool stand_rival(struct stand *stand, struct stand_rival *out);
/* The leader has stopped, and its tenure is left to its rival: `shaken` tells that it is over. False: there is none.
 * `again`: nobody has taken it, so that a handover takes it for its candidate, which stands nowhere. `version`: only if nothing
 * was promised to the leader since; none: whatever was. */
bool stand_pass(struct stand *stand, bool again, struct tenure_version version);
/* Whether a leader may be told by other agents, too, that it leads. */
bool stand_is_shared(const struct stand *stand);
/* The leader's agent shuts down: whoever waits at another one is to follow it. */
void stand_make_room(struct stand *stand);
/* Asks other agents who should lead instead. */
void stand_ask_who(struct stand *stand);
/* A tenure was handed over to a candidate that may stand at another agent. One that does not hear this asks soon. */
void stands_tell_heir(const struct api_lane *lane, const struct election_request *request);

/* What another agent says (core/plea.h). On lane 0. */
void stands_said(struct stands *stands, struct str text);

/* A leader was told to stop by then. */
void stand_finish(struct stand *stand, struct mono by);
/* Until when this candidate may be told that it leads, by whatever call: MONO_NEVER, unless it makes place, or a handover takes the
 * election from everybody but another. Any thread. */
struct mono stands_allow(struct stands *stands, const struct election_request *request, struct mono now);
/* Adds to what the store knows of an election's candidates those who stand here, alive at this moment. Any thread. */
void stands_show(struct stands *stands, struct election_request *request, struct wall now);
/* This candidate is about to be told that it leads by a tenure that ran before (request->tenure), which stays then. False: an old
 * call of it is giving that back, and another one is to be campaigned for. Any thread. */
bool stands_count_on(struct stands *stands, const struct election_request *request);
/* Whether it passes nobody by that. On its lane. */
bool stands_may_campaign(struct stand *stand);
/* Whether this candidate stands here. Any thread. */
bool stands_know(struct stands *stands, const struct election_request *request);

#endif
