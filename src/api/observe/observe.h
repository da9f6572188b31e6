/*
 * Observers: streams that are told who leads, and how that changes. Internal to api/.
 *
 *   observe.c    the method: checks what was asked for
 *   topic.c      what is observed: its standings, kept by changes and by reads of the store
 *   audience.c   who observes it on a lane: telling each its present state and then every change
 *
 *       a store's lane ──observe_event()──► topic ──► queue of each audience ──loop_post()──► its lane ──► streams
 *
 * Topics, standings and the audiences' queues are shared by all lanes, behind one lock that is held for moments; who
 * observes nothing costs nobody anything. Each audience tells the changes of its queue in their order. An observer is
 * told the present state when its audience's queue is empty, so that exactly the changes behind that state follow.
 */
#ifndef EA_API_OBSERVE_OBSERVE_H
#define EA_API_OBSERVE_OBSERVE_H

#include <stdatomic.h>

#include <uv.h>

#include "api/call/call.h"
#include "api/observe/change.h"
#include "base/list.h"
#include "base/map.h"
#include "core/standings.h"

/* So many changes are remembered for observers that come back. */
#define RECENT_CHANGES 1024
/* Of an audience: beyond that all its observers have lagged. */
#define QUEUED_CHANGES_MAX 8192

enum topic_state {
    TOPIC_READING, /* the present state is being asked for */
    TOPIC_READY,
    TOPIC_FAILED /* the store could not tell: its observers are told so, and a new one begins anew */
};

/* An election, all elections of a kind, or all there are. */
struct topic {
    struct map_node node;
    struct str kind;     /* KIND_ANY: all */
    struct str election; /* empty: all of the kind */
    struct standings standings;
    enum topic_state state;
    struct error error;    /* TOPIC_FAILED */
    uint64_t since;        /* the number of the last change before it began */
    struct list audiences; /* struct audience.of_topic */
    unsigned reads;        /* under way; with them and its audiences it lives */
    bool retired;          /* no longer in observe.map */
    char bytes[];
};

#define KIND_ANY "*"

/* The observers of a topic on one lane. */
struct audience {
    /* --- behind the lock --- */
    struct list of_topic;
    struct list busy; /* in observe_lane.busy: it has something to do */
    struct topic *topic;
    struct change **queue; /* a ring */
    size_t queue_first;
    size_t queue_n;
    size_t queue_room;
    bool deaf; /* nobody is there: changes are not queued */
    bool lost; /* the queue was full, and has been thrown away */

    /* --- the lane's --- */
    struct observe_lane *lane;
    struct list of_lane;
    struct list observers;   /* struct observer.of_audience: all of them */
    struct list listening;   /* struct observer.listens: those who hear of changes */
    struct list asking;      /* struct observer.turn: those who wait for (the rest of) the present state */
    struct change *change;   /* being told now, */
    struct list *next;       /* to this one next */
    struct loop_timer leave; /* nobody is left: it ends when nobody has come back */
};

struct observer {
    struct call *call;
    struct audience *audience;
    struct list of_audience;
    struct list listens; /* in audience.listening */
    struct list turn;    /* in audience.asking or observe_lane.slow */
    struct str prefix;
    struct change_id last; /* number 0: the present state is wanted */
    uint64_t cursor;       /* in the present state */
    bool lagged;           /* and has to be told */
    uint64_t told;         /* a change, in this turn of observe_lane.turns; */
    size_t waiting;        /* so many bytes waited then */
};

struct observe_lane {
    struct observe *observe;
    struct api_lane *lane;
    /* --- behind the lock --- */
    struct list busy; /* struct audience.busy */
    bool posted;
    struct loop_message message;
    /* --- the lane's --- */
    struct loop_task task;
    uint64_t turns; /* of the task */
    struct loop_timer look;
    struct list slow;      /* struct observer.turn: those who do not read */
    struct list audiences; /* struct audience.of_lane */
    struct change **parts; /* of the present state, on their way to an observer */
    size_t n_parts;
    size_t parts_room;
};

/* The last tenure that was told to have ended, of those whose elections fall to this place. */
#define ENDED_TENURES 1024
struct ended_tenure {
    uint64_t election; /* its hash */
    uint64_t token;
};

struct observe {
    uv_mutex_t lock;
    struct api *api;
    atomic_uint topics; /* how many; read without the lock, too */
    struct map map;     /* of topics */
    uint64_t seed;
    struct change_id first;                /* before any change */
    struct change_id last;                 /* the newest change */
    struct change *recent[RECENT_CHANGES]; /* by number */
    struct ended_tenure ended[ENDED_TENURES];
    struct observe_lane lanes[];
};

/* --- topic.c --- */

/* The topic's audience on the lane, made if there is none. On the lane's thread. */
struct audience *topic_join(struct observe_lane *lane, struct str kind, struct str election);

/* Nobody is left in the audience: it is freed, and its topic if it was the last. On its lane's thread. */
void topic_leave(struct audience *audience);

/*
 * Behind the lock. Adds a part of the present state to the lane's parts, beginning at observer->cursor, or the changes
 * that an observer who comes back has missed. True if it was the last part.
 */
bool topic_present(struct observe_lane *lane, const struct topic *topic, struct observer *observer);

/* --- audience.c --- */

void audience_lane_init(struct observe_lane *lane, struct observe *observe, struct api_lane *api);
void audience_lane_fini(struct observe_lane *lane);

struct audience *audience_new(struct observe_lane *lane, struct topic *topic);
void audience_free(struct audience *audience);

/* Behind the lock, any thread: there is something to do; `change` (NULL: none) is queued. */
void audience_wake(struct audience *audience, struct change *change);

/* On the lane's thread. From now on the observer is told, until its call has ended or it is removed. */
void audience_add(struct audience *audience, struct observer *observer);
void audience_remove(struct observer *observer);

/* The agent drains: all the lane's observers go elsewhere. */
void audience_finish(struct observe_lane *lane);

#endif
