/* What the files of the record engine share. See DESIGN.md. */
#pragma once

#include "store/record/backend.h"
#include "store/record/rules.h"

#define DEADLINE_TEXT "the request timed out before it was sent to the store"

/* A request on its way. */
struct cas_job {
    struct loop_message message;
    struct cas_store *store;
    struct election_request *request;
    struct cas_entry *entry;
    struct cas_job *next;
    struct cas_job **link; /* that points here; NULL: in no queue */
    struct loop_timer deadline;
    bool tried_side_write;  /* its PLAN_SIDE_WRITE was tried */
    uint64_t arrival_order; /* its place in the order of arrivals and questions */
};

struct cas_kind_count {
    struct cas_kind_count *next;
    struct str name;
    uint64_t n_active;
};

enum entry_call { CALL_NONE, CALL_READ, CALL_WRITE, CALL_REMOVE };

struct cas_entry {
    struct map_node node;
    struct cas_store *store;
    struct cas_view view;
    struct cas_kind_count *kind; /* NULL: it has never been led */
    bool counted;                /* in kind->n_active */
    bool is_processing;          /* in entry_process(): what is called from there may call it */
    bool needs_read;             /* a list did not name it, and may be older than it */
    bool expiry_pending;         /* the tenure's time is over, and nobody has been told */
    bool needs_undo;             /* a grant whose outcome was not known in time is there: it is taken back */
    bool outcome_unknown;        /* whether `plan` was carried out is not known */
    struct cas_job *first;
    struct cas_job **end;

    enum entry_call call;
    struct cas_call io;
    const char *operation; /* of the call, for metrics */
    uint64_t call_order;   /* the place of the call in the order */
    struct mono sent_at;
    uint64_t refreshed_order; /* of the last one that was answered */
    struct mono refreshed_at;
    struct cas_plan plan;
    struct cas_job *writer; /* whose plan it is; NULL: nobody waits */

    struct loop_timer timer;      /* the end of the tenure, or of a pause */
    struct mono background_after; /* what no request waits for is not tried before, */
    struct mono backoff_until;    /* and nothing at all before this */
    unsigned conflicts;           /* in a row */
    uint64_t generation;          /* of the list that named it last */

    struct list by_age; /* in store->disposable */
    bool stored;        /* each of these three is counted in the store */
    bool disposable;
    bool evicted;
    char key[];
};

/* --- cas.c --- */

/* The request is answered on its lane; slices are copied. The job is gone. */
void cas_complete(struct cas_job *job);
void cas_reject(struct cas_job *job, enum err err, struct str reason);

/* --- request_queue.c --- */

struct cas_entry *entry_new(struct cas_store *store, const struct election_id *id, const char *key);
void entry_free(struct cas_entry *entry); /* nothing waits, and nothing is under way */

/* A request has come. */
void entry_enqueue(struct cas_entry *entry, struct cas_job *job);

/* Something has changed; goes on with what there is to do. The entry may be gone afterwards. */
void entry_process(struct cas_entry *entry);

/* Abandons the call and the plan, which were made before writes were lost. */
void entry_begin_epoch(struct cas_entry *entry);

/* Answers all that waits and ends what is under way. */
void entry_close(struct cas_entry *entry);

/* --- cache.c --- */

/* Fails every request and forgets all elections. */
void cas_cache_close(struct cas_store *store);
/* The election's entry, made if there is none; the cache's. */
struct cas_entry *cas_cache_entry(struct cas_store *store, struct str kind, struct str election);
/* Frees an entry of which nothing is left to know; nothing waits there. */
void cas_cache_forget(struct cas_entry *entry);
/* Answers an OP_LIST or OP_LIST_CHECKPOINTS; the job is gone. */
void cas_cache_list(struct cas_store *store, struct cas_job *job);
void cas_cache_count_lease(struct cas_entry *entry, bool has_leader); /* counts it */

/* --- candidates.c --- */

/* Records the candidate of a campaign that was lost or held off. */
void cas_candidate_lost(struct cas_entry *entry, const struct election_request *campaign);
/* Completes an OP_INFO that rules_decide() has answered. */
void cas_info_complete(struct cas_entry *entry, struct election_request *request);

/* --- retention.c --- */

/* When the entry's record is to be deleted; MONO_NEVER: it is kept. */
struct mono retention_due(const struct cas_entry *entry);
/* Accounts for a change of the entry, and evicts the oldest vacant records above the limit. */
void retention_update(struct cas_entry *entry);
void retention_forget(struct cas_entry *entry);
bool retention_is_full(const struct cas_store *store);
