/*
 * The Control service: switches the agent between active and standby. The state is kept in the store's
 * memo, so it applies to all agents of the same name and survives restarts. Without a memo, default_state
 * applies. The agent elects nobody until it has read the memo.
 */
#pragma once

#include "api/call/readiness.h"

/* Older versions of electctl match "stands by". */
#define CONTROL_STANDBY_MESSAGE \
    "agent in standby: it stands by and does not change leases; use an active agent"

struct api_call;

struct control *
control_new(struct api *api); /* begins to read; the loops do not run yet, and the lanes are there */
void control_free(struct control *control);

/* True: the call was answered, since the agent decides nothing. For what elects, extends and ends. */
bool control_reject_if_inactive(struct api_call *call);
