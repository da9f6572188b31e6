/*
 * State shared by the files of observe/.
 *
 *    store ──observe_event()──► topic ──► queue per worker ──loop_post()──► subscribers ──► streams
 *
 * An observer is one Observe stream, and is allocated in its call's arena. A topic is the set of elections
 * that a stream watches. A group (struct subscribers) holds all observers of one topic on one worker. struct
 * observe owns the topics, and each topic owns its groups.
 *
 * Each group has a queue of unsent changes. An observer gets its snapshot only when that queue is empty. The
 * observer therefore receives every change that is newer than the snapshot, and no older change.
 *
 * One lock protects the topics, queues and expiries. observe_event() skips the lock if it can change none.
 */
#pragma once

#include <stdatomic.h>

#include <uv.h>

#include "api/observe/change.h"
#include "api/observe/expiries.h"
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
    /*
     * Selects the elections. key.kind == KIND_ANY selects all kinds. An empty key.election selects all
     * elections of the selected kinds.
     */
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
     * The last event ID that the client received before it reconnected. last.number is 0 if the stream cannot
     * resume and needs a snapshot.
     */
    struct change_id last;
    uint64_t cursor; /* Position in the leader cache while a snapshot is being sent. */
    bool include_vacant;
    bool include_expired;
    bool filtered; /* True if the caller lacks permission for some elections, so each event is checked. */
    bool lagged;   /* The observer's next snapshot must begin with `lagged`. */
    /*
     * The client has been too slow, so its snapshots pause after each step. A full socket buffer accepts nothing
     * until much of it has been read, and the changes of that time would make the observer lag again.
     */
    bool is_paced;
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
 * The size of observe.ended, a hash table of recently ended leases. If an `elected` or `handed_over` event
 * arrives for a lease in this table, the event is outdated and is dropped. On a hash collision, the new entry
 * overwrites the old entry.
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
     * A ring buffer of the latest changes, indexed by change number. Some entries are NULL, because
     * start_history() uses up a number without recording a change.
     */
    struct observe_change *recent[RECENT_CHANGES];
    struct ended_lease ended[ENDED_LEASES];
    struct expiries expiries;
    atomic_bool has_expiries; /* May be read without the lock. */
    struct loop_timer outage; /* Ends the streams if a store outage lasts too long. Runs on worker 0. */
    bool store_down;
    /* True if store events were lost. All topics are then read again once the store is available. */
    bool missed_events;
    struct observe_worker workers[];
};

/* --- topic.c --- */

/*
 * Returns the worker's group of observers for the topic (kind, election). Creates the group and the topic if
 * necessary. This function must run on the thread of `worker`.
 */
struct subscribers *topic_join(struct observe_worker *worker, struct str kind, struct str election);

/*
 * Frees `group`, which must have no observers. Also frees the topic if nothing else uses it. This function
 * must run on the group's worker thread.
 */
void topic_leave(struct subscribers *group);

/*
 * topic_invalidate() sets `stale` in every topic that includes the given election. topic_invalidate_all()
 * sets `stale` in all topics. Both are thread-safe.
 */
void topic_invalidate(struct observe *observe, struct str kind, struct str election);
void topic_invalidate_all(struct observe *observe);

/*
 * Keeps observers of all kinds from resuming with an earlier event ID. Call it when the authorization rules
 * have changed, because these select the elections that such an observer receives. Thread-safe.
 */
void topic_end_filtered_history(struct observe *observe);

/*
 * Reloads the topic's leaders from the store if topic->stale is set. The topic's observers then get a
 * `lagged` event and a new snapshot. This function must run on the thread of `worker`.
 */
void topic_refresh(struct observe_worker *worker, struct topic *topic);

/*
 * Ends all Observe streams with `error` during a store outage. There is one exception on a sharded store: a
 * stream that watches a single election continues if that election's server is still up. This function must
 * run on worker 0.
 */
void topic_fail_unavailable(struct observe *observe, const struct error *error);

/* --- snapshot.c --- */

/*
 * Appends events for `observer` to worker->snapshot_events. An observer that can resume gets the changes that
 * it has missed. Any other observer gets the next part of its snapshot. Returns true when finished, or false
 * if the snapshot has more parts. The caller holds the lock.
 */
bool snapshot_step(struct observe_worker *worker, const struct topic *topic, struct observer *observer);

/* --- subscribers.c --- */

void subscribers_worker_init(struct observe_worker *worker, struct observe *observe,
                             struct api_worker *api_worker);
void subscribers_worker_fini(struct observe_worker *worker);

struct subscribers *subscribers_new(struct observe_worker *worker, struct topic *topic);
void subscribers_free(struct subscribers *group);

/*
 * Adds `change` to the group's queue, and wakes the group's worker. If `change` is NULL, only wakes the
 * worker. The caller holds the lock, and can be on any thread.
 */
void subscribers_wake(struct subscribers *group, struct observe_change *change);

/*
 * subscribers_add() starts sending events to the observer, and subscribers_remove() stops it. The events also
 * stop when the observer's call ends. Both functions must run on the group's worker thread.
 */
void subscribers_add(struct subscribers *group, struct observer *observer);
void subscribers_remove(struct observer *observer);

/* Discards the queued changes, so that every observer gets a new snapshot. The caller holds the lock. */
void subscribers_reset(struct subscribers *group);

/* Returns whether the observer has requested this election and is allowed to see it. */
bool subscribers_wants(const struct observer *observer, struct str kind, struct str election);

/*
 * Call this function when the authorization rules have changed. An observer gets a new snapshot if the old
 * rules or the new rules hide some of its topic's elections from it.
 */
void subscribers_reauthorize(struct observe_worker *worker);

/* Ends all streams of this worker with EA_LEAVING, so that their clients move to another agent. */
void subscribers_finish(struct observe_worker *worker);
