/* Shutdown of the GetPods method (pods.c). */
#pragma once

#include "api/call/worker.h"

/*
 * Fails the GetPods calls that still wait for the API server. Call it on the main thread after the loops have
 * stopped.
 */
void pods_cancel_all(struct api *api);
