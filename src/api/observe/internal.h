/*
 * State shared by the files of observe/.
 *
 *    store ──observe_event()──► topic ──► queue per worker ──loop_post()──► subscribers ──► streams
 *
 * An observer is one Observe stream, and lives in its call's arena. A topic is the set of elections that it
 * observes. struct observe owns the topics, and each topic owns one group of observers (struct subscribers)
 * per worker.
 *
 * One lock protects the topics and queues. It is not taken while there are no topics. An observer gets its
 * snapshot only when its group's queue is empty, so that it then receives exactly the later changes.
 */
#pragma once

#include <stdatomic.h>

#include <uv.h>

#include "api/observe/change.h"
#include "api/observe/leader_cache.h"
#include "api/observe/observe.h"
#include "base/list.h"
#include "core/election_map.h"

/* Number of changes that are kept, so that an observer can reconnect and resume from its last event ID. */
#define RECENT_CHANGES 1024
/*
 * The maximum number of unsent changes for one group of observers. Beyond it, the changes are discarded, and
 * all observers of the group get a `lagged` event and a new snapshot.
 */
#define QUEUED_CHANGES_MAX 8192

enum topic_state {
    TOPIC_READING, /* The current leaders are being read from the store. */
    TOPIC_READY,
    /* The store failed. The topic's streams end with the error, and a later stream creates a new topic. */
    TOPIC_FAILED
};

/* The set of elections that a stream observes: one election, all elections of a kind, or all elections. */
struct topic {
    /* The kind is KIND_ANY for all kinds. The election is empty for all elections of the kind. */
    struct election_key key;
    struct leader_cache cache;
    enum topic_state state;
    struct error error; /* Set in TOPIC_FAILED. */
    uint64_t since;     /* The earliest change number from which a stream may resume. */
    struct list groups; /* The topic's observers, as one struct subscribers per worker thread. */
    unsigned reads;     /* Store reads in flight. The topic is freed when it has no reads and no groups. */
    bool stale;         /* The cache may be incorrect, and must be read again. */
    bool retired;       /* The topic was removed from observe.map. */
};

#define KIND_ANY "*"

/* A group of observers: all Observe streams on one worker thread that watch the same topic. */
struct subscribers {
    /* --- Protected by the lock --- */
    struct list topic_link;
    struct list busy; /* Link in observe_worker.busy while the group has work to do. */
    struct topic *topic;
    struct observe_change **queue; /* A ring buffer of the changes that are not sent yet. */
    size_t queue_first;
    size_t queue_n;
    size_t queue_capacity;
    bool is_idle;        /* The group has no observers, so changes are not queued. */
    bool has_overflowed; /* Queued changes were discarded, so all observers need a new snapshot. */

    /* --- Used only by the worker's thread --- */
    struct observe_worker *worker;
    struct list worker_link;
    struct list observers;         /* All observers, linked by `group_link`. */
    struct list listening;         /* The observers that currently receive changes. */
    struct list awaiting_snapshot; /* The observers that wait for a snapshot or its next part. */
    struct observe_change *change; /* The change that is being sent, or NULL. */
    struct list *next;             /* The next observer in `listening` to receive `change`. */
    struct loop_timer idle_timer;  /* Frees the group if it stays without observers. */
};

struct observer {
    struct api_call *call;
    struct subscribers *group;
    struct list group_link;
    struct list listening_link; /* Link in group->listening. */
    struct list snapshot_link;  /* Link in group->awaiting_snapshot or observe_worker.slow. */
    struct str prefix;
    /*
     * The last event ID that a reconnecting client received. If its number is 0, the observer needs a
     * snapshot.
     */
    struct change_id last;
    uint64_t cursor; /* Position in the leader cache while a snapshot is being sent. */
    bool include_vacant;
    bool filtered; /* True if the caller lacks permission for some elections, so each event is checked. */
    bool lagged;   /* The observer has missed changes, and must be sent `lagged`. */
    /* The value of observe_worker.iteration when this observer was last sent a change. */
    uint64_t last_write_iteration;
    size_t backlog_bytes; /* Unsent bytes on the stream after the last change was written. */
};

