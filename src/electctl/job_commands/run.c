#include "electctl/job_commands/run.h"

#include "electctl/job_commands/jobs.h"
#include "jobs/change.h"

#define START_NOTE_MS 3000
#define START_MAX_MS  30000
#define POLL_MIN_MS   25
#define POLL_MAX_MS   500

/* Returns EA_OK to keep waiting for the start of the run. */
static enum err check_start(struct ctl_job *job, int64_t idle_ms, bool has_expired)
{
    if (job->record.requested.us == 0) {
        return jobs_fail(job, EA_CANCELLED, "the request was removed, for example by electctl jobs forget");
    }
    if (job_is_paused(&job->record, clock_wall(&clock_system))) {
        return jobs_fail(job, EA_CANCELLED,
                         "it was paused before the run started; the request remains pending");
    }
    if (has_expired || (job->session->deadline.us == MONO_NEVER.us && idle_ms >= START_MAX_MS)) {
        return jobs_fail(
            job, EA_CANCELLED,
            "no replica has started it; the request remains pending, so check that the service is running "
            "and has not reached max_runs");
    }
    if (idle_ms >= START_NOTE_MS) {
        jobs_note(job, "waiting for a replica to start the run");
    }
    return EA_OK;
}

/* Returns EA_OK when *attempt has ended, or is still running at the deadline. */
static enum err await_result(struct ctl_job *job, struct job_attempt *attempt)
{
    const struct job_record request = job->record;
    struct mono idle_since = MONO_NEVER;
    enum err err = EA_OK;
    for (int64_t ms = POLL_MIN_MS; jobs_tolerates(job, err); ms += ms < POLL_MAX_MS ? POLL_MIN_MS : 0) {
        enum jobs_lease_state lease;
        struct wall started = job->record.attempt.started;
        jobs_session_sleep(job->session, ms);
        err = jobs_read_progress(job, &lease);
        struct mono now = clock_mono(&clock_system);
        /* An attempt can start between the reads of the leader and the record. */
        bool is_idle =
            lease == JOBS_LEASE_VACANT && err == EA_OK && started.us == job->record.attempt.started.us;
        idle_since = is_idle ? mono_min(idle_since, now) : MONO_NEVER;
        if (err != EA_OK) {
            continue;
        }
        int64_t idle_ms = is_idle ? mono_sub(now, idle_since) / 1000 : 0;
        bool has_expired = !mono_before(now, job->session->deadline);
        *attempt = job_requested_attempt(&request, &job->record);
        if (attempt->result == JOB_RESULT_NONE) {
            err = check_start(job, idle_ms, has_expired);
        } else if (attempt->result != JOB_RESULT_RUNNING) {
            return EA_OK;
        } else if (idle_ms >= JOBS_RECLAIM_MS) {
            attempt->result = JOB_RESULT_LOST;
            return EA_OK;
        } else if (has_expired) {
            jobs_note(job, "--wait has expired; the run continues");
            return EA_OK;
        } else {
            jobs_note(job, "running on \"%s\"", attempt->host);
        }
    }
    if (err_retryable(err)) {
        jobs_note(job, "the run was requested, but its result is unknown; see electctl jobs show");
    }
    return err;
}

static void report_next(struct ctl_job *job, const struct job_attempt *failure)
{
    char next[JOBS_NEXT_BYTES];
    /* A service's view does not depend on the leader, once its attempt has ended. */
    json_t *view = job_view(STR(""), STR(""), STR(""), &job->record, clock_wall(&clock_system));
    if (job_is_running_retry(&job->record) && job->record.attempt.started.us != failure->started.us) {
        jobs_note(job, "a retry has started on \"%s\"", job->record.attempt.host);
    } else if (jobs_has_retry_status(view)) {
        jobs_note(job, "%s", jobs_describe_next(view, next));
    }
    json_decref(view);
}

enum outcome jobs_run_report(struct ctl_job *job, const struct job_attempt *attempt)
{
    char result[JOBS_RESULT_BYTES];
    char text[ELECTION_TEXT_BYTES];
    json_t *view = job_view_attempt(attempt);
    (void)snprintf(text, sizeof text, "on %s: %s", attempt->host, jobs_describe_attempt(view, result));
    jobs_print_result(job, text, json_pack("{s:o}", "attempt", view));
    if (job_result_is_failure(attempt->result)) {
        report_next(job, attempt);
    }
    return attempt->result == JOB_RESULT_SUCCEEDED ? OUTCOME_SUCCESS : OUTCOME_NEGATIVE;
}

enum outcome jobs_run_follow(struct ctl_job *job)
{
    struct job_attempt attempt = {.result = JOB_RESULT_NONE};
    enum err err = await_result(job, &attempt);
    return err == EA_OK ? jobs_run_report(job, &attempt) : jobs_report(job, err);
}
