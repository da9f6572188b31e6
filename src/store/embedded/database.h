/*
 * A thin wrapper around the LMDB file that holds the leases. LMDB trusts the pages that it maps, so this
 * module only opens files that it has created itself. reader.h reads existing ones.
 *
 * database_new() allocates the handle and database_free() releases it. Only one thread may use it at a time.
 */
#pragma once

#include <stddef.h>

#include "base/error.h"
#include "base/str.h"

struct database;
struct database_txn;

/*
 * Creates an empty database at `path`, replacing any existing file. `bytes` is the expected size, but the
 * file can grow beyond it. With `sync`, every commit is on disk before it returns. Without it, a commit
 * survives a crash of the process but not of the host. Fails with EA_FULL if the disk may be full, and
 * otherwise with EA_IO.
 */
enum err database_new(struct database **out, const char *path, size_t bytes, bool sync, struct error *error);

/* Closes the database without syncing it. */
void database_free(struct database *db);

/* Records the file's new path after the caller has renamed it. */
void database_renamed(struct database *db, const char *path);

/*
 * Runs one atomic transaction, whose changes are made by `fill`. If the map has to grow, the transaction is
 * aborted and `fill` is called again. Fails with EA_IO or EA_FULL. After a failure, the next write reopens
 * the LMDB environment.
 */
enum err database_write(struct database *db, enum err (*fill)(struct database_txn *txn, void *arg), void *arg,
                        struct error *error);

/*
 * Store or delete a key. Only a `fill` callback of database_write() may call these functions, and it must
 * return their errors. Deleting a missing key succeeds.
 */
enum err database_put(struct database_txn *txn, struct str key, struct str value);
enum err database_delete(struct database_txn *txn, struct str key);

/* Flushes all commits to disk, regardless of the `sync` mode. */
enum err database_sync(struct database *db, struct error *error);

void database_set_sync(struct database *db, bool sync);

/* Visits every record in key order. Stops at the first error from `visit` and returns it. */
enum err database_for_each(struct database *db,
                           enum err (*visit)(void *arg, struct str key, struct str value,
                                             struct error *error),
                           void *arg, struct error *error);
