#include "jobs/change.h"

#define SECOND_US INT64_C(1000000)

static enum job_result final_result(const struct job_attempt *attempt)
{
    return attempt->result == JOB_RESULT_RUNNING ? JOB_RESULT_LOST : attempt->result;
}

static void archive_attempt(struct job_record *record, bool ends_period)
{
    enum job_result result = final_result(&record->attempt);
    if (ends_period) {
        job_history(record, result, record->history);
    }
    if (job_result_is_failure(result)) {
        record->last_failure = record->attempt;
        record->last_failure.result = result;
    }
}

void job_replace_attempt(struct job_record *record, const struct job_attempt *next)
{
    archive_attempt(record, next->period.us != record->attempt.period.us);
    record->attempt = *next;
    if (record->requested.us < next->period.us) {
        record->requested.us = 0;
    }
}

static int64_t max(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static void request_run(struct job_record *record, struct wall now)
{
    struct job_attempt *attempt = &record->attempt;
    if (job_has_request(record)) {
        return;
    }
    if (job_result_is_failure(final_result(attempt))) {
        attempt->number = 0;
        record->retry = (struct job_retry){.max_attempts = 0};
        record->requested = attempt->period;
        return;
    }
    /* A time that is not later than the last run would count as finished. */
    int64_t at_us = max(now.us, max(attempt->period.us, record->success.invoked.us) + SECOND_US);
    record->requested.us = at_us - at_us % SECOND_US;
}

/* Keeps the last success, so that a host that starts the job later in the same period still skips it. */
static void forget(struct job_record *record)
{
    /* A period that has failed can now be retried, and gets its letter then. */
    archive_attempt(record, record->attempt.result == JOB_RESULT_SUCCEEDED);
    record->attempt = (struct job_attempt){.result = JOB_RESULT_NONE};
    record->retry = (struct job_retry){.max_attempts = 0};
    record->requested.us = 0;
    record->forgotten = true;
}

enum job_change job_apply(struct job_record *record, enum job_action action, int64_t pause_us,
                          struct wall now)
{
    switch (action) {
    case JOB_ACTION_RUN:
        if (record->runner != JOB_RUNNER_SERVICE) {
            return record->runner == JOB_RUNNER_COMMAND ? JOB_CHANGE_IS_COMMAND : JOB_CHANGE_OLD_RUNNER;
        }
        if (job_is_paused(record, now)) {
            return JOB_CHANGE_IS_PAUSED;
        }
        request_run(record, now);
        break;
    case JOB_ACTION_PAUSE:
        if (record->runner == JOB_RUNNER_UNKNOWN) {
            return JOB_CHANGE_OLD_RUNNER;
        }
        record->paused_until.us = now.us + pause_us;
        break;
    case JOB_ACTION_RESUME:
        if (!job_is_paused(record, now)) { /* A write would silence the job's alerts. */
            return JOB_CHANGE_NOT_NEEDED;
        }
        record->paused_until = now;
        break;
    case JOB_ACTION_FORGET:
        forget(record);
        break;
    }
    return JOB_CHANGE_WRITE;
}

static bool serves(const struct job_attempt *attempt, const struct job_record *request)
{
    return attempt->period.us >= request->requested.us &&
           attempt->started.us != request->attempt.started.us &&
           attempt->started.us != request->last_failure.started.us;
}

struct job_attempt job_requested_attempt(const struct job_record *request, const struct job_record *current)
{
    const struct job_attempt *attempt = &current->attempt;
    struct job_attempt found = {.result = JOB_RESULT_NONE};
    /* The next scheduled time or a retry can replace the attempt between two reads. */
    if (current->success.invoked.us >= request->requested.us &&
        current->success.finished.us != request->success.finished.us) {
        found.result = JOB_RESULT_SUCCEEDED;
        job_text_set(found.host, sizeof found.host, current->success.host);
        return attempt->result == JOB_RESULT_SUCCEEDED ? *attempt : found;
    }
    if (serves(&current->last_failure, request)) {
        return current->last_failure;
    }
    return serves(attempt, request) ? *attempt : found;
}

bool job_is_running_retry(const struct job_record *record)
{
    return record->attempt.result == JOB_RESULT_RUNNING && job_is_retry(record);
}

struct job_attempt job_served_meanwhile(const struct job_record *first, const struct job_record *current)
{
    const struct job_attempt none = {.result = JOB_RESULT_NONE};
    struct job_record request = *first;
    if (!job_has_request(first)) {
        request.requested = first->attempt.period;
        if (job_is_running_retry(first)) {
            request.attempt.started.us = 0; /* so that this attempt counts too */
        } else if (first->attempt.result == JOB_RESULT_RUNNING
                       ? current->last_failure.period.us != first->attempt.period.us
                       : !job_result_is_failure(first->attempt.result)) {
            return none;
        }
    }
    struct job_attempt found = job_requested_attempt(&request, current);
    return final_result(&found) == JOB_RESULT_LOST ? none : found;
}
