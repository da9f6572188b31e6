#include "electctl/run/attempt.h"

#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "client/job.h"
#include "electctl/output.h"

#define RECORD_RETRY_MS 200
#define START_RETRY_MS  5000 /* so that a short failure does not drop a run that has no time left to wait */
#define LABEL_BYTES     64

/* Describes a period for messages. Uses UTC, because the hosts may have different time zones. */
static const char *period_label(const struct job_plan *plan, const struct plan_period *period,
                                char out[LABEL_BYTES])
{
    struct tm parts = {0};
    (void)gmtime_r(&period->at, &parts);
    (void)strftime(out, LABEL_BYTES,
                   plan->is_once_per ? "the period that began at %FT%TZ" : "the run scheduled for %FT%TZ",
                   &parts);
    return out;
}

void attempt_report_missed(const struct run_attempt *attempt, const char *format, ...)
{
    const struct run_state *run = attempt->leadership->run;
    char label[LABEL_BYTES];
    char reason[2 * ELECTION_NAME_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    run_log(run, RUN_ALWAYS, "no success of job \"%s\" for %s: %s", run->election,
            period_label(&run->plan, &run->plan.current, label), reason);
}

static void report_warnings(struct run_attempt *attempt)
{
    const struct run_state *run = attempt->leadership->run;
    const struct job_record *record = &attempt->record;
    const struct plan_decision *decision = &attempt->decision;
    char host[4 * JOB_HOST_BYTES];
    char text[4 * JOB_SCHEDULE_BYTES];
    if (attempt->has_warned) {
        return;
    }
    attempt->has_warned = decision->future || decision->mismatch || decision->doubled || decision->missed;
    if (decision->future) {
        run_log(run, RUN_ALWAYS, "ignoring a run recorded in the future; check the clocks of all hosts");
    }
    if (decision->mismatch) {
        char start[WALL_TEXT_BYTES];
        wall_format(record->attempt.period, start);
        (void)str_escape(str_of(record->attempt.host), host, sizeof host);
        (void)str_escape(str_of(record->schedule), text, sizeof text);
        run_log(run, RUN_ALWAYS,
                "hosts disagree about the period of job \"%s\": the last attempt, on %s, used \"%s\" with a "
                "period at %s; use the same schedule and time zone on all hosts, or runs may be doubled or "
                "skipped",
                run->election, host, text, start);
    }
    if (decision->doubled) {
        run_log(
            run, RUN_ALWAYS,
            "job \"%s\" runs twice around a period boundary: it succeeded in an invocation %s before this "
            "one; use --schedule if both belong to the same run",
            run->election, output_duration(run->plan.invoked.us - record->success.invoked.us, text));
    }
    if (decision->missed) {
        char last[WALL_TEXT_BYTES] = "none";
        if (record->success.finished.us != 0) {
            wall_format(record->success.finished, last);
        }
        run_log(run, RUN_ALWAYS, "no success of job \"%s\" for %s; last success: %s", run->election,
                period_label(&run->plan, &run->plan.previous, text), last);
    }
}

static bool is_same_attempt(const struct job_attempt *stored, const struct job_attempt *own)
{
    return own->number > 0 && stored->number == own->number &&
           stored->started.us / 1000 == own->started.us / 1000;
}

enum err attempt_read(struct run_attempt *attempt, char reason[ELECTION_TEXT_BYTES])
{
    const struct run_state *run = attempt->leadership->run;
    struct job_record *record = &attempt->record;
    enum err err = job_read_checkpoint(attempt->leadership->election, reason);
    if (err != EA_OK && err != EA_NOT_FOUND) {
        return err;
    }
    struct str text = str_of(err == EA_OK ? reason : "");
    if (!job_record_parse(text, record) && text.n > 0) {
        (void)snprintf(reason, ELECTION_TEXT_BYTES,
                       "the checkpoint of \"%s\" is not a job record; use another name, or remove it with "
                       "electctl checkpoints delete",
                       run->election);
        return EA_CORRUPT;
    }
    attempt->was_listed = attempt->was_listed || !record->forgotten;
    if (is_same_attempt(&record->attempt, &attempt->begun) ||
        is_same_attempt(&record->attempt, &attempt->unstarted)) {
        /*
         * The stored attempt is this process's own. It called attempt_begin() but did not start the command,
         * for example because it lost the lease. Do not count that attempt, also
         * if the next attempt_begin() fails to replace it.
         */
        attempt->unstarted = record->attempt;
        record->attempt.number--;
    }
    attempt->decision = plan_decide(&run->plan, record, attempt->has_run, clock_wall(&clock_system));
    report_warnings(attempt);
    if (attempt->decision.action == PLAN_SKIP) {
        char host[4 * JOB_HOST_BYTES];
        char finished[WALL_TEXT_BYTES];
        char label[LABEL_BYTES];
        (void)str_escape(str_of(record->success.host), host, sizeof host);
        wall_format(record->success.finished, finished);
        run_log(run, RUN_ON_TERMINAL,
                "skipped: already succeeded in this period, on %s at %s (%s); to force a run, omit --%s",
                host, finished, period_label(&run->plan, &run->plan.current, label),
                run->plan.is_once_per ? "once-per" : "schedule");
    }
    return EA_OK;
}

static bool is_lease_lost(enum err err)
{
    return err == EA_HELD || err == EA_NOT_FOUND;
}

/* Repeats a failed write for `retry_ms`, and at least once, because one write can use up that time. */
static enum err write_record(const struct run_attempt *attempt, int64_t retry_ms,
                             char reason[ELECTION_TEXT_BYTES])
{
    char text[JOB_RECORD_BYTES];
    struct mono deadline = mono_add_ms(clock_mono(&clock_system), retry_ms);
    job_record_format(&attempt->record, text);
    for (bool is_retry = false;; is_retry = true) {
        enum err err = job_write_checkpoint(attempt->leadership->election, attempt->token, text, reason);
        if (err == EA_OK || is_lease_lost(err) ||
            (is_retry && !mono_before(clock_mono(&clock_system), deadline))) {
            return err;
        }
        (void)poll(NULL, 0, RECORD_RETRY_MS);
    }
}

void attempt_restore(struct run_attempt *attempt, uint64_t token)
{
    const struct run_state *run = attempt->leadership->run;
    enum plan_action action = attempt->decision.action;
    char reason[ELECTION_TEXT_BYTES];
    if (attempt->was_listed || (action != PLAN_SKIP && action != PLAN_PAUSED)) {
        return;
    }
    plan_restore(&run->plan, &attempt->record, action == PLAN_SKIP);
    attempt->token = token;
    if (write_record(attempt, 0, reason) != EA_OK) {
        run_log(run, RUN_ALWAYS, "cannot list the retired job \"%s\" again: %s", run->election, reason);
    }
    attempt->token = 0; /* no attempt has begun */
}

static void start_record(struct run_attempt *attempt, uint64_t token, uint32_t number)
{
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host);
    plan_start(&attempt->leadership->run->plan, &attempt->record, number, host, clock_wall(&clock_system));
    attempt->token = token;
}

