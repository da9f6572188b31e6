/*
 * The one thread that writes. Lanes hand it batches; it writes all that wait in one transaction, and hands
 * each back to its lane by a loop message, with the outcome. So no loop ever waits for a disk.
 *
 * A batch belongs to its lane, but between writer_post() and its delivery: then it is the writer's.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "net/loop.h"
#include "store/embedded/startup.h"
#include "store/embedded/table/lease_table.h"

struct embedded_worker;
struct writer;

struct write_batch {
    struct loop_message message;    /* its delivery; set `deliver` once */
    struct write_batch *next;       /* the writer's */
    struct embedded_worker *worker; /* whose it is; the writer does not look at it */
    struct loop *loop;              /* where it goes back to */
    uint64_t sequence;              /* the lane's batches are numbered */
    struct buf changes;
    size_t n_changes;
    uint64_t max_token; /* of its records */
    int32_t max_term_ms;
    struct election_request *waiting; /* the lane's: answers that depend on it */
    struct election_request **waiting_end;
    struct error outcome; /* set by the writer */
};

/* Empty. `deliver` is called on `loop` when the writer hands it back. */
void batch_init(struct write_batch *batch, struct loop *loop,
                void (*deliver)(struct loop *loop, struct loop_message *message));
void batch_fini(struct write_batch *batch);

/* Forgets the changes; the waiting ones must have been taken off. */
void batch_clear(struct write_batch *batch);

/* `is_grant`: the tenure is new, not only its term longer. */
void batch_put_lease(struct write_batch *batch, const struct stored_lease *record, bool is_grant);
void batch_delete_lease(struct write_batch *batch, struct str kind, struct str election);

/* What goes to the file of memories. */
void batch_add_journal_entry(struct write_batch *batch, const struct journal_entry *entry);

/* Its requests have failed, so a retry may succeed without writing its checkpoints. */
void batch_make_checkpoints_optional(struct write_batch *batch);

/* Puts the changes of `earlier` before those of `batch`, and clears it. */
void batch_prepend(struct write_batch *batch, struct write_batch *earlier);

/* Visits the tenures that begin in this batch. */
void batch_for_each_grant(const struct write_batch *batch,
                          void (*visit)(void *arg, const struct stored_lease *record), void *arg);

/* Takes over the database and the header. `startup` keeps the lock and has to live longer. */
enum err writer_start(struct writer **out, struct startup *startup, struct error *error) EA_MUST_CHECK;

/* Any thread. */
void writer_post(struct writer *writer, struct write_batch *batch);

/* The quarantine is over: a restart needs none any more. Any thread. */
void writer_end_quarantine(struct writer *writer);

/* Writes what was posted and ends the thread. Batches still out are the caller's again, with their outcomes.
 */
void writer_stop(struct writer *writer);

/* After writer_stop(), on the caller's thread. */
enum err writer_write(struct writer *writer, struct write_batch *batch, struct error *error) EA_MUST_CHECK;

/* After writer_stop(). `complete`: everything decided is in the file, which is marked as closed in order. */
void writer_free(struct writer *writer, bool complete);
