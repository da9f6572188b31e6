/*
 * Expands a short candidate name from the command line, such as "web-1", to the full name. Full names end in
 * a random suffix, which the client libraries and `electctl run` append. The functions keep no state, and
 * their results point into the arguments.
 */
#pragma once

#include <jansson.h>

#include "base/clock.h"

/* Returns `candidate` without its random suffix, if it has one. */
struct str candidate_name_stem(const char *candidate);

/* Whether `candidate` is `name`, or `name` followed by a period and a random suffix. */
bool candidate_name_matches(const char *candidate, const char *name);

/* Whether `name` matches the leader in `info`, or a live candidate that is not just a former leader. */
bool candidate_name_is_active(const json_t *info, const char *name, struct wall now);

/*
 * Returns a live candidate in `info` that has a better priority than the candidate `successor`, and can therefore
 * preempt it, or NULL. If `successor` is NULL, the waiting candidate with the best priority is assumed.
 */
const char *candidate_name_preferred(const json_t *info, const char *successor, struct wall now);

/*
 * Resolves `name` against the live candidates in `info`, which is a GetElection response or NULL. If one
 * matches, returns its full name. If several match, prints them and returns NULL. If none matches, returns
 * `name`, and prints a warning if other candidates are waiting. A former leader that has not campaigned again
 * matches only if no other candidate does.
 */
const char *candidate_name_resolve(const json_t *info, const char *name, struct wall now);
