/*
 * Limits how often candidates are recorded in Redis, per candidate and in total. The table has a fixed size,
 * so a candidate that is evicted from it may be recorded again early. The caller owns the struct, which
 * starts zeroed, and uses it on one thread.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"

#define THROTTLE_INTERVAL_MS 10000        /* the minimum time between two records of the same candidate */
#define THROTTLE_ENTRIES     16384        /* the number of candidates remembered; must be a power of two */
#define THROTTLE_GAP_US      INT64_C(500) /* the minimum average time between records, over all candidates */
#define THROTTLE_BURST       256          /* the maximum number of records in a burst */

struct throttle_entry {
    uint64_t hash;
    struct mono at;
};

struct throttle {
    /*
     * Implements the overall rate limit. Recording a candidate advances free_at by THROTTLE_GAP_US. No
     * candidate is recorded while free_at is THROTTLE_BURST such steps ahead of the clock.
     */
    struct mono free_at;
    struct throttle_entry entries[THROTTLE_ENTRIES];
};

/* Returns true if the candidate with this hash may be recorded now, and then counts it as recorded. */
bool throttle_pass(struct throttle *throttle, uint64_t hash, struct mono now);
