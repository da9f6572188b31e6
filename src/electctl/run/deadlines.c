#include "electctl/run/deadlines.h"

#include "config/value.h"
#include "core/lease.h"

#define KILL_AFTER_MS  5000 /* the default --kill-after is the smaller of this and a third of the term */
#define MARGIN_MIN_MS  20
#define MARGIN_MAX_MS  500
#define MARGIN_DIVISOR 10 /* SIGKILL precedes the lease deadline by a tenth of the term */
/*
 * max_drift_ms, the time that the command keeps running without a successful renewal, is at least a third of
 * the term. If it were shorter, a single lost renewal would stop the command.
 */
#define MAX_DRIFT_DIVISOR 3
#define TICK_MAX_MS       1000
#define CHECK_US          INT64_C(100000)
#define CHECK_MIN_US      INT64_C(5000)
#define CHECK_MAX_US      INT64_C(1000000)
#define RENEWALS          3 /* number of renewal attempts before the command is stopped */

static int64_t clamp(int64_t v, int64_t low, int64_t high)
{
    return v < low ? low : v > high ? high : v;
}

enum err deadlines_plan(struct deadlines *deadlines, int64_t term_ms, int64_t kill_after_ms,
                        struct error *error)
{
    int64_t margin_ms = clamp(term_ms / MARGIN_DIVISOR, MARGIN_MIN_MS, MARGIN_MAX_MS);
    int64_t usable_ms = term_ms - (lease_drift_us(term_ms) + 999) / 1000 - margin_ms;
    int64_t longest_ms = usable_ms - term_ms / MAX_DRIFT_DIVISOR;
    if (kill_after_ms == 0) {
        kill_after_ms = clamp(term_ms / 3, 1, KILL_AFTER_MS);
    }
    if (kill_after_ms > longest_ms) {
        char term[CONFIG_DURATION_BYTES];
        char wanted[CONFIG_DURATION_BYTES];
        char longest[CONFIG_DURATION_BYTES];
        return error_set(error, EA_CONFIG,
                         "--kill-after=%s does not fit --term=%s: the command must stop before the lease "
                         "expires; use at most %s, or a longer term",
                         config_duration_text(kill_after_ms * 1000, wanted),
                         config_duration_text(term_ms * 1000, term),
                         config_duration_text(longest_ms * 1000, longest));
    }
    int64_t max_drift_ms = usable_ms - kill_after_ms;
    *deadlines = (struct deadlines){.term_ms = term_ms,
                                    .kill_after_ms = kill_after_ms,
                                    .margin_ms = margin_ms,
                                    .max_drift_ms = clamp(max_drift_ms, 0, term_ms * 9 / 10),
                                    .tick_ms = clamp(max_drift_ms / RENEWALS, 10, TICK_MAX_MS)};
    return EA_OK;
}

struct mono deadlines_kill_at(const struct deadlines *deadlines, struct mono now, int64_t left_ms)
{
    return mono_add_ms(now, left_ms - deadlines->margin_ms);
}

struct mono deadlines_stop_at(const struct deadlines *deadlines, struct mono kill_at)
{
    return (struct mono){kill_at.us - deadlines->kill_after_ms * 1000};
}

struct mono deadlines_next_check(struct mono due, struct mono now)
{
    int64_t late_us = mono_sub(now, due);
    return late_us < 0 ? mono_min(due, mono_add_us(now, CHECK_US))
                       : mono_add_us(now, clamp(late_us, CHECK_MIN_US, CHECK_MAX_US));
}