struct observe_worker {
    struct observe *observe;
    struct api_worker *api_worker;
    /* --- Protected by the lock --- */
    struct list busy; /* The groups of observers that have something to send. */
    bool posted;
    struct loop_message message;
    /* --- Used only by the worker's thread --- */
    struct loop_task task;
    uint64_t iteration; /* Counts the runs of `task`. */
    struct loop_timer slow_timer;
    struct list slow;   /* Observers that are paused until their client reads, linked by `snapshot_link`. */
    struct list groups; /* All groups of observers on this worker. */
    struct observe_change **snapshot_events; /* Events that snapshot_step() has collected for one observer. */
    size_t n_snapshot_events;
    size_t snapshot_capacity;
};

/*
 * The size of the hash table of recently ended leases. It is used to drop an `elected` or `handed_over` event
 * that arrives after the end of its lease. A collision overwrites the older entry.
 */
#define ENDED_LEASES 1024
struct ended_lease {
    uint64_t election; /* Hash of the kind and election. */
    uint64_t token;
    bool expired; /* True if the lease ended by expiring. */
};

struct observe {
    uv_mutex_t lock;
    struct api *api;
    atomic_uint topics;      /* The number of topics. May be read without the lock. */
    struct election_map map; /* Maps (kind, election) to its struct topic. */
    struct change_id last;   /* The ID of the newest change. */
    /*
     * A ring buffer of the latest changes, indexed by change number. An entry is NULL if start_history()
     * skipped that number to invalidate older event IDs.
     */
    struct observe_change *recent[RECENT_CHANGES];
    struct ended_lease ended[ENDED_LEASES];
    struct loop_timer outage; /* Ends the streams if a store outage lasts too long. Runs on worker 0. */
    bool store_down;
    /* True if store events were lost. All topics are then read again once the store is available. */
    bool missed_events;
    struct observe_worker workers[];
};

/* --- topic.c --- */

/*
 * Returns the group of this worker's observers for that kind and election, creating the group and its topic
 * if necessary. Call it on the worker's thread.
 */
struct subscribers *topic_join(struct observe_worker *worker, struct str kind, struct str election);

/*
 * Frees a group that has no observers, and its topic if that has no other group. Call it on the group's
 * worker thread.
 */
void topic_leave(struct subscribers *group);

/*
 * These mark the cached leaders as stale, for the topics that include one election or for all topics.
 * Thread-safe.
 */
void topic_invalidate(struct observe *observe, struct str kind, struct str election);
void topic_invalidate_all(struct observe *observe);

/*
 * Reads the leaders of a stale topic from the store again. Its observers get a `lagged` event and a new
 * snapshot. Call it on the worker's thread.
 */
void topic_refresh(struct observe_worker *worker, struct topic *topic);

/*
 * Ends the Observe streams with this error. On a sharded store, a stream for one election continues if the
 * server that holds it is still up. Call it on worker 0.
 */
void topic_fail_unavailable(struct observe *observe, const struct error *error);

/* --- snapshot.c --- */

/*
 * Appends to worker->snapshot_events the changes that a resuming observer has missed, or the next part of its
 * snapshot. Returns true if nothing more follows. The caller holds the lock.
 */
bool snapshot_step(struct observe_worker *worker, const struct topic *topic, struct observer *observer);

/* --- subscribers.c --- */

void subscribers_worker_init(struct observe_worker *worker, struct observe *observe,
                             struct api_worker *api_worker);
void subscribers_worker_fini(struct observe_worker *worker);

struct subscribers *subscribers_new(struct observe_worker *worker, struct topic *topic);
void subscribers_free(struct subscribers *group);

/*
 * Queues `change` for the group's observers, unless it is NULL, and wakes the group's worker. The caller
 * holds the lock, and may be on any thread.
 */
void subscribers_wake(struct subscribers *group, struct observe_change *change);

/*
 * An observer receives events from subscribers_add() until it is removed or its call ends. Call these on the
 * worker's thread.
 */
void subscribers_add(struct subscribers *group, struct observer *observer);
void subscribers_remove(struct observer *observer);

/* Discards the queued changes, so that every observer gets a new snapshot. The caller holds the lock. */
void subscribers_reset(struct subscribers *group);

/* Returns whether the observer has requested this election and is allowed to see it. */
bool subscribers_wants(const struct observer *observer, struct str kind, struct str election);

/*
 * Call when the authorization rules have changed. An observer that was or is now restricted to some elections
 * gets a new snapshot.
 */
void subscribers_reauthorize(struct observe_worker *worker);

/* Ends all streams of this worker with EA_LEAVING, so that their clients move to another agent. */
void subscribers_finish(struct observe_worker *worker);
