/*
 * Limits how often candidates are recorded, per candidate and in total. The table has a fixed size; a
 * candidate evicted from it may pass early. Pure logic, single-threaded.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

#define THROTTLE_INTERVAL_MS 10000        /* the same one passes again */
#define THROTTLE_ENTRIES     16384        /* are remembered; a power of two */
#define THROTTLE_GAP_US      INT64_C(500) /* from one to the next, on average */
#define THROTTLE_BURST       256          /* that may pass at once */

/* When somebody passed last. */
struct throttle_entry {
    uint64_t hash;
    struct mono at;
};

struct throttle {
    struct mono free_at; /* ahead of the present by what passed too early */
    struct throttle_entry entries[THROTTLE_ENTRIES];
};

/* All zero is a new one. True: pass, and that is remembered. */
bool throttle_pass(struct throttle *throttle, uint64_t hash, struct mono now);
