/*
 * Decides whether a call is urgent, and rejects it if the agent is overloaded (ARCHITECTURE.md, "Overload").
 * Call these functions on the call's worker thread.
 */
#pragma once

#include "api/call/call.h"

/*
 * Sets call->is_urgent for a decoded call. Returns false if it has rejected the call. Otherwise call
 * shed_release() when the call ends.
 */
bool shed_admit(struct api_call *call, bool is_long_lived);
void shed_release(struct api_call *call);

/*
 * Returns whether an urgent call may wait for the store to recover. It may not if leaders on another shard of the
 * store could need its connection, or its place among the urgent calls.
 */
bool shed_allows_wait(const struct api_call *call);

/*
 * Returns whether a handover may continue without its connection. It then neither goes ahead of other calls, nor counts
 * against the limit that renewals need.
 */
bool shed_admit_background(struct api_call *call);
