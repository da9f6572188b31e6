/* Finds jobs in the list of all jobs. The rules of job_commands/session.h apply. */
#pragma once

#include "electctl/job_commands/session.h"

/*
 * Appends the rows of ListJobs that --all covers to `rows`, and names the kinds that it leaves out. Prints an
 * error if there is no such row.
 */
enum outcome jobs_select_all(struct jobs_session *session, json_t *rows);

/* Returns a new reference to the job's row of ListJobs, or NULL. Uses a connection of its own. */
json_t *jobs_find_row(const struct ctl_job *job, const struct invocation *invocation);

/*
 * Call after jobs_read() has found no job. If the name exists in another kind, or as KIND/NAME, this adds the
 * right arguments to the error. Uses a connection of its own.
 */
void jobs_suggest(struct ctl_job *job, const struct invocation *invocation);
