/* The end of the service behind GetPods; see pods.c. Internal to api/. */
#pragma once

#include "api/call/worker.h"

/* On the main thread, when the loops have stopped: answers what is still waiting for the API server. */
void pods_cancel_all(struct api *api);
