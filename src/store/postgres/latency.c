#include "store/postgres/latency.h"

#define SLOW_RESPONSES 3
#define RECOVERY_MS    60000
/* The longest polling interval of a process whose candidate waits for a lease. */
#define POLL_MS 1000
/* The pause between polls takes two response times, the poll one, and the campaign one. */
#define TRIPS_PER_EVENT 4

enum pg_latency_change pg_latency_record(struct pg_latency *latency, int64_t took_ms, bool has_committed,
                                         struct mono now)
{
    bool is_reported = latency->n_slow == SLOW_RESPONSES;
    if (took_ms >= PG_SLOW_MS) {
        latency->slow_at = now;
        return !is_reported && ++latency->n_slow == SLOW_RESPONSES ? PG_LATENCY_SLOW : PG_LATENCY_SAME;
    }
    /* A fast read ends no series, because only commits may be slow. */
    if ((has_committed && !is_reported) || !mono_before(now, mono_add_ms(latency->slow_at, RECOVERY_MS))) {
        latency->n_slow = 0;
        return is_reported ? PG_LATENCY_RECOVERED : PG_LATENCY_SAME;
    }
    return PG_LATENCY_SAME;
}

int64_t pg_event_delay_ms(int64_t took_ms, bool is_notified)
{
    return (is_notified ? 0 : POLL_MS) + (took_ms >= PG_DISTANT_MS ? TRIPS_PER_EVENT * took_ms : 0);
}

size_t pg_next_update_limit(size_t limit, int64_t took_ms, int64_t timeout_ms)
{
    return 3 * took_ms < timeout_ms ? 2 * limit : limit;
}