/* Names the run that a late start makes up for, because the user may expect it to count as the next run. */
static void report_late_start(const struct run_state *run)
{
    char current[LABEL_BYTES];
    char next[LABEL_BYTES];
    run_log(run, RUN_ALWAYS, "late start of job \"%s\": it counts as %s, and does not replace %s",
            run->election, period_label(&run->plan, &run->plan.current, current),
            period_label(&run->plan, &run->plan.next, next));
}

static bool is_store_reachable(const struct run_attempt *attempt)
{
    char text[ELECTION_TEXT_BYTES];
    enum err err = job_read_checkpoint(attempt->leadership->election, text);
    return err == EA_OK || err == EA_NOT_FOUND;
}

/*
 * During an outage, this host could not release its lease to other hosts, so it retries while that lease lasts. The
 * last write follows a successful read, so that the end of the outage is not missed.
 */
static enum err write_start(struct run_attempt *attempt, char reason[ELECTION_TEXT_BYTES])
{
    const struct run_state *run = attempt->leadership->run;
    char text[JOB_RECORD_BYTES];
    /* The lease can outlast a term if only the record's requests fail. */
    struct mono end = mono_min(run->period_end, mono_add_ms(attempt->began, run->deadlines.term_ms));
    job_record_format(&attempt->record, text);
    for (bool is_last = false;;) {
        enum err err = job_write_checkpoint(attempt->leadership->election, attempt->token, text, reason);
        if (err == EA_OK || is_lease_lost(err) || err == EA_DENIED || is_last ||
            attempt->must_stop(attempt)) {
            return err;
        }
        (void)poll(NULL, 0, RECORD_RETRY_MS);
        struct mono now = clock_mono(&clock_system);
        is_last = !mono_before(now, mono_add_ms(attempt->began, START_RETRY_MS)) &&
                  (!mono_before(now, end) || is_store_reachable(attempt));
    }
}

