#include "metrics/jobs.h"

#include "base/mem.h"

struct metrics_jobs *metrics_jobs_new(void)
{
    struct metrics_jobs *jobs = mem_zalloc(sizeof *jobs);
    arena_init(&jobs->arena, NULL, 0);
    return jobs;
}

void metrics_jobs_free(struct metrics_jobs *jobs)
{
    if (jobs != NULL) {
        arena_reset(&jobs->arena);
        mem_free(jobs);
    }
}

static bool is_healthy(const struct metrics_job *job)
{
    return job->state != JOB_OVERDUE && job->failed_attempts == 0;
}

/*
 * Returns the row in which to store `job`, or NULL if there is no room. When all rows are in use, an
 * unhealthy job replaces a healthy one.
 */
static struct metrics_job *row_for(struct metrics_jobs *jobs, const struct metrics_job *job)
{
    if (jobs->n < METRICS_JOBS_MAX) {
        return &jobs->rows[jobs->n++];
    }
    while (jobs->healthy < jobs->n && !is_healthy(&jobs->rows[jobs->healthy])) {
        jobs->healthy++;
    }
    return !is_healthy(job) && jobs->healthy < jobs->n ? &jobs->rows[jobs->healthy] : NULL;
}

void metrics_jobs_add(struct metrics_jobs *jobs, struct str kind, struct str election,
                      const struct job_record *record, bool has_leader, struct wall now)
{
    const struct job_attempt *attempt = &record->attempt;
    enum job_result result = job_attempt_result(record, has_leader, now);
    struct metrics_job job = {
        .state = job_state(record, has_leader, now),
        .succeeded = record->success.finished.us != 0 ? record->success.finished : record->success.invoked,
        .due = job_due(record),
    };
    if (job_result_is_failure(result)) {
        job.failed_attempts = attempt->number > 0 ? attempt->number : 1;
        job.failed = (struct wall){attempt->started.us + attempt->duration_ms * 1000};
    } else if (result == JOB_RESULT_RUNNING && attempt->number > 0) {
        /*
         * The current attempt is still running, and all earlier attempts have failed. Keep reporting those
         * failures, so that an alert stays active until the job succeeds.
         */
        job.failed_attempts = attempt->number - 1;
    }
    if (job_is_silenced(record, now)) {
        job.failed_attempts = 0;
    }
    jobs->total[job.state]++;
    jobs->unhealthy += !is_healthy(&job);
    struct metrics_job *row = row_for(jobs, &job);
    if (row != NULL) {
        job.kind = arena_str(&jobs->arena, kind);
        job.election = arena_str(&jobs->arena, election);
        *row = job;
    }
}
