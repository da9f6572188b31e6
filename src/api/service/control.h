/*
 * Whether this agent serves or stands by. A standby elects and extends nobody. What SetStatus has said is
 * kept in the store's memo, so that every agent of the same name follows within a second, and finds it after a restart; where
 * nothing was said, default_state holds. Until the memo was read once the agent decides nothing.
 */
#ifndef EA_API_SERVICE_CONTROL_H
#define EA_API_SERVICE_CONTROL_H

#include "api/call/readiness.h"

struct call;

struct control *
control_new(struct api *api); /* begins to read; the loops do not run yet, and the lanes are there */
void control_free(struct control *control);

/* True: the call was answered, since the agent decides nothing. For what elects, extends and ends. */
bool control_refuses(struct call *call);

#endif
