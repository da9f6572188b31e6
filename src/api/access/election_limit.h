/*
 * Enforces limits.elections, so that a client cannot fill the memory or the store with new names. At the
 * limit, a request is admitted only if a store lookup shows that its election already exists.
 */
#pragma once

#include "api/call/call.h"

/* Of a call that was read, and may: whether its method's handler may run now. False: the call was answered, or its handler runs
 * as soon as the store has told. */
bool election_limit_admit(struct api_call *call);

/* Counts one new election, for a handler that creates it itself. Returns false at the limit. Any thread. */
bool election_limit_take(struct api *api, struct mono now);
