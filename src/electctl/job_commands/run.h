/* Reports the result of the run that `electctl jobs run` has requested. The rules of job_commands/session.h apply. */
#pragma once

#include "electctl/job_commands/session.h"

/* Waits for the attempt that serves the request in job->record, and prints its result or an error. */
enum outcome jobs_run_follow(struct ctl_job *job);

/* Prints the result of an attempt, and what follows a failure. */
enum outcome jobs_run_report(struct ctl_job *job, const struct job_attempt *attempt);
