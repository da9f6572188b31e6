#include "core/lease.h"

#include <assert.h>

#define US_PER_MS       1000
#define DRIFT_TIMER_US  2000 /* allowance for timer resolution */
#define DRIFT_US_PER_MS 10   /* allowance for clock rates that differ by 1% */

int64_t lease_drift_us(int64_t term_ms)
{
    return term_ms * DRIFT_US_PER_MS + DRIFT_TIMER_US;
}

struct mono lease_valid_until(struct mono start, int64_t term_ms)
{
    /*
     * The leader waits for 0.99 * term - 2 ms on its own clock. Even if that clock runs 1% slow, the wait is
     * shorter than the term. The leader therefore stops before the lease expires in the store (L2).
     */
    struct mono until = mono_add_us(start, term_ms * US_PER_MS - lease_drift_us(term_ms));
    assert(mono_before(until, mono_add_ms(start, term_ms)));
    return until;
}

struct mono lease_valid_before(struct mono start, struct mono end)
{
    return mono_add_us(end, -lease_drift_us((mono_sub(end, start) + US_PER_MS - 1) / US_PER_MS));
}

int64_t lease_left_ms(struct mono valid_until, struct mono now)
{
    return mono_before(now, valid_until) ? mono_sub(valid_until, now) / US_PER_MS : 0;
}

struct mono lease_expiry(struct mono now, int64_t term_ms, struct mono current)
{
    assert(term_ms > 0);
    return mono_max(mono_add_ms(now, term_ms), current);
}
