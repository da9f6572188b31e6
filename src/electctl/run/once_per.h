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
 * The period that contains `now`. Periods count from a Monday at midnight in the local time zone, because cron uses local
 * time. Periods of up to an hour have a fixed length, so a repeated hour has its own. Longer periods follow the wall clock
 * through daylight saving changes, so a day can have 23 or 25 hours.
 */
struct period once_per_period(time_t now, int64_t length_s);
