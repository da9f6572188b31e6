/* How often a process polls the change feed (R10 in store/record/DESIGN.md). The function keeps no state. */
#pragma once

#include <stdint.h>

#define PG_POLL_MIN_MS 250
#define PG_POLL_MAX_MS 10000
/* How long a peer message counts as recent. Waiting clients with the default term repeat theirs every 5 s. */
#define PG_RECENT_MESSAGE_MS 6000

struct pg_poll_needs {
    int64_t foreign_lease_ms; /* the shortest lease that another process can renew, or 0 */
    bool holds_lease;
    bool is_notified; /* a notification has arrived on this connection */
    bool has_recent_message;
};

int64_t pg_poll_interval_ms(struct pg_poll_needs needs);
