/*
 * Resolves the name that an operator types to a candidate. The client libraries and `electctl run` append a
 * random suffix to names. Stateless; results point into the arguments.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/clock.h"

/* Whether `candidate` is `name`, or `name` followed by a period and a random suffix. */
bool candidate_name_matches(const char *candidate, const char *name);

/*
 * Resolves `name` against the live candidates in `info`, which is a GetElection response or NULL. If one
 * matches, returns its full name. If several match, prints them and returns NULL. If none matches, returns
 * `name`, and prints a warning if other candidates are waiting.
 */
const char *candidate_name_resolve(const json_t *info, const char *name, struct wall now);
