/* Reports requests that exceed a limits.* setting. It has no memory of its own, and runs on a worker's thread. */
#pragma once

#include "api/call/call.h"

/* Fails the call with "too many <resource>: <setting> is reached", counts that, and logs the caller. */
void rejection_send(struct api_call *call, enum err err, enum metrics_limit limit, const char *resource);
