/*
 * Applies a list's filter (core/checkpoint_page.h) before its rows are read. Reading a row takes two rounds of
 * commands, for its lease and its checkpoint. Here, one MGET per group shows which values the caller does not use.
 * All memory is in the request's arena. Call it on the thread of the request's worker.
 */
#pragma once

#include "store/redis/worker/group.h"

/* `is_unused` has one element per row. */
typedef void unused_rows_fn(void *user, const bool *is_unused);

/*
 * Checks the rows in names->list, and calls `done` once, possibly before it returns. After a failure, the affected
 * rows count as used, so that their own reads follow a redirect or report the error.
 */
void unused_rows_find(struct redis_worker *worker, const struct election_request *names, unused_rows_fn *done,
                      void *user);
