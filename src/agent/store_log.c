#include "agent/store_log.h"

#include <string.h>

#include "base/log.h"

void store_log_id(struct store_log *log, const struct store_status *status)
{
    if (status->id[0] == '\0' || strcmp(status->id, log->id) == 0) {
        return;
    }
    if (log->id[0] == '\0') {
        log_info("store", "store identified", LOG_TEXT("store", log->store_name),
                 LOG_TEXT("store_id", status->id));
    } else {
        log_warning("store", "store ID changed; the store was emptied or replaced",
                    LOG_TEXT("store_id", status->id), LOG_TEXT("previous", log->id));
    }
    memcpy(log->id, status->id, sizeof log->id);
}

void store_log_status(struct store_log *log, const struct store_status *status)
{
    bool was_up = log->is_up;
    log->is_up = status->state == STORE_UP;
    store_log_id(log, status);
    if (status->state == STORE_UP) {
        if (!was_up) { /* If it was up already, only the store ID has changed. */
            /* A private agent logs only warnings, so its log would otherwise end with the outage. */
            enum log_level level = log->is_private && log->has_logged_outage ? LOG_WARNING : LOG_INFO;
            LOG_AT(level, "store", "store is available");
        }
        if (log->is_monitor && status->reason[0] != '\0') {
            log_warning("store",
                        "store is empty; check store.url and key_prefix if the application has already run",
                        LOG_TEXT("why", status->reason));
        }
    } else if (status->state == STORE_DOWN || (status->state == STORE_STARTING && was_up)) {
        /* Redis can report its ID before the start has completed, which is no failure. */
        log_warning("store", "store is unavailable or degraded; requests may fail",
                    LOG_TEXT("why", status->reason));
        log->has_logged_outage = true;
    }
}
