/*
 * Whether the agent is ready for requests, and whether it is active or in standby. The state is kept in
 * struct api. Thread-safe.
 */
#pragma once

#include "api/call/worker.h"

enum readiness_state { READINESS_UNKNOWN, READINESS_ACTIVE, READINESS_STANDBY };

enum readiness_state readiness_state(const struct api *api);

/*
 * Returns EA_OK if the agent is ready. Otherwise returns EA_LEAVING or EA_UNAVAILABLE, with the cause in
 * `reason`.
 */
enum err readiness_check(const struct api *api, char reason[API_REASON_BYTES]);
/* The same, without regard to a shutdown. */
enum err readiness_check_store(const struct api *api, char reason[API_REASON_BYTES]);

/* Notifies every worker that readiness may have changed. */
void readiness_changed(struct api *api);
