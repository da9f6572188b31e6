/*
 * The Control service: switches the agent between active and standby. The state is kept in the store, so it
 * applies to all agents of the same name and survives restarts. If none is stored, default_state applies. The
 * agent elects no leaders until it has read the state.
 *
 * The API owns one struct control, which worker 0 uses. Calls on other workers reach it by message.
 */
#pragma once

#include "api/call/readiness.h"

/* Do not reword: older versions of electctl match "stands by". */
#define CONTROL_STANDBY_MESSAGE \
    "agent in standby: it stands by and does not change leases; use an active agent"

struct api_call;

/*
 * Starts reading the agent's standby state from the store. Call it after the API's workers are initialized
 * and before their loops run.
 */
struct control *control_new(struct api *api);
void control_free(struct control *control);

/*
 * For methods that change a lease. If the agent is not active, completes the call with a rejection and
 * returns true.
 */
bool control_reject_if_inactive(struct api_call *call);
