/*
 * The path of a request through the Redis store. request.c lists the steps in order. The caller owns the request,
 * and the store only writes its result. Call these functions on the worker's thread.
 */
#pragma once

#include "store/redis/worker/state.h"

/* Set up and release a worker's request state. All requests must be complete before redis_requests_fini(). */
void redis_requests_init(struct redis_worker *worker);
void redis_requests_fini(struct redis_worker *worker);

/* Calls request->done exactly once, possibly before returning. */
void redis_request_submit(struct redis_worker *worker, struct election_request *request);

/* Restarts the requests that wait for the first pub/sub subscription. They fail if the store is closing. */
void redis_requests_restart_deferred(struct redis_worker *worker);
