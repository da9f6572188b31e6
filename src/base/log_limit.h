/*
 * A rate limit for a log message that remote peers can trigger. The caller owns the struct, and any thread
 * may use it.
 */
#pragma once

#include <stdatomic.h>

#include "base/clock.h"

#define LOG_LIMIT_BURST       10
#define LOG_LIMIT_INTERVAL_US INT64_C(1000000)

/* The state of one rate limit. A zeroed struct is ready for use. */
struct log_limit {
    _Atomic int64_t refilled_us; /* when the whole burst is available again */
    _Atomic uint64_t suppressed;
};

/*
 * Returns true if the caller is allowed to log a line now. The limit is a burst of LOG_LIMIT_BURST lines, and
 * then one line per LOG_LIMIT_INTERVAL_US. When returning true, sets *suppressed to the number of lines that
 * were dropped since the last allowed line.
 */
static inline bool log_limit_allow(struct log_limit *limit, struct mono now, uint64_t *suppressed)
{
    int64_t seen = atomic_load(&limit->refilled_us);
    int64_t next;
    do {
        next = (seen > now.us ? seen : now.us) + LOG_LIMIT_INTERVAL_US;
        if (next - now.us > LOG_LIMIT_BURST * LOG_LIMIT_INTERVAL_US) {
            (void)atomic_fetch_add(&limit->suppressed, 1);
            return false;
        }
    } while (!atomic_compare_exchange_weak(&limit->refilled_us, &seen, next));
    *suppressed = atomic_exchange(&limit->suppressed, 0);
    return true;
}
