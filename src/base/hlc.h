/*
 * The hybrid logical clock that generates fencing tokens.
 *
 * Each value is the wall time in microseconds, or the previous value plus one if that is greater. Values
 * therefore increase even if the wall clock goes back. They stay below 2^53, because Lua and JavaScript store
 * numbers as doubles. The caller owns the struct, which is not thread-safe.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"

#define HLC_LIMIT (UINT64_C(1) << 53)

/*
 * These limits keep a wrong wall clock or a malicious value from pushing the clock up to HLC_LIMIT.
 * hlc_next() ignores a wall time of HLC_WALL_LIMIT or more. hlc_observe() ignores a value of HLC_SEEN_LIMIT
 * or more.
 *
 * HLC_WALL_LIMIT, HLC_SEEN_LIMIT and HLC_LIMIT are 2^49 apart. Each gap lasts for 17 years at a million
 * values per second.
 */
#define HLC_WALL_LIMIT (HLC_LIMIT - (UINT64_C(1) << 50)) /* in the year 2219 */
#define HLC_SEEN_LIMIT (HLC_LIMIT - (UINT64_C(1) << 49))

struct hlc {
    uint64_t last; /* the greatest value returned or observed */
};

/*
 * Returns the next clock value. It is greater than every earlier result and every value that hlc_observe()
 * has accepted. Returns 0 if the clock has reached HLC_LIMIT.
 */
uint64_t hlc_next(struct hlc *hlc, struct wall now);

/*
 * Advances the clock to a value that was read elsewhere, so that later values are greater. Returns false and
 * ignores the value if it is HLC_SEEN_LIMIT or more, which no correct clock reaches.
 */
[[nodiscard]] bool hlc_observe(struct hlc *hlc, uint64_t seen);
