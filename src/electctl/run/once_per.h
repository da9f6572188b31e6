/* The periods of --once-per, and the record of a job's last success, which is stored as the election's checkpoint. */
#ifndef EA_ELECTCTL_RUN_ONCE_PER_H
#define EA_ELECTCTL_RUN_ONCE_PER_H

#include <time.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/clock.h"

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

/* True if the success of a job invoked at that time leaves nothing to do in this period. */
bool once_per_covers(struct period period, time_t invoked);

/* Appends the record, a JSON object, and a terminator. */
void once_per_format(struct buf *out, struct wall invoked, struct wall finished, const char *host,
                     const char *candidate);

/* Returns a new reference, or NULL if the text is not a record. */
json_t *once_per_parse(struct str text, time_t *invoked);

#endif
