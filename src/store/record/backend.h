/*
 * The interface between the record engine and a back end that offers read, compare-and-swap and a change feed (DESIGN.md).
 * Everything runs on lane 0 unless noted otherwise.
 */
#pragma once

#include <stdatomic.h>

#include "base/buf.h"
#include "base/list.h"
#include "base/map.h"
#include "net/loop.h"
#include "store/driver.h"
#include "store/record/view.h"

/* Clients choose the names, and every agent caches all records. */
#define CAS_ELECTIONS_MAX 20000

struct cas_store;

/* A read or write of one record. An election has at most one at a time. */
struct cas_call {
    const char *key;
    const struct election_id *id;
    struct mono deadline;
    bool urgent;         /* it serves a renewal */
    bool changes_leader; /* a write that other processes should learn of quickly */
    void *state;         /* the back end's */
};

enum cas_outcome {
    CAS_DONE,
    CAS_CONFLICT, /* not written: the version has changed */
    CAS_FAILED,   /* not read or not written */
    CAS_UNKNOWN,  /* the write may have been applied, or may still be */
};

struct cas_result {
    enum cas_outcome outcome;
    const struct cas_record *record; /* CAS_DONE: the current record; NULL: absent */
    const char *reason;              /* CAS_FAILED, CAS_UNKNOWN */
    int64_t retry_after_us;
};

/* A waiting candidate, as processes report it to each other. */
struct cas_candidate {
    struct str kind;
    struct str election;
    struct str name;
    int32_t priority;
    int32_t term_ms; /* 0: unknown */
    int64_t age_us;
};

struct cas_backend {
    const struct cas_format *format;
    bool reads_are_durable;  /* a write that a read returns cannot be lost (otherwise R4 applies) */
    bool enforces_deadlines; /* every call completes by its deadline */
    const char *timeout_text;
    const char *contention_text;
    const char *full_text;

    void (*key)(struct str kind, struct str election, struct buf *out);
    /* Each ends in cas_call_done(), never before it returns. Arguments other than `call` must be copied. */
    void (*read)(struct cas_store *store, struct cas_call *call);
    void (*write)(struct cas_store *store, struct cas_call *call, const struct cas_record *record);
    /* NULL: records are kept forever. */
    void (*remove)(struct cas_store *store, struct cas_call *call, const char *version);
    /* Suppresses cas_call_done(). A write that has not been sent must not be sent. */
    void (*cancel)(struct cas_store *store, struct cas_call *call);
    /* Optional: a call failed for good. */
    void (*on_failure)(struct cas_store *store);
    /* Required if versions are numeric: a read returned an older version than a previous one. */
    void (*on_rollback)(struct cas_store *store);
    /* Optional: passes the candidate to cas_candidate_see() in other processes, now or when they ask. Best effort. */
    void (*share_candidate)(struct cas_store *store, const struct cas_candidate *candidate);
    /* Optional: starts to read the election's candidates for cas_candidate_see(). They arrive before a read that is started later. */
    void (*load_candidates)(struct cas_store *store, struct str kind, struct str election);
};

/* A back end embeds this in its own struct. */
struct cas_store {
    struct store store;
    const struct cas_backend *backend;
    struct store_options options;
    struct loop *loop; /* of lane 0 */
    struct loop **workers;
    _Atomic unsigned open; /* requests and messages in transit; cas_close() waits for them */
    bool closing;
    bool synced;         /* the initial load has finished */
    bool current;        /* set by the back end while its feed works; lists fail otherwise */
    struct mono loading; /* when the running load began; MONO_NEVER: none */
    struct cas_epoch epoch;
    int64_t term_ms; /* the shortest that was requested recently, which bounds the back end's time limits */
    int64_t slow_ms; /* set by the back end: its response time while that is unusually long; otherwise 0 */

    /* Private to the engine. */
    struct mono term_until;   /* a longer term replaces term_ms after this */
    struct mono leased_until; /* the last deadline that this process has confirmed */
    uint64_t seed;
    struct map entries; /* by the hash of the key */
    struct buf key;
    struct list disposable; /* vacant entries that may be evicted, oldest first */
    size_t n_disposable;
    size_t n_evicted; /* chosen for eviction and not yet deleted */
    size_t n_stored;  /* entries whose record exists */
    uint64_t order;
    uint64_t generation;
    struct mono share_from;                /* limits how often campaigns cause share_candidate() */
    _Atomic int64_t holdoff_until_us;      /* the latest end that a rejected request was given */
    char last_failure[STORE_REASON_BYTES]; /* the last failure that was logged */

    uv_mutex_t lock; /* guards what follows */
    struct cas_kind_count *kinds;
    struct store_status status;
};

/* `store` is zeroed. `starting` is the reason reported until the first cas_set_status(). */
enum err cas_open(struct cas_store *store, const struct store_ops *ops, const struct cas_backend *backend,
                  const struct store_options *options, const char *starting,
                  struct error *error) EA_MUST_CHECK;
/* Fails all requests and runs the loops until `open` is 0. The back end has stopped its feed. */
void cas_close(struct cas_store *store);

/* For struct store_ops. */
void cas_submit(struct store *base, unsigned worker, struct election_request *request);
void cas_status(struct store *base, struct store_status *out);
void cas_count(struct store *base, void (*row)(void *arg, struct str kind, uint64_t elections), void *arg);

/* A lease that this process has confirmed may still be running. */
bool cas_holds_lease(const struct cas_store *store);

void cas_note_candidate(struct store *base, unsigned worker, const struct election_request *campaign);

/* Seconds until the hold-off of every rejected request has ended. Any thread. */
uint64_t cas_holdoff_seconds(struct cas_store *store);

/* The status keeps its ID, which only cas_set_id() changes. */
void cas_set_status(struct cas_store *store, const struct store_status *status);
void cas_set_id(struct cas_store *store, const char id[STORE_ID_BYTES]);

void cas_candidate_see(struct cas_store *store, const struct cas_candidate *candidate);
void cas_call_done(struct cas_call *call, const struct cas_result *result);

/* --- the change feed --- */

/* A load reports every record. Cached records that it omits are read again. */
void cas_cache_load_begin(struct cas_store *store);
void cas_cache_load_end(struct cas_store *store);

/* With `id` NULL, the record is ignored unless its key is already cached. */
void cas_cache_see(struct cas_store *store, const char *key, const struct election_id *id,
                   const struct cas_record *record);
void cas_cache_see_gone(struct cas_store *store, const char *key, const char *uid);

/* Writes may have been lost. Cancels all calls; a load must follow before the loop runs again. */
void cas_cache_begin_epoch(struct cas_store *store, struct cas_epoch epoch);

#define CAS_CLOSING_TEXT "the store is shutting down"
