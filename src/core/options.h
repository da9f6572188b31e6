/*
 * Election options, and the rule for when a preferred candidate preempts the leader. A lower priority number
 * is preferred, and equal priorities cause no preemption. These are pure functions, so any thread can call
 * them.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/str.h"

/* Options that apply to all candidates of an election. An option with the value 0 is disabled. */
struct election_options {
    /* A preferred candidate must wait continuously for this long before it preempts the leader. */
    int32_t fail_back_delay_ms;
    int32_t min_tenure_ms; /* A leader is not preempted until it has led for this long. */
    int32_t lock_delay_ms; /* After a lease expires, no other candidate is elected for this long. */
};

static inline bool election_options_are_set(const struct election_options *options)
{
    return options->fail_back_delay_ms > 0 || options->min_tenure_ms > 0 || options->lock_delay_ms > 0;
}

#define ELECTION_OPTION_MS_MAX 3600000 /* the maximum value of each option */

/*
 * Formats the options for storage, as three numbers in the order of the struct: "2000 5000 0". Returns the
 * length without the terminator.
 *
 * This stored format is closed. The parser rejects a fourth number, so after a rollback PostgreSQL would report
 * a damaged row, and Kubernetes would drop all options.
 * Store a new option in a field or annotation of its own.
 */
#define ELECTION_OPTIONS_TEXT_BYTES 36
size_t election_options_format(const struct election_options *options, char out[ELECTION_OPTIONS_TEXT_BYTES]);

/*
 * Parses the output of election_options_format(). Returns false, and leaves *out unchanged, if the text is
 * malformed or all options are 0.
 */
[[nodiscard]] bool election_options_parse(struct str text, struct election_options *out);

/* A candidate's priority, and the time since which it has been leading or waiting. */
struct seniority {
    int32_t priority;
    struct mono since;
};

/*
 * Returns the earliest time at which `challenger` may preempt `leader`, or MONO_NEVER if its priority is not
 * better.
 */
struct mono preemption_time(const struct election_options *options, const struct seniority *leader,
                            const struct seniority *challenger);
