/*
 * The writer thread, and the batches of changes that workers send to it. The writer commits all pending
 * batches in one transaction, and returns each to its worker in a loop message. Workers therefore never wait
 * for the disk.
 *
 * A batch belongs to its worker. From writer_post() until the message is delivered, the worker must not touch
 * its changes.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "base/queue.h"
#include "net/loop.h"
#include "store/embedded/startup.h"
#include "store/embedded/table/lease_table.h"

struct embedded_worker;
struct writer;

struct write_batch {
    struct loop_message message;    /* returns the batch to its worker */
    struct write_batch *next;       /* the next batch in the writer's queue */
    struct embedded_worker *worker; /* the owner, which the writer never accesses */
    struct loop *loop;              /* the owner's event loop */
    uint64_t sequence;              /* increases by one with each batch of a worker */
    struct buf changes;
    size_t n_changes;
    uint64_t max_token;  /* the greatest token among the changes */
    int32_t max_term_ms; /* the longest term among the changes, except those that `handed_ms` covers */
    int32_t handed_ms;   /* the longest of the owner's handed terms after these changes (handed_terms.h) */
    unsigned worker_index;
    /* Requests that wait for this batch. Only the worker accesses this list. */
    QUEUE(struct election_request) waiting;
    struct error outcome;       /* the result of the commit, set by the writer */
    struct error journal_error; /* set if the commit succeeded, but journal entries remain unwritten */
};

/* Initializes an empty batch. `deliver` is called on `loop` when the writer returns it. */
void batch_init(struct write_batch *batch, struct loop *loop,
                void (*deliver)(struct loop *loop, struct loop_message *message));
void batch_fini(struct write_batch *batch);

/* Discards the changes. The caller must have removed the waiting requests. */
void batch_clear(struct write_batch *batch);

/*
 * Adds a lease to the batch. `is_grant` is true for a new lease, and false if only its term grew. `is_handed` is
 * true if `handed_ms` will cover the term.
 */
void batch_put_lease(struct write_batch *batch, const struct stored_lease *record, bool is_grant,
                     bool is_handed);
void batch_delete_lease(struct write_batch *batch, struct str kind, struct str election);

void batch_add_journal_entry(struct write_batch *batch, const struct journal_entry *entry);

/* Moves the changes of `earlier` to the front of `batch`, and leaves `earlier` empty. */
void batch_prepend(struct write_batch *batch, struct write_batch *earlier);

/* Visits the leases that were granted in this batch. */
void batch_for_each_grant(const struct write_batch *batch,
                          void (*visit)(void *arg, const struct stored_lease *record), void *arg);

/* Starts the writer thread, which takes ownership of startup->db. `startup` must outlive the writer. */
enum err writer_start(struct writer **out, struct startup *startup, unsigned n_workers, struct error *error);

/* Queues a batch for the next transaction. Any thread can call this. */
void writer_post(struct writer *writer, struct write_batch *batch);

/*
 * Records in the database header that the wait after a host crash (the quarantine) is over, so that a restart
 * does not repeat it. Any thread can call this.
 */
void writer_end_quarantine(struct writer *writer);

/*
 * Writes the batches that were posted, and joins the thread. Their results are still delivered as loop
 * messages.
 */
void writer_stop(struct writer *writer);

/* Writes a batch synchronously. Allowed only after writer_stop(). */
enum err writer_write(struct writer *writer, struct write_batch *batch, struct error *error);

/*
 * Frees a stopped writer. Pass true for `complete` if all changes have been written. The function then marks
 * the file as cleanly closed.
 */
void writer_free(struct writer *writer, bool complete);
