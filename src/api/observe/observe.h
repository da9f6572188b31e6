/* The Observe method: streams a snapshot of the leaders, then every change. */
#pragma once

#include "api/call/call.h"

void observe_elections(struct api_call *call);
/* A leader has changed. Any thread. */
void observe_event(struct observe *observe, const struct election_event *event);
/* See api_lagged(). */
void observe_lagged(struct observe *observe, struct str kind, struct str election);
/* The agent drains: the lane's observers go elsewhere. */
void observe_drain(struct observe *observe, struct api_worker *worker);
/* The store's status may have changed. Streams end if it stays unavailable. On lane 0. */
void observe_store_changed(struct observe *observe);
/* The lane has new authorization rules. */
void observe_reauthorize(struct observe *observe, const struct api_worker *worker);
/* One a process. Free: when the loops have stopped, the store is closed, and no exchange is left. */
struct observe *observe_new(struct api *api);
/* Whether the lane's loop still has to do something for it. */
bool observe_is_busy(struct observe *observe, const struct api_worker *worker);
void observe_free(struct observe *observe);
