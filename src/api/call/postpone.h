/*
 * Rejects a waiting call because the agent is shutting down. A launcher and its application get the same signal, and
 * the launcher can exit first. A private agent therefore postpones the rejection at the start of its closing phase
 * (closing.h). An application that is closing cancels the call meanwhile, and has no failure to log.
 *
 * Call on the call's worker thread. The state is allocated in the call's arena.
 */
#pragma once

#include "api/call/call.h"

/* Completes the call with EA_LEAVING, now or later. `message` must last as long as the call. */
void call_fail_leaving(struct api_call *call, struct str message);
