/*
 * Inside the embedded store: what its files share. The page to read first is DESIGN.md.
 *
 *   embedded.c  the store's operations: open, submit, status, count, close
 *   worker.c      an owner: its book, its batch, the answers that wait
 *   forward.c       requests and answers on their way between lanes
 *   list.c      OP_LIST over all lanes
 *   writer.c    the thread that writes; syncer.c: the one that waits for the disk
 *   startup.c, reader.c, database.c, record.c: the file; last_token.c: the last token, in the lock file; journal.c: options,
 *               in a file beside it
 *   kind_counts.c     elections led, per kind
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/map.h"
#include "net/loop.h"
#include "store/driver.h"
#include "store/embedded/embedded.h"
#include "store/embedded/kind_counts.h"
#include "store/embedded/options.h"
#include "store/embedded/startup.h"
#include "store/embedded/table/lease_table.h"
#include "store/embedded/writer.h"

/* Vacant elections a store remembers (their history), over all lanes. */
#define EMBEDDED_VACANT_KEPT  10000
#define EMBEDDED_VACANT_BYTES ((size_t)32 * 1024 * 1024)

/* Leases ended in one turn: some 2 us each, so that a turn stays short. */
#define EMBEDDED_EXPIRIES_PER_ITERATION 500

/* Changes that wait for the writer; beyond that no more leases are ended (a decision sees that they are over
 * all the same), or a grant in the middle of a crowd of expiries would wait for the deletion of all of them.
 */
#define EMBEDDED_BACKLOG_CHANGES 1000

/* A disk that hangs does not make memory grow: with so much waiting in a lane behind a batch that is being
 * written, nothing more is taken that would have to be written. Some 100,000 grants. */
#define EMBEDDED_BACKLOG_BYTES ((size_t)16 * 1024 * 1024)

#define EMBEDDED_RETRY_MS 1000

/* A list of requests by their `next`, in order. */
struct embedded_queue {
    struct election_request *first;
    struct election_request **end;
};

struct forward_batch;

/* What goes from one lane to another; the sending lane's. */
struct forward_outbox {
    struct embedded_queue requests;
    struct embedded_queue results;
    struct buf strings;         /* of the answers: what their slices will point into */
    struct forward_batch *pool; /* all made for this box */
};

struct embedded_worker {
    struct embedded *store;
    unsigned index;
    struct loop *loop;
    struct lease_table *table;
    struct mono now; /* of the last decision: a book's time never goes back */
    uint64_t last_token;

    struct kind_counts counts;
    struct forward_outbox *outboxes; /* one per lane; NULL for a single lane */
    bool has_outgoing;

    /* Durability; unused when the store keeps nothing. One batch is with the writer at a time, so that
     * changes become durable in the order of their decisions (S2), whatever fails. */
    struct write_batch batches[2];
    struct write_batch *filling;
    struct write_batch *in_flight; /* NULL: none */
    uint64_t durable_sequence;     /* the last sequence that is in the file */
    bool down;                     /* the last batch failed */
    char reason[sizeof((struct error *)0)->text];

    struct loop_task flush;
    struct loop_timer expiry;
    struct mono expiry_at;
    struct loop_timer deadline; /* of the first waiting answer to be late */
    struct mono deadline_at;
    struct loop_timer retry;
};

struct embedded {
    struct store store;
    struct store_options options;
    struct embedded_options settings;
    uint64_t seed; /* which lane owns an election */
    struct startup startup;
    struct writer *writer; /* NULL: keeps nothing */
    struct mono quarantine_until;
    struct loop_timer quarantine;
    bool closing;

    char id[STORE_ID_BYTES];
    char standby_state[STORE_STANDBY_STATE_BYTES]; /* lane 0's; of a store that keeps nothing */

    uv_mutex_t status_lock; /* guards what follows */
    unsigned workers_down;
    char reason[sizeof((struct store_status *)0)->reason];

    struct loop_message status_message; /* to lane 0 */
    atomic_bool status_posted;
    unsigned n_workers;
    struct embedded_worker workers[];
};

/* --- lists of requests --- */

static inline void requests_init(struct embedded_queue *list)
{
    list->first = NULL;
    list->end = &list->first;
}

static inline void requests_push(struct embedded_queue *list, struct election_request *request)
{
    request->next = NULL;
    *list->end = request;
    list->end = &request->next;
}

/* --- standby_state.c --- */

void embedded_standby_state(struct store *store, struct standby_state_request *standby_state);
/* Reads or creates the store ID. If it cannot be stored, it changes at the next start. */
void embedded_load_id(struct embedded *self);

/* --- embedded.c --- */

/* Answers a request on its own lane, in which nothing of it is left: checks that it is not too late for what
 * it says. */
void embedded_complete(struct embedded *store, struct election_request *request);

/* The answer promises that the candidate leads. */
bool embedded_confirms_lease(const struct election_request *request);

void embedded_reject(struct election_request *request, struct str reason);

/* A lane went down (why) or came up again (NULL). On that lane. */
void embedded_report_write_state(struct embedded_worker *worker, const char *reason);

/* --- worker.c --- */

enum err embedded_worker_init(struct embedded_worker *worker, struct embedded *store, unsigned index,
                              struct error *error) EA_MUST_CHECK;
void embedded_worker_restore(struct embedded_worker *worker, struct mono now,
                             const struct stored_lease *record);
/* After all tenures. */
void embedded_worker_replay_journal(struct embedded_worker *worker, struct mono now, struct wall wall,
                                    const struct journal_entry *entry);
void embedded_worker_start(struct embedded_worker *worker);

/* On the owner's thread: decides, and answers now or when it is durable. */
void embedded_worker_decide(struct embedded_worker *worker, struct election_request *request);

void embedded_worker_queue_flush(struct embedded_worker *worker);

/* Nothing of it is under way: no message, no task, no batch. */
bool embedded_worker_is_idle(const struct embedded_worker *worker);

/* At the end: answers what still waits. */
void embedded_worker_fail_waiting(struct embedded_worker *worker);

/* After the writer has stopped: writes what is left. False if it can't. */
bool embedded_worker_write_remaining(struct embedded_worker *worker);
void embedded_worker_fini(struct embedded_worker *worker);

/* --- forward.c --- */

void forward_init(struct embedded_worker *worker);
void forward_request(struct embedded_worker *from, struct embedded_worker *to,
                     struct election_request *request);
/* `request` was asked on another lane: sends its answer there. */
void forward_result(struct embedded_worker *from, struct election_request *request);
void forward_flush(struct embedded_worker *worker);
bool forward_is_idle(const struct embedded_worker *worker);
void forward_fini(struct embedded_worker *worker);

/* --- list.c --- */

void list_submit(struct embedded_worker *worker, struct election_request *request);
