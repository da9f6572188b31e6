#include "store/postgres/poll_interval.h"

#define POLLS_PER_LEASE 15
/* A failover may be 1 s late. That includes the round trips of the poll and of the successor's grant. */
#define FOREIGN_LEASE_MAX_MS 950
#define OWN_LEASE_MS         1000
#define VACANT_MS            3000

int64_t pg_poll_interval_ms(struct pg_poll_needs needs)
{
    /* Routine messages do not notify, but only a leader has to act on them. */
    if (needs.has_recent_message && (needs.holds_lease || !needs.is_notified)) {
        return PG_POLL_MIN_MS;
    }
    if (needs.foreign_lease_ms > 0) {
        int64_t ms = needs.foreign_lease_ms / POLLS_PER_LEASE;
        return ms < PG_POLL_MIN_MS ? PG_POLL_MIN_MS : ms > FOREIGN_LEASE_MAX_MS ? FOREIGN_LEASE_MAX_MS : ms;
    }
    return needs.is_notified ? PG_POLL_MAX_MS : needs.holds_lease ? OWN_LEASE_MS : VACANT_MS;
}
