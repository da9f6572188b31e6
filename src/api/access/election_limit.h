/*
 * Enforces limits.elections, so that a client cannot fill the memory or the store with new names. At the
 * limit, a request is admitted only if a store lookup shows that its election already exists. The counters
 * belong to struct api.
 */
#pragma once

#include "api/call/call.h"

/*
 * Returns true if the handler of this authorized call may run now. Otherwise starts a store lookup, after
 * which this module runs the handler or rejects the call. Call it on the call's worker thread.
 */
bool election_limit_admit(struct api_call *call);

/* Counts one new election, for a handler that creates it itself. Returns false at the limit. Any thread. */
bool election_limit_take(struct api *api, struct mono now);
