#include "api/call/readiness.h"

#include <stdio.h>

enum readiness_state readiness_state(const struct api *api)
{
    return (enum readiness_state)atomic_load_explicit(&api->state, memory_order_relaxed);
}

enum err readiness_check(const struct api *api, char reason[API_REASON_BYTES])
{
    if (atomic_load(&api->draining)) {
        snprintf(reason, API_REASON_BYTES, "%s", err_text(EA_LEAVING));
        return EA_LEAVING;
    }
    return readiness_check_store(api, reason);
}

enum err readiness_check_store(const struct api *api, char reason[API_REASON_BYTES])
{
    struct store_status status;
    store_status(api->options.store, &status);
    if (status.state == STORE_UP) {
        snprintf(reason, API_REASON_BYTES, "standby state has not been read from the store yet");
        return readiness_state(api) != READINESS_UNKNOWN ? EA_OK : EA_UNAVAILABLE;
    }
    snprintf(reason, API_REASON_BYTES, "%s%s%s",
             status.state == STORE_STARTING ? "the store is starting" : err_text(EA_UNAVAILABLE),
             status.reason[0] != '\0' ? ": " : "", status.reason);
    return EA_UNAVAILABLE;
}

void readiness_changed(struct api *api)
{
    for (unsigned i = 0; i < api->options.n_workers; i++) {
        struct api_worker *worker = &api->workers[i];
        if (!atomic_exchange(&worker->readiness_posted, true)) {
            loop_post(worker->loop, &worker->readiness);
        }
    }
}
