/*
 * The strategy `priority`: when a leader makes place for a candidate that is preferred to it. A lower number is
 * preferred; equal ones never move anything. Deciding code.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/str.h"

/* The options of an election: what keeps its leadership from flapping, and the work of a lost leader from meeting another's. */
struct election_options {
    int32_t fail_back_delay_ms; /* the preferred candidate has been alive for so long, without a break */
    int32_t min_tenure_ms;      /* the leader has led for so long */
    int32_t lock_delay_ms;      /* after an expiry nobody else is elected for so long */
};

static inline bool election_options_are_set(const struct election_options *options)
{
    return options->fail_back_delay_ms > 0 || options->min_tenure_ms > 0 || options->lock_delay_ms > 0;
}

#define ELECTION_OPTION_MS_MAX 3600000 /* of each */

/* As shared stores keep them: "2000 5000 0", in the order of the struct. Returns the length, without the terminator. */
#define ELECTION_OPTIONS_TEXT_BYTES 36
size_t election_options_format(const struct election_options *options, char out[ELECTION_OPTIONS_TEXT_BYTES]);

/* False, and *out untouched, if that is not what stands there, or none of them is set. */
bool election_options_parse(struct str text, struct election_options *out)
    __attribute__((warn_unused_result));

/* Who leads or stands, and since when. */
struct seniority {
    int32_t priority;
    struct mono since;
};

/* When `leader` is to be asked to make place for `challenger`, if both are still there then; MONO_NEVER: it is not. */
struct mono preemption_time(const struct election_options *options, const struct seniority *leader,
                            const struct seniority *challenger);
