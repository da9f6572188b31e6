/*
 * The one mapping of a job's record to its output, for the API and for electctl. It keeps no state, and any
 * thread can use it.
 */
#pragma once

#include <jansson.h>

#include "jobs/state.h"

/* Returns true if a checkpoint is the record of a job that lists show. */
bool job_is_listed(struct str checkpoint);

/* Returns a new object with exactly the fields of the API's message Job. `leader` is empty if there is none. */
json_t *job_view(struct str kind, struct str election, struct str leader, const struct job_record *record,
                 struct wall now);

/* Returns a new object with exactly the fields of the API's message JobAttempt. */
json_t *job_view_attempt(const struct job_attempt *attempt);
