/* What the files of the record engine share. See DESIGN.md. */
#pragma once

#include "store/record/backend.h"
#include "store/record/rules.h"

#define DEADLINE_TEXT "the request timed out before it was sent to the store"

/* A request on its way. */
struct job {
    struct loop_message message;
    struct cas_store *store;
    struct election_request *request;
    struct entry *entry;
    struct job *next;
    struct job **link; /* that points here; NULL: in no queue */
    struct loop_timer deadline;
    bool noted;    /* its PLAN_NOTE was tried */
    uint64_t came; /* its place in the order of arrivals and questions */
};

struct kind {
    struct kind *next;
    struct str name;
    uint64_t led;
};

enum entry_call { CALL_NONE, CALL_LOOK, CALL_WRITE, CALL_REMOVE };

struct entry {
    struct map_node node;
    struct cas_store *store;
    struct view view;
    struct kind *kind; /* NULL: it has never been led */
    bool counted;      /* in kind->led */
    bool working;      /* in entry_work(): what is called from there may call it */
    bool doubt;        /* a list did not name it, and may be older than it */
    bool due;          /* the tenure's time is over, and nobody has been told */
    bool undo;         /* a grant whose outcome was not known in time is there: it is taken back */
    bool unsure;       /* whether `plan` was carried out is not known */
    struct job *first;
    struct job **end;

    enum entry_call call;
    struct cas_call io;
    const char *operation; /* of the call, for metrics */
    uint64_t sent;         /* the place of the call in the order */
    struct mono sent_at;
    uint64_t fresh; /* of the last one that was answered */
    struct mono fresh_at;
    struct plan plan;
    struct job *writer; /* whose plan it is; NULL: nobody waits */

    struct loop_timer timer; /* the end of the tenure, or of a pause */
    struct mono resume;      /* what no request waits for is not tried before, */
    struct mono backoff;     /* and nothing at all before this */
    unsigned conflicts;      /* in a row */
    uint64_t generation;     /* of the list that named it last */

    struct list by_age; /* in store->disposable */
    bool stored;        /* each of these three is counted in the store */
    bool disposable;
    bool evicted;
    char key[];
};

/* --- cas.c --- */

/* The request is answered on its lane; slices are copied. The job is gone. */
void cas_answer(struct job *job);
void cas_refuse(struct job *job, enum err err, struct str reason);

/* --- request_queue.c --- */

struct entry *entry_new(struct cas_store *store, const struct election_id *id, const char *key);
void entry_free(struct entry *entry); /* nothing waits, and nothing is under way */

/* A request has come. */
void entry_take(struct entry *entry, struct job *job);

/* Something has changed; goes on with what there is to do. The entry may be gone afterwards. */
void entry_work(struct entry *entry);

/* Abandons the call and the plan, which were made before writes were lost. */
void entry_begin_epoch(struct entry *entry);

/* Answers all that waits and ends what is under way. */
void entry_close(struct entry *entry);

/* --- cache.c --- */

/* Fails every request and forgets all elections. */
void cas_cache_close(struct cas_store *store);
/* The election's entry, made if there is none; the cache's. */
struct entry *cas_cache_entry(struct cas_store *store, struct str kind, struct str election);
/* Frees an entry of which nothing is left to know; nothing waits there. */
void cas_cache_forget(struct entry *entry);
/* Answers an OP_LIST or OP_LIST_CHECKPOINTS; the job is gone. */
void cas_cache_list(struct cas_store *store, struct job *job);
void cas_cache_led(struct entry *entry, bool led); /* counts it */

/* --- candidates.c --- */

/* Records the candidate of a campaign that was lost or held off. */
void cas_candidate_lost(struct entry *entry, const struct election_request *campaign);
/* Completes an OP_INFO that rules_decide() has answered. */
void cas_info_complete(struct entry *entry, struct election_request *request);

/* --- retention.c --- */

/* When the entry's record is to be deleted; MONO_NEVER: it is kept. */
struct mono retention_due(const struct entry *entry);
/* Accounts for a change of the entry, and evicts the oldest vacant records above the limit. */
void retention_update(struct entry *entry);
void retention_forget(struct entry *entry);
bool retention_is_full(const struct cas_store *store);
