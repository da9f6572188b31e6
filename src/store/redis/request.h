/*
 * The path of a request through the Redis store. request.c lists the steps in order. The caller owns the request,
 * and the store only writes its result. Call these functions on the worker's thread.
 */
#pragma once

#include "store/redis/worker/state.h"

/* All requests must be complete before redis_requests_fini(). */
void redis_requests_init(struct redis_worker *worker);
void redis_requests_fini(struct redis_worker *worker);

/* Calls request->done exactly once, possibly before returning. */
void redis_request_submit(struct redis_worker *worker, struct election_request *request);

/*
 * Restarts the requests in worker->deferred, which were waiting for the store to subscribe to leader changes.
 * If the store is closing, the requests fail.
 */
void redis_requests_restart_deferred(struct redis_worker *worker);
