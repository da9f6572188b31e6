/* Computes lease deadlines. These are pure functions, so any thread can call them. */
#pragma once

#include <stdint.h>

#include "base/clock.h"

/*
 * The longest wait before a failed renewal is retried. With a longer one, a lease could expire although the
 * store has recovered in time.
 */
#define LEASE_RETRY_MAX_MS INT64_C(800)

/*
 * Returns the safety margin that a leader subtracts from its term: 1% for clocks that run at different rates,
 * plus 2 ms for timer resolution (L2).
 */
int64_t lease_drift_us(int64_t term_ms);

/*
 * Returns the lease deadline, at which the leader must stop acting: start + term - margin. `start` is when it
 * sent the request.
 */
struct mono lease_valid_until(struct mono start, int64_t term_ms);

/*
 * Returns the lease deadline for a lease that the store holds from `start` until `end`. The result is `end`
 * minus the safety margin for that duration.
 */
struct mono lease_valid_before(struct mono start, struct mono end);

/* Returns the time until the lease deadline in milliseconds, rounded down, or 0 if it has passed. */
int64_t lease_left_ms(struct mono valid_until, struct mono now);

/*
 * Returns the expiry of a renewed lease, which is the later of now + term and the `current` expiry. A renewal
 * never shortens a lease, because the leader may still rely on the deadline that it received before (L3).
 */
struct mono lease_expiry(struct mono now, int64_t term_ms, struct mono current);
