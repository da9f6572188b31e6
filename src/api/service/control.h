/*
 * The Control service, which switches the agent between active and standby. This state is kept in the store
 * under the agent's name. It therefore survives restarts, and is shared by all agents with that name. If the
 * store holds no state, the default_state setting applies. The agent elects no leaders until it has read the
 * state.
 *
 * The API owns one struct control, which only worker 0 accesses. Other workers post messages to worker 0.
 */
#pragma once

#include "api/call/readiness.h"

#define CONTROL_STANDBY_MESSAGE                                             \
    "agent in standby: no lease is granted or renewed while it stands by; " \
    "if no other site is active, run electctl control set-status active"

struct api_call;

/*
 * Starts reading the agent's standby state from the store. Call it after the API's workers are initialized
 * and before their loops run.
 */
struct control *control_new(struct api *api);
void control_free(struct control *control);

/*
 * If the agent is not active, rejects the call and returns true. Handlers call this function before they
 * change a lease.
 */
bool control_reject_if_inactive(struct api_call *call);
