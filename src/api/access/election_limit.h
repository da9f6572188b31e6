/*
 * Enforces limits.elections, so that a client cannot fill the memory or the store with new names. At the
 * limit, a request is admitted only if a store lookup shows that its election already exists. The counters
 * belong to struct api.
 */
#pragma once

#include "api/call/call.h"

/*
 * Checks an authorized call against the limit. Returns true if the caller should now run the call's handler.
 * Returns false if a store lookup was started. When the lookup completes, this module runs the handler or
 * rejects the call. This function must run on the call's worker thread.
 */
bool election_limit_admit(struct api_call *call);

/*
 * Counts one new election against the limit. Returns false if the limit is already reached. The Assign
 * handler calls this directly, because its request does not name the election that it creates. Thread-safe.
 */
bool election_limit_take(struct api *api, struct mono now);
