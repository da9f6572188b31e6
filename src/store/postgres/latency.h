/* Decisions that depend on the database's response time. The caller owns the struct. No function performs I/O. */
#pragma once

#include <stddef.h>

#include "base/clock.h"

/* From this response time, a round trip delays other work noticeably. */
#define PG_DISTANT_MS 200
/* From this response time, the log and electctl doctor report a slow database. */
#define PG_SLOW_MS 500
/* The updates in the first batch after a statement timeout, not counting renewals. */
#define PG_UPDATE_LIMIT_MIN 8

struct pg_latency {
    unsigned n_slow; /* consecutive slow responses, up to the number that is reported */
    struct mono slow_at;
};

enum pg_latency_change { PG_LATENCY_SAME, PG_LATENCY_SLOW, PG_LATENCY_RECOVERED };

/* Records a response, and returns what to log. A single stall is not reported. */
enum pg_latency_change pg_latency_record(struct pg_latency *latency, int64_t took_ms, bool has_committed,
                                         struct mono now);

/* Implements store_event_delay_ms(), assuming that other processes reach the database as this one does. */
int64_t pg_event_delay_ms(int64_t took_ms, bool is_notified);

/* Returns the limit that follows a batch with `limit` updates. It doubles while that is safe from a timeout. */
size_t pg_next_update_limit(size_t limit, int64_t took_ms, int64_t timeout_ms);
