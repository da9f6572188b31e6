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
 * Reports that store events for an election were lost. The election's observers then get a new snapshot. An
 * empty kind means all elections. This function must run on worker 0.
 */
void observe_lagged(struct observe *observe, struct str kind, struct str election);
/* Ends this worker's streams during a shutdown, so that their clients move to another agent. */
void observe_drain(struct observe *observe, struct api_worker *worker);
/* Call on worker 0 when the store's status may have changed. Streams end if the store stays unavailable. */
void observe_store_changed(struct observe *observe);
/* Call when the worker has new authorization rules. */
void observe_reauthorize(struct observe *observe, const struct api_worker *worker);
struct observe *observe_new(struct api *api);
/*
 * Returns true if `worker` still has a pending message or task from this module. Run the worker's loop until
 * the result is false before calling observe_free().
 */
bool observe_is_busy(struct observe *observe, const struct api_worker *worker);
/* The loops must have stopped, the store must be closed, and all requests must have ended. */
void observe_free(struct observe *observe);
