/*
 * Computes the clock-aligned periods of --once-per. Stateless, except that it uses the process's time zone.
 */
#pragma once

#include <stdint.h>
#include <time.h>

struct period {
    time_t start;
    time_t end; /* exclusive */
};

/*
 * Returns the period of `length_s` seconds that contains `now`. Periods are aligned to a Monday at midnight
 * in the local time zone, because cron uses local time.
 *
 * Periods of up to an hour always last exactly `length_s`. When daylight saving time ends, the repeated hour
 * therefore contains additional periods. Longer periods follow the wall clock, so a one-day period can last
 * 23 or 25 hours.
 */
struct period once_per_period(time_t now, int64_t length_s);
