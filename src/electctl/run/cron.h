/*
 * Parses cron expressions as in crontab(5), and computes their times in the process's time zone. The caller
 * owns struct cron. The time zone must not change during a call.
 */
#pragma once

#include <stdint.h>
#include <time.h>

#include "base/error.h"
#include "base/str.h"

#define CRON_BYTES_MAX  1024
#define CRON_ZONE_BYTES 128

enum cron_field { CRON_MINUTE, CRON_HOUR, CRON_DAY, CRON_MONTH, CRON_WEEKDAY, CRON_FIELDS };

struct cron {
    uint64_t values[CRON_FIELDS]; /* bit n is set if the value n matches; Sunday is 0 */
    /*
     * True for each field that starts with '*'. As in cron(8), this affects how the day of month and the day
     * of week combine, and how daylight saving changes are handled.
     */
    bool wildcard[CRON_FIELDS];
    /*
     * cron(8) picks a value in a range "A~B" at random, separately on each host. `values` has only A, and this
     * is how much later a host can start the job.
     */
    int64_t random_delay_s;
    /* The zone in a CRON_TZ= prefix, or empty. The caller must apply it with zone_call(). */
    char zone[CRON_ZONE_BYTES];
};

/* Returns EA_CONFIG if the expression is invalid or matches no date. */
enum err cron_parse(struct str text, struct cron *out, struct error *error);

/*
 * cron_next() finds the first scheduled time after `t`. cron_previous() finds the last one before `t`. Both
 * return false if there is none within 41 years.
 *
 * Daylight saving changes are handled as in cron(8):
 *
 *   - If the minute or hour field is a wildcard, the job follows the wall clock. It does not run at times
 *     that the clock skips, and runs twice at times that the clock repeats.
 *   - Otherwise, a job whose time is skipped runs at the moment of the change. A job whose time is
 *     repeated runs only once.
 */
[[nodiscard]] bool cron_next(const struct cron *cron, time_t t, time_t *out);
[[nodiscard]] bool cron_previous(const struct cron *cron, time_t t, time_t *out);

/*
 * Returns the shortest interval between two scheduled times, or one day if all intervals are longer. Daylight
 * saving changes are ignored.
 */
int64_t cron_shortest_interval_s(const struct cron *cron);
