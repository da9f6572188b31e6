/*
 * A thread that syncs the database file and the journal in the background. With embedded.sync=process, the writer requests a
 * sync periodically and continues to write in the meantime.
 *
 * The syncer has its own file descriptor, because LMDB's is closed after a failed write. The writer owns the
 * syncer, and only one thread may call these functions at a time.
 */
#pragma once

#include <stdint.h>

#include "base/error.h"

struct syncer;

/* Opens the database file at `path` and starts the thread. `journal_path` is borrowed. Fails with EA_IO. */
enum err syncer_start(struct syncer **out, const char *path, const char *journal_path, struct error *error);

/*
 * Requests a sync of everything written so far to the database, and with `with_journal` also to the journal.
 * Returns a sequence number (a ticket). The sync is complete when syncer_completed() returns that number or a
 * higher one.
 */
uint64_t syncer_request(struct syncer *syncer, bool with_journal);
uint64_t syncer_completed(struct syncer *syncer);

/* Stops the thread and frees the syncer, dropping any pending request. Accepts NULL. */
void syncer_stop(struct syncer *syncer);
