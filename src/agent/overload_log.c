#include "agent/overload_log.h"

#include <string.h>

#include "base/log.h"

#define REPEAT_MS 60000
/* Overload has ended when nothing has failed for this long. The next warning is then not delayed. */
#define QUIET_MS 30000

static uint64_t unlogged(const struct overload_log *log, enum metrics_overload resource)
{
    return log->seen[resource] - log->logged[resource];
}

void overload_log_update(struct overload_log *log, const uint64_t totals[METRICS_OVERLOADS], struct mono now)
{
    bool has_failures = memcmp(totals, log->seen, sizeof log->seen) != 0;
    if (has_failures) {
        memcpy(log->seen, totals, sizeof log->seen);
        log->last_failure = now;
    }
    if (has_failures && (!log->has_warned || !mono_before(now, log->next_warning))) {
        log_warning("agent", "agent is overloaded; requests fail, but existing leases come first",
                    LOG_UINT("store", unlogged(log, METRICS_OVERLOAD_STORE)),
                    LOG_UINT("cpu", unlogged(log, METRICS_OVERLOAD_CPU)),
                    LOG_UINT("tls", unlogged(log, METRICS_OVERLOAD_TLS)));
        log->next_warning = mono_add_ms(now, REPEAT_MS);
        log->has_warned = true;
    } else if (log->has_warned && !mono_before(now, mono_add_ms(log->last_failure, QUIET_MS))) {
        log_info("agent", "agent is no longer overloaded");
        log->has_warned = false;
    } else {
        return;
    }
    memcpy(log->logged, totals, sizeof log->logged);
}
