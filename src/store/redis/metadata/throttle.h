/*
 * Limits how often candidates are recorded, per candidate and in total. The table has a fixed size, so a
 * candidate that is evicted from it may pass early. The caller owns the struct, which starts zeroed, and uses
 * it on one thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

#define THROTTLE_INTERVAL_MS 10000        /* the minimum time between two records of the same candidate */
#define THROTTLE_ENTRIES     16384        /* the number of candidates remembered; must be a power of two */
#define THROTTLE_GAP_US      INT64_C(500) /* the minimum average time between records, over all candidates */
#define THROTTLE_BURST       256          /* the maximum number of records in a burst */

/* The time at which one candidate was last recorded. */
struct throttle_entry {
    uint64_t hash;
    struct mono at;
};

struct throttle {
    /*
     * The state of the overall rate limit. Each record advances it by THROTTLE_GAP_US, so after a burst it is
     * in the future.
     */
    struct mono free_at;
    struct throttle_entry entries[THROTTLE_ENTRIES];
};

/* Returns true if the candidate with this hash may be recorded now, and then counts it as recorded. */
bool throttle_pass(struct throttle *throttle, uint64_t hash, struct mono now);
