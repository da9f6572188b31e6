/*
 * Who stands for what on this agent, and who leads it: the lines, behind a lock, since an election's candidates are on
 * all lanes. What they tell one of them reaches it on its own lane: see stand.c. Who follows whom is succession.c's, and what
 * other agents hand over stands_moving.c's.
 */
#ifndef EA_SCHEDULER_QUEUE_H
#define EA_SCHEDULER_QUEUE_H

#include <stdatomic.h>

#include "core/plea.h"
#include "scheduler/waiter.h"

struct stand_lane {
    struct api_lane *lane;
    struct loop_message message;
    /* --- the lane's --- */
    struct mono since; /* the first stood here */
    unsigned asking;
    struct list queue; /* struct stand.queued */
    struct loop_task next;
    /* --- behind the lock --- */
    struct list called; /* struct stand.called */
    bool posted;
};

/* A tenure that a handover has given to its candidate without waiting, and when. */
struct stand_given {
    uint64_t hash;
    struct mono at;
};
#define GIVEN_KEPT 64

struct stands {
    uv_mutex_t lock;
    atomic_size_t waiting; /* in the lines of stands; read without the lock, too */
    atomic_size_t moving;  /* handovers, here and at other agents, and leaders that make place */
    struct lines lines;
    struct lines leaders;   /* those who lead an election, or think so */
    struct lines gone;      /* struct stand.gone */
    struct lines elsewhere; /* struct stand_moving.place */
    struct list heard;      /* struct stand_moving.by_time: who was heard of last is behind */
    size_t n_elsewhere;
    struct stand_given given[GIVEN_KEPT];
    size_t n_given;
    struct api *api;
    struct stand_lane lanes[];
};

static inline struct stands *stands_of(const struct stand *stand)
{
    return stand->lane->api->stands;
}

/* --- behind the lock --- */

/* NULL: nobody is in that line, or behind. */
struct stand *stands_first(const struct lines *lines, struct str kind, struct str election);
struct stand *stands_behind(const struct stand *stand);

/* It has something to do; a leader: somebody wants its place; that tenure is left to it. */
void stands_call(struct stands *stands, struct stand *stand);
void stands_want(struct stands *stands, struct stand *leader);
void stands_offer(struct stands *stands, struct stand *heir, uint64_t token, bool named,
                  struct tenure_version version);
/* That tenure is left to this candidate now: who was to have it before, and has not asked for it yet, leaves it alone. */
void stands_withdraw(struct stands *stands, const struct stand_bid *bid, uint64_t token,
                     struct str candidate);

/* succession.c: the first of the line that goes before the leader; NULL: none does. */
struct stand *stands_rival_of(const struct stands *stands, const struct stand *leader);
bool stands_is_named(const struct stand *stand, struct str candidate);
/* The candidate of a handover, where it stands itself; else the handover. */
struct stand *stands_heir_of(struct stand *handover);

/* stands_moving.c: another agent hands an election over (false: this one does), and has done so. */
bool stands_hear_moving(struct stands *stands, const struct plea *plea, struct mono now);
void stands_hear_moved(struct stands *stands, const struct plea *plea);
void stands_forget_moving(struct stands *stands, struct mono now);
/* Whether that concerns this request: it is another's than the one it goes to. */
bool stands_is_moving(const struct stands *stands, const struct election_request *request, struct mono now);
/* This agent has given a tenure to a candidate; and whether it had, while that one stood. */
void stands_note_given(struct stands *stands, const struct plea *plea, struct mono now);
bool stands_have_given(const struct stands *stands, const struct plea *plea, struct mono now);

/* --- stands_back.c: on the lane --- */

/* Nobody waits for the answer any more; and it has come. */
void stands_go(struct stand *stand);
void stands_forget_gone(struct stand *stand);
/* False: the tenure is to stay, since its candidate was told of it. */
bool stands_give_back(struct stand *stand, uint64_t token);

/* --- else --- */

/* Who waits here tells the leader's agent, wherever that is. On the lane. */
void stand_plead(struct stand *stand, const struct election_tenure *tenure);
/* A handover has ended: all agents hear it. */
void stand_tell_done(struct stand *handover);
/* Another leads. Whether a campaign is to tell the store options that somebody here names, since the election has none yet. */
bool stands_tell_options(struct stand *stand);

/* What a stand was told: one thing at a time, since it may be gone then. */
struct stand_news {
    struct stand *stand; /* NULL: nobody on the lane was told anything */
    bool shaken;
    bool moved;
    bool wanted;
};
struct stand_news stands_hear(struct stands *stands, struct stand_lane *lane);

/* Into the line, and out of it: whoever is next is told. */
void stands_line_up(struct stand *stand);
void stands_step_out(struct stand *stand);
/* It does not ask that leader to make place for it. */
void stands_spare(struct stand *stand, uint64_t token);

void stand_lane_init(struct stand_lane *lane); /* stand.c */

/* What the store is to be asked for it now; `free` and `offer` are used up by it. */
struct stand_turn {
    bool campaigns;
    bool named;                    /* by a handover */
    uint64_t offer;                /* to be taken, rather; */
    struct tenure_version version; /* only if nothing was promised since */
};
struct stand_turn stands_take_turn(struct stand *stand, bool active);

/* Nobody leads, as it was told. The first sees to it; a handover lets its own candidate do so, if it stands here. */
void stands_found_nobody(struct stand *stand, bool active);

/* A handover that waits for nobody: its candidate takes this tenure now. */
void stands_take(struct stand *handover, uint64_t token);

/* How it waits: whether it has to look at the time, and whether it was told something while the store was asked. */
struct stand_patience {
    bool looks;
    bool hurries;
};
struct stand_patience stands_patience(struct stand *stand);

#endif
