/*
 * Logs when the agent becomes overloaded, once a minute while that lasts, and when it has ended. The agent owns
 * the struct, and uses it on worker 0.
 */
#pragma once

#include "base/clock.h"
#include "metrics/metrics.h"

/* A zeroed struct is ready for use. */
struct overload_log {
    uint64_t seen[METRICS_OVERLOADS];
    uint64_t logged[METRICS_OVERLOADS];
    struct mono last_failure;
    struct mono next_warning;
    bool has_warned; /* A warning was logged, and the end of that overload was not. */
};

#define OVERLOAD_LOG_INTERVAL_MS 1000

/* Call this every OVERLOAD_LOG_INTERVAL_MS, with the failures so far for each resource. */
void overload_log_update(struct overload_log *log, const uint64_t totals[METRICS_OVERLOADS], struct mono now);
