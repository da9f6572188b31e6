/* Logs changes of the store's availability and ID. The agent owns the struct, and uses it on worker 0. */
#pragma once

#include "store/store.h"

struct store_log {
    /* The caller sets these three members, and zeroes the others. */
    const char *store_name;
    bool is_private;
    bool is_monitor;

    bool is_up;
    bool has_logged_outage;
    char id[STORE_ID_BYTES]; /* The store ID that was logged last. */
};

/* Logs the store ID if it is known and has changed. */
void store_log_id(struct store_log *log, const struct store_status *status);

/* Logs a new status, including its store ID. */
void store_log_status(struct store_log *log, const struct store_status *status);
