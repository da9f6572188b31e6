/*
 * A waiting candidate repeats its call, so the operation that ends one call is directly followed by the one that
 * begins the next. This cache lets the second reuse the result of the first (`accepts_cached`).
 *
 * The lease can end between the two calls, when no waiter is there to be woken. Worker 0 therefore counts each
 * notice and event before it reports it, and an entry is valid only while that count is unchanged.
 */
#pragma once

#include "store/redis/worker/state.h"

/* Call on worker 0, before the change is reported. An empty `election` stands for all. */
void last_reads_note_change(struct redis_store *store, struct str kind, struct str election);

/* Returns the count to pass to last_reads_put(). Call it before the read is sent. */
uint32_t last_reads_changes(const struct redis_store *store, const struct election_request *request);

/* Caches a result that has another candidate's lease. */
void last_reads_put(struct redis_worker *worker, const struct election_request *request, uint32_t changes);

/*
 * Returns true if it has set the request's result, which has no metadata. The leader's name is valid until the
 * next last_reads_put().
 */
bool last_reads_get(const struct redis_worker *worker, struct election_request *request);

void last_reads_fini(struct redis_worker *worker);
