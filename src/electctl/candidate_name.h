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
 * Returns the live candidate in a GetElection response that matches `name`. If none does, it returns `name`, with a warning if
 * other candidates are waiting. If several do, it prints them and returns NULL. `info` may be NULL.
 */
const char *candidate_name_resolve(const json_t *info, const char *name, struct wall now);
