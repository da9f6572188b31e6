/*
 * Formats the records of scheduled jobs for `electctl jobs` and `elect info`. Stateless; the caller owns all
 * arguments.
 */
#pragma once

#include <jansson.h>

#include "jobs/record.h"

/* Adds last_success and the object `job`, which has the fields of a row of ListJobs, to the result of `elect info`. */
void jobs_add_record(json_t *info, const struct job_record *record);

/* Describes a last_attempt object, such as "failed with status 42 after 3.0 s (attempt 2)". Not escaped. */
#define JOBS_RESULT_BYTES 128
const char *jobs_describe_attempt(const json_t *attempt, char out[JOBS_RESULT_BYTES]);
