#include "electctl/run/once_per.h"

#define HOUR_S   INT64_C(3600)
#define DAY_S    (24 * HOUR_S)
#define MONDAY_S (-3 * DAY_S) /* Monday, 1969-12-29, in Unix time */

/* Returns the local time at `t`, in seconds since MONDAY_S. */
static int64_t local_s(time_t t)
{
    struct tm parts = {0};
    (void)localtime_r(&t, &parts);
    return t + parts.tm_gmtoff - MONDAY_S;
}

/*
 * Returns the first instant at which the local time is at least `local`. Around a clock change, `local`
 * itself may occur twice or not at all.
 */
static time_t first_instant(int64_t local)
{
    time_t day_before = local + MONDAY_S - DAY_S;
    time_t unchanged = day_before + (local - local_s(day_before));
    if (local_s(unchanged) == local) {
        return unchanged;
    }
    /*
     * The UTC offset changed within a day before `local`. Use a binary search to find the first instant whose
     * local time is at least `local`. The search is valid because a local time that occurs twice was handled
     * above.
     */
    time_t low = day_before;
    time_t high = day_before + 2 * DAY_S;
    while (high - low > 1) {
        time_t middle = low + (high - low) / 2;
        if (local_s(middle) < local) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return high;
}

struct period once_per_period(time_t now, int64_t length_s)
{
    int64_t local = local_s(now);
    if (length_s <= HOUR_S) {
        /*
         * Align short periods to UTC, so that a daylight saving change by whole hours moves no period
         * boundary. Apply only the minutes of the UTC offset, such as the 30 minutes of UTC+5:30.
         */
        int64_t utc = now - MONDAY_S;
        time_t start = now - (utc + (local - utc + DAY_S) % HOUR_S) % length_s;
        return (struct period){start, start + length_s};
    }
    local -= local % length_s;
    /*
     * After the clock is set back, the local time can fall into a period that has already ended. Advance to
     * the latest period that has begun.
     */
    while (first_instant(local + length_s) <= now) {
        local += length_s;
    }
    return (struct period){first_instant(local), first_instant(local + length_s)};
}