enum err attempt_begin(struct run_attempt *attempt, uint64_t token, char reason[ELECTION_TEXT_BYTES])
{
    const struct run_state *run = attempt->leadership->run;
    if (run->plan.is_late && attempt->token == 0) {
        report_late_start(run);
    }
    attempt->began = clock_mono(&clock_system);
    start_record(attempt, token, attempt->decision.attempts + 1);
    attempt->begun = attempt->record.attempt;
    return write_start(attempt, reason);
}

/* Ends the record's attempt as a failure that does not count against --attempts. */
static void fail_uncounted(struct run_attempt *attempt, enum job_result result, int status)
{
    const struct run_state *run = attempt->leadership->run;
    attempt->record.attempt.number = attempt->decision.attempts;
    attempt->record.attempt.result = result;
    attempt->record.attempt.status = status;
    plan_finish(&run->plan, &attempt->record, run->candidate, clock_wall(&clock_system));
}

void attempt_withdraw(struct run_attempt *attempt)
{
    const struct run_state *run = attempt->leadership->run;
    char text[JOB_RECORD_BYTES];
    char reason[ELECTION_TEXT_BYTES];
    if (attempt->begun.number == 0) {
        return;
    }
    fail_uncounted(attempt, JOB_RESULT_ABORTED, RUN_EXIT_UNAVAILABLE);
    job_record_format(&attempt->record, text);
    if (job_write_checkpoint(attempt->leadership->election, attempt->token, text, reason) != EA_OK) {
        run_log(run, RUN_VERBOSE, "cannot withdraw the attempt: %s", reason);
    }
}

enum err attempt_record_spawn_error(struct run_attempt *attempt, uint64_t token,
                                    char reason[ELECTION_TEXT_BYTES])
{
    start_record(attempt, token, attempt->decision.attempts);
    fail_uncounted(attempt, JOB_RESULT_FAILED, attempt->leadership->run->spawn_error);
    return write_record(attempt, 0, reason);
}

static void record_success(const struct run_attempt *attempt)
{
    const struct run_state *run = attempt->leadership->run;
    char reason[ELECTION_TEXT_BYTES];
    enum err err = write_record(attempt, run->deadlines.term_ms, reason);
    if (err != EA_OK) {
        run_log(run, RUN_ALWAYS, "cannot record the success: %s; the job may run again in this period",
                is_lease_lost(err) ? "lease lost" : reason);
    }
}

void attempt_end(struct run_attempt *attempt, enum job_result result, int status)
{
    const struct run_state *run = attempt->leadership->run;
    struct job_attempt *last = &attempt->record.attempt;
    char reason[ELECTION_TEXT_BYTES];
    attempt->begun.number = attempt->unstarted.number = 0;
    attempt->has_run = true;
    last->result = result;
    last->status = status;
    /* Other hosts add this to the recorded start to find the end, so it includes the write of the start. */
    last->duration_ms = mono_sub(clock_mono(&clock_system), attempt->began) / 1000;
    plan_finish(&run->plan, &attempt->record, run->candidate, clock_wall(&clock_system));
    if (result == JOB_RESULT_SUCCEEDED) {
        record_success(attempt);
        return;
    }
    /*
     * Log every failure immediately. By the end of the period, no electctl process may be running to report
     * it.
     */
    run_log(run, RUN_ALWAYS, "attempt %u of job \"%s\" failed with status %d", last->number, run->election,
            status);
    /*
     * Record the failure. An error here is harmless: an attempt without a recorded end is shown as "lost",
     * which also counts as a failure.
     */
    if (result != JOB_RESULT_LOST && write_record(attempt, 0, reason) != EA_OK) {
        run_log(run, RUN_VERBOSE, "cannot record the failure: %s", reason);
    }
}
