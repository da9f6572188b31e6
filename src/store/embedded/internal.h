/*
 * The state of the embedded store, shared by its source files. Read DESIGN.md first.
 *
 *   embedded.c       the driver hooks
 *   worker.c         one worker's lease table, write batches and waiting requests
 *   forward.c        passing requests and results between workers
 *   list.c           merging the lists of all workers
 *   writer.c         the thread that writes the database
 *   syncer.c         the thread that syncs it in the background
 *   startup.c        locking, verifying and rebuilding the database, with reader.c
 *   database.c       access to LMDB, in the format of record.c
 *   last_token.c     the last fencing token, kept in the lock file
 *   journal.c        options, metadata and checkpoints, kept in a separate file
 *   standby_state.c  the standby state and the store ID
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "base/map.h"
#include "net/loop.h"
#include "store/driver.h"
#include "store/embedded/embedded.h"
#include "store/embedded/handed_terms.h"
#include "store/embedded/kind_counts.h"
#include "store/embedded/options.h"
#include "store/embedded/startup.h"
#include "store/embedded/table/lease_table.h"
#include "store/embedded/writer.h"

/* Limits on the vacant elections whose history is kept. They are divided evenly among the workers. */
#define EMBEDDED_VACANT_KEPT  10000
#define EMBEDDED_VACANT_BYTES ((size_t)32 * 1024 * 1024)

/*
 * The maximum number of leases that a worker expires in one loop iteration. Each takes about 2 us, so a burst
 * of expiries delays requests by about 1 ms.
 */
#define EMBEDDED_EXPIRIES_PER_ITERATION 500

/*
 * The number of unwritten changes at which a worker pauses the removal of expired leases. Without the pause,
 * a grant during a burst of expiries would wait until all their deletions were written. Requests treat those
 * leases as expired even before they are removed.
 */
#define EMBEDDED_BACKLOG_CHANGES 1000

/*
 * The maximum size of a worker's unwritten changes, which is about 100,000 grants. Above it, requests that
 * need a write are rejected. This bounds memory use if the disk hangs.
 */
#define EMBEDDED_BACKLOG_BYTES ((size_t)16 * 1024 * 1024)

#define EMBEDDED_RETRY_MS 1000

struct forward_batch;

/* The requests and results that a worker has collected for one other worker. Only the sender accesses it. */
struct forward_outbox {
    QUEUE(struct election_request) requests;
    QUEUE(struct election_request) results;
    struct buf strings;         /* copies of the strings in the results */
    struct forward_batch *pool; /* all batches allocated for this destination, whether free or in transit */
};

struct embedded_worker {
    struct embedded *store;
    unsigned index;
    struct loop *loop;
    struct lease_table *table;
    struct mono now; /* the latest time passed to the lease table, whose time must never go backward */
    uint64_t last_token;
    struct handed_terms handed;
    bool is_on_behalf; /* `on_behalf` of the request that is being decided */

    struct kind_counts counts;
    struct forward_outbox *outboxes; /* one for each worker, or NULL if there is only one worker */
    bool has_outgoing;

    /*
     * Changes to be written, if the store has a file. One batch (`filling`) collects new changes while the
     * writer thread commits the other (`in_flight`). With at most one batch in flight, changes reach the disk
     * in order even if a write fails (S2).
     */
    struct write_batch batches[2];
    struct write_batch *filling;
    struct write_batch *in_flight; /* NULL if the writer has no batch from this worker */
    uint64_t durable_sequence;     /* the sequence number of the last batch that was committed */
    bool down;                     /* the last batch failed, and `reason` has the cause */
    char reason[sizeof((struct error *)0)->text];
    struct error journal_error; /* that of the last committed batch */

    struct loop_task flush;
    struct loop_timer expiry;
    struct mono expiry_at;
    struct loop_timer deadline; /* fires at the earliest deadline of the requests that wait for a write */
    struct mono deadline_at;
    struct loop_timer retry;
};

struct embedded {
    struct store store;
    struct store_options options;
    struct embedded_options settings;
    uint64_t seed; /* the seed of the hash that assigns elections to workers */
    struct startup startup;
    struct writer *writer; /* NULL if the store has no file */
    struct mono quarantine_until;
    struct loop_timer quarantine;
    bool closing;
    struct checkpoint_budget checkpoint_budget;

    char id[STORE_ID_BYTES];
    /* The standby state of a store that has no file. Only worker 0 accesses it. */
    char standby_state[STORE_STANDBY_STATE_BYTES];

    uv_mutex_t status_lock; /* guards workers_down and reason */
    unsigned workers_down;
    char reason[sizeof((struct store_status *)0)->reason];

    struct loop_message status_message; /* asks worker 0 to call on_status */
    atomic_bool status_posted;
    unsigned n_workers;
    struct embedded_worker workers[];
};

/* --- standby_state.c --- */

void embedded_standby_state(struct store *store, struct standby_state_request *standby_state);
/*
 * Reads the store ID from its file, or generates and saves a new one. If saving fails, the next start
 * generates another ID.
 */
void embedded_load_id(struct embedded *self);

/* --- embedded.c --- */

/*
 * Calls the request's `done` callback. Call this function on the worker that submitted the request. The
 * result is replaced with EA_UNAVAILABLE in two cases: the request's deadline has passed, or the result
 * confirms a lease that has already expired.
 */
void embedded_complete(struct embedded *store, struct election_request *request);

/* Returns true if the result tells the candidate that it holds the lease. */
bool embedded_confirms_lease(const struct election_request *request);

void embedded_reject(struct election_request *request, struct str reason);

/*
 * Reports a change in the worker's ability to write. Pass the error as `reason` when writes start to fail.
 * Pass NULL when they work again. Call this function on the worker's thread.
 */
void embedded_report_write_state(struct embedded_worker *worker, const char *reason);

/* --- worker.c --- */

enum err embedded_worker_init(struct embedded_worker *worker, struct embedded *store, unsigned index,
                              struct error *error);
void embedded_worker_restore(struct embedded_worker *worker, struct mono now,
                             const struct stored_lease *record);
/* Applies one journal entry at startup. Call it after all leases are restored. */
void embedded_worker_replay_journal(struct embedded_worker *worker, struct mono now, struct wall wall,
                                    const struct journal_entry *entry);
void embedded_worker_start(struct embedded_worker *worker);

/*
 * Executes a request on the worker that owns its election. The request completes immediately, or when the
 * writes that it depends on are durable.
 */
void embedded_worker_decide(struct embedded_worker *worker, struct election_request *request);

void embedded_worker_queue_flush(struct embedded_worker *worker);

/* Returns true if the worker has no message, task or write batch in progress. */
bool embedded_worker_is_idle(const struct embedded_worker *worker);

/* Rejects the requests that still wait for a write at shutdown. */
void embedded_worker_fail_waiting(struct embedded_worker *worker);

/* Writes the remaining changes after the writer thread has stopped. Returns false if that fails. */
bool embedded_worker_write_remaining(struct embedded_worker *worker);
void embedded_worker_fini(struct embedded_worker *worker);

/* --- forward.c --- */

void forward_init(struct embedded_worker *worker);
void forward_request(struct embedded_worker *from, struct embedded_worker *to,
                     struct election_request *request);
/* Returns the result of a forwarded request to the worker that submitted it. */
void forward_result(struct embedded_worker *from, struct election_request *request);
void forward_flush(struct embedded_worker *worker);
bool forward_is_idle(const struct embedded_worker *worker);
void forward_fini(struct embedded_worker *worker);

/* --- list.c --- */

void list_submit(struct embedded_worker *worker, struct election_request *request);
