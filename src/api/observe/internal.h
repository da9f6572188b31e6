/*
 * State shared by the files of observe/.
 *
 *   store ──observe_event()──► topic ──► queue per lane ──loop_post()──► subscribers ──► streams
 *
 * One lock protects topics and queues; it is not taken while there are no observers. An observer gets its
 * snapshot only when its lane's queue is empty, so that exactly the later changes follow.
 */
#pragma once

#include <stdatomic.h>

#include <uv.h>

#include "api/observe/change.h"
#include "api/observe/leader_cache.h"
#include "api/observe/observe.h"
#include "base/list.h"
#include "base/map.h"

/* So many changes are remembered for observers that come back. */
#define RECENT_CHANGES 1024
/* Of a group: beyond that all its observers have lagged. */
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
    struct leader_cache cache;
    enum topic_state state;
    struct error error; /* TOPIC_FAILED */
    uint64_t since;     /* the number of the last change before it began */
    struct list groups; /* struct subscribers.of_topic */
    unsigned reads;     /* under way; with them and its groups it lives */
    bool stale;         /* the standings may be wrong, and must be read again */
    bool retired;       /* no longer in observe.map */
    char bytes[];
};

#define KIND_ANY "*"

/* The observers of a topic on one lane. */
struct subscribers {
    /* --- behind the lock --- */
    struct list of_topic;
    struct list busy; /* in observe_worker.busy: it has something to do */
    struct topic *topic;
    struct observe_change **queue; /* a ring */
    size_t queue_first;
    size_t queue_n;
    size_t queue_capacity;
    bool is_idle;        /* nobody is there: changes are not queued */
    bool has_overflowed; /* the queue was full, and has been thrown away */

    /* --- the lane's --- */
    struct observe_worker *worker;
    struct list of_worker;
    struct list observers; /* struct observer.of_group: all of them */
    struct list listening; /* struct observer.listens: those who hear of changes */
    struct list
        awaiting_snapshot; /* struct observer.turn: those who wait for (the rest of) the present state */
    struct observe_change *change; /* being told now, */
    struct list *next;             /* to this one next */
    struct loop_timer idle_timer;  /* nobody is left: it ends when nobody has come back */
};

struct observer {
    struct api_call *call;
    struct subscribers *group;
    struct list of_group;
    struct list listening_link; /* in group.listening */
    struct list snapshot_link;  /* in group.asking or observe_worker.slow */
    struct str prefix;
    struct change_id last; /* number 0: the present state is wanted */
    uint64_t cursor;       /* in the present state */
    bool include_vacant;
    bool filtered;                 /* its caller may observe only part of the topic */
    bool lagged;                   /* and has to be told */
    uint64_t last_write_iteration; /* a change, in this turn of observe_worker.turns; */
    size_t backlog_bytes;          /* so many bytes waited then */
};

struct observe_worker {
    struct observe *observe;
    struct api_worker *api_worker;
    /* --- behind the lock --- */
    struct list busy; /* struct subscribers.busy */
    bool posted;
    struct loop_message message;
    /* --- the lane's --- */
    struct loop_task task;
    uint64_t iteration; /* of the task */
    struct loop_timer slow_timer;
    struct list slow;              /* struct observer.turn: those who do not read */
    struct list groups;            /* struct subscribers.of_worker */
    struct observe_change **parts; /* of the present state, on their way to an observer */
    size_t n_parts;
    size_t parts_capacity;
};

/* The last tenure that was told to have ended, of those whose elections fall to this place. */
#define ENDED_LEASES 1024
struct ended_lease {
    uint64_t election; /* its hash */
    uint64_t token;
    bool expired; /* rather than resigned */
};

struct observe {
    uv_mutex_t lock;
    struct api *api;
    atomic_uint topics; /* how many; read without the lock, too */
    struct map map;     /* of topics */
    uint64_t seed;
    struct change_id last;                         /* the newest change */
    struct observe_change *recent[RECENT_CHANGES]; /* by number; NULL where a topic started its history */
    struct ended_lease ended[ENDED_LEASES];
    struct loop_timer outage; /* on lane 0; runs while `store_down` */
    bool store_down;
    bool missed_events; /* all topics are to be read again once the store is available */
    struct observe_worker workers[];
};

/* --- topic.c --- */

/* The topic's group on the lane, made if there is none. On the lane's thread. */
struct subscribers *topic_join(struct observe_worker *worker, struct str kind, struct str election);

/* Nobody is left in the group: it is freed, and its topic if it was the last. On its lane's thread. */
void topic_leave(struct subscribers *group);

/* Marks the topics of one election, or all topics, as stale. Any thread. */
void topic_invalidate(struct observe *observe, struct str kind, struct str election);
void topic_invalidate_all(struct observe *observe);

/* Reads a stale topic again; its observers get `lagged` and a new snapshot. On the lane's thread. */
void topic_refresh(struct observe_worker *worker, struct topic *topic);

/* Ends streams with this error and discards their cached state, except on shards that are up. On lane 0. */
void topic_fail_unavailable(struct observe *observe, const struct error *error);

/* --- snapshot.c --- */

/*
 * Behind the lock. Adds a part of the present state to the lane's parts, beginning at observer->cursor, or the changes
 * that an observer who comes back has missed. True if it was the last part.
 */
bool snapshot_step(struct observe_worker *worker, const struct topic *topic, struct observer *observer);

/* --- subscribers.c --- */

void subscribers_worker_init(struct observe_worker *worker, struct observe *observe,
                             struct api_worker *api_worker);
void subscribers_worker_fini(struct observe_worker *worker);

struct subscribers *subscribers_new(struct observe_worker *worker, struct topic *topic);
void subscribers_free(struct subscribers *group);

/* Behind the lock, any thread: there is something to do; `change` (NULL: none) is queued. */
void subscribers_wake(struct subscribers *group, struct observe_change *change);

/* On the lane's thread. From now on the observer is told, until its call has ended or it is removed. */
void subscribers_add(struct subscribers *group, struct observer *observer);
void subscribers_remove(struct observer *observer);

/* With the lock held: discards the queued changes, so that every observer gets a new snapshot. */
void subscribers_reset(struct subscribers *group);

/* Whether the observer has requested this election and may see it. */
bool subscribers_wants(const struct observer *observer, struct str kind, struct str election);

/* The authorization rules changed: observers with a partial view get a new snapshot. */
void subscribers_reauthorize(struct observe_worker *worker);

/* The agent drains: all the lane's observers go elsewhere. */
void subscribers_finish(struct observe_worker *worker);
