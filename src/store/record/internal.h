/*
 * The state that the files of the record engine share. It belongs to worker 0. DESIGN.md describes the
 * engine.
 */
#pragma once

#include "store/record/backend.h"
#include "store/record/rules.h"

#define DEADLINE_TEXT "the request timed out before it was sent to the store"

/* A request, from cas_submit() until it completes. */
struct cas_job {
    struct loop_message message;
    struct cas_store *store;
    struct election_request *request;
    struct cas_entry *entry;
    struct cas_job *next;
    struct cas_job **link; /* the pointer that points to this job, or NULL if it is not queued */
    struct loop_timer deadline;
    bool tried_side_write;  /* a PLAN_SIDE_WRITE was already attempted for this request */
    uint64_t arrival_order; /* the value of store->order on arrival, for comparison with the start of calls */
};

struct cas_kind_count {
    struct cas_kind_count *next;
    struct str name;
    uint64_t n_active;
};

enum entry_call { CALL_NONE, CALL_READ, CALL_WRITE, CALL_REMOVE };

/* One cached election, with its queue of requests and its call to the back end. */
struct cas_entry {
    struct map_node node;
    struct cas_store *store;
    struct cas_view view;
    struct cas_kind_count *kind; /* NULL until the election first has a leader */
    bool counted;                /* the lease is included in kind->n_active */
    /* entry_process() is running, or must be deferred because callbacks are in progress. */
    bool is_processing;
    /* The view may be stale, for example after a conflict or because a load omitted the record. */
    bool needs_read;
    bool expiry_pending;  /* the lease has expired, but the expiry has not been published yet */
    bool needs_undo;      /* a grant was applied after its request had failed, so it must be rolled back */
    bool outcome_unknown; /* it is unknown whether the write of `plan` was applied */
    struct cas_job *first;
    struct cas_job **end;

    enum entry_call call;
    struct cas_call io;
    const char *operation; /* the name of the call in progress, for metrics */
    uint64_t call_order;   /* the value of store->order when that call began */
    struct mono sent_at;
    uint64_t refreshed_order; /* the call_order of the last call that returned the record */
    struct mono refreshed_at;
    struct cas_plan plan;
    struct cas_job *writer; /* the request that waits for the write of `plan`, or NULL if none does */

    /* Fires when the lease expires, a pause ends or the record is due for deletion. */
    struct loop_timer timer;
    struct mono background_after; /* Calls that no request waits for do not start before this time. */
    struct mono backoff_until;    /* After repeated conflicts, no call starts before this time. */
    unsigned conflicts;           /* the number of consecutive conflicts */
    uint64_t generation;          /* the value of store->generation when the feed last reported this record */

    struct list by_age; /* in store->disposable */
    bool stored; /* these three flags are counted in the store's n_stored, n_disposable and n_evicted */
    bool disposable;
    bool evicted;
    char key[];
};

/* --- cas.c --- */

/*
 * Completes the request on the worker that submitted it, with the result's strings copied to its arena. Frees
 * the job.
 */
void cas_complete(struct cas_job *job);
void cas_reject(struct cas_job *job, enum err err, struct str reason);

/* --- request_queue.c --- */

struct cas_entry *entry_new(struct cas_store *store, const struct election_id *id, const char *key);
void entry_free(struct cas_entry *entry); /* The entry must have no queued request and no call in progress. */

/* Queues a request for the election, and processes the queue. */
void entry_enqueue(struct cas_entry *entry, struct cas_job *job);

/*
 * Does whatever the entry's state requires next: decides requests, starts a call or sets the timer. May free
 * the entry.
 */
void entry_process(struct cas_entry *entry);

/* Abandons the current call and plan, because they predate a loss of writes. */
void entry_begin_epoch(struct cas_entry *entry);

/* Cancels the call in progress, and rejects all queued requests. */
void entry_close(struct cas_entry *entry);

/* --- cache.c --- */

/* Fails every request and frees all entries. */
void cas_cache_close(struct cas_store *store);
/* Returns the election's entry, creating it if necessary. The cache owns it. */
struct cas_entry *cas_cache_entry(struct cas_store *store, struct str kind, struct str election);
/* Removes and frees an entry that has no queued request and no call in progress. */
void cas_cache_forget(struct cas_entry *entry);
/* Executes OP_LIST or OP_LIST_CHECKPOINTS from the cache, and completes the job. */
void cas_cache_list(struct cas_store *store, struct cas_job *job);
/* Updates the count of active leases for the entry's kind. */
void cas_cache_count_lease(struct cas_entry *entry, bool has_leader);

/* --- candidates.c --- */

/* Records the candidate of a campaign that was lost, or rejected by a hold-off. */
void cas_candidate_lost(struct cas_entry *entry, const struct election_request *campaign);
/* Adds candidates, events and options to an OP_INFO result from rules_decide(). */
void cas_info_complete(struct cas_entry *entry, struct election_request *request);

/* --- retention.c --- */

/* Returns when the entry's record should be deleted, or MONO_NEVER if it must be kept. */
struct mono retention_due(const struct cas_entry *entry);
/*
 * Updates the store's counts after a change of the entry, and evicts the oldest vacant records above the
 * limit.
 */
void retention_update(struct cas_entry *entry);
void retention_forget(struct cas_entry *entry);
bool retention_is_full(const struct cas_store *store);
