/*
 * Formats the records of scheduled jobs for `electctl jobs` and `elect info`. Stateless; the caller owns all
 * arguments.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "jobs/view.h"

/*
 * Adds a job's record to `info`, the JSON result of `elect info`. The record becomes two fields,
 * "last_success" and "job". The second field has the same format as a row of ListJobs.
 */
void jobs_add_record(json_t *info, const struct job_record *record);

/*
 * jobs_describe_attempt() turns a job's "last_attempt" JSON object into text such as "failed with status 42
 * after 3.0 s (attempt 2)". The text is not escaped.
 */
#define JOBS_RESULT_BYTES (128 + JOB_ERROR_BYTES)
const char *jobs_describe_attempt(const json_t *attempt, char out[JOBS_RESULT_BYTES]);

/* Describes what happens next to a row of ListJobs, such as "retry in 25 s". Returns "" if that is unknown. */
#define JOBS_NEXT_BYTES 100
const char *jobs_describe_next(const json_t *job, char out[JOBS_NEXT_BYTES]);

/* Whether a row of ListJobs states that its failed attempt will, or will not, be retried. */
bool jobs_has_retry_status(const json_t *job);

/* Whether a row of ListJobs is failed or overdue. */
bool jobs_needs_attention(const json_t *job);

/* These print an array of rows of ListJobs, and one row. */
void jobs_print_list(const json_t *jobs);
void jobs_print_details(const json_t *job);

/* Appends the help for the subcommands. */
void jobs_write_help(struct buf *out);
