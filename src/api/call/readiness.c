#include "api/call/readiness.h"

#include <stdio.h>

enum readiness_state readiness_state(const struct api *api)
{
    return (enum readiness_state)atomic_load_explicit(&api->state, memory_order_relaxed);
}

enum err readiness_check(const struct api *api, char why[API_WHY_BYTES])
{
    struct store_status status;
    if (atomic_load(&api->draining)) {
        snprintf(why, API_WHY_BYTES, "%s", err_text(EA_LEAVING));
        return EA_LEAVING;
    }
    store_status(api->options.store, &status);
    if (status.state == STORE_UP) {
        snprintf(why, API_WHY_BYTES, "standby state has not been read from the store yet");
        return readiness_state(api) != READINESS_UNKNOWN ? EA_OK : EA_UNAVAILABLE;
    }
    snprintf(why, API_WHY_BYTES, "%s%s%s",
             status.state == STORE_STARTING ? "the store is starting" : err_text(EA_UNAVAILABLE),
             status.why[0] != '\0' ? ": " : "", status.why);
    return EA_UNAVAILABLE;
}

void readiness_changed(struct api *api)
{
    for (unsigned i = 0; i < api->options.n_lanes; i++) {
        struct api_lane *lane = &api->lanes[i];
        if (!atomic_exchange(&lane->readiness_posted, true)) {
            loop_post(lane->loop, &lane->readiness);
        }
    }
}
