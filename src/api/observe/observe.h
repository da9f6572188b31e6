/*
 * The Observe method: streams a snapshot of the leaders, and then every change. The API owns one struct
 * observe. A function that takes a call or a worker runs on that worker's thread.
 */
#pragma once

#include "api/call/call.h"

void observe_elections(struct api_call *call);
/* Reports a leader change. Thread-safe. */
void observe_event(struct observe *observe, const struct election_event *event);
/*
 * Reports that events of this election were lost, so that its observers get a new snapshot. An empty kind
 * means all elections. Call it on worker 0.
 */
void observe_lagged(struct observe *observe, struct str kind, struct str election);
/* Ends this worker's streams during a shutdown, so that their clients move to another agent. */
void observe_drain(struct observe *observe, struct api_worker *worker);
/* Call on worker 0 when the store's status may have changed. Streams end if the store stays unavailable. */
void observe_store_changed(struct observe *observe);
/* Call when the worker has new authorization rules. */
void observe_reauthorize(struct observe *observe, const struct api_worker *worker);
/* Free the result only after the loops have stopped, the store is closed and all requests have ended. */
struct observe *observe_new(struct api *api);
/* Returns whether that worker's loop must run again before observe_free(). */
bool observe_is_busy(struct observe *observe, const struct api_worker *worker);
void observe_free(struct observe *observe);
