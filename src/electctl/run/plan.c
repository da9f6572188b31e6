#include "electctl/run/plan.h"

#include <ctype.h>
#include <stdio.h>

#include "config/value.h"

#define SECOND_US      INT64_C(1000000)
#define DAY_S          INT64_C(86400)
#define GRACE_MAX_MS   (DAY_S / 2 * 1000)
#define SKEW_MAX_MS    INT64_C(300000)
#define BACKOFF_MIN_MS INT64_C(1000)
#define BACKOFF_MAX_MS INT64_C(600000)
/*
 * A new invocation waits at most this long before it retries the failed attempt of an earlier invocation.
 * With a longer wait, invocations that cron starts every minute would pile up.
 */
#define FIRST_BACKOFF_MAX_MS INT64_C(10000)
/* a stored schedule longer than this might have been truncated, so it is compared as a prefix */
#define TEXT_CUT_BYTES 40

static int64_t min(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* --- periods --- */

static struct plan_period aligned_period(time_t t, int64_t length_s)
{
    struct period span = once_per_period(t, length_s);
    return (struct plan_period){
        .at = span.start, .span = span, .expected = span.end, .grace_ms = length_s * 100};
}

void plan_once_per(struct job_plan *plan, struct wall invoked, int64_t length_s)
{
    char length[CONFIG_DURATION_BYTES];
    struct plan_period current = aligned_period(invoked.us / SECOND_US, length_s);
    *plan = (struct job_plan){.invoked = invoked,
                              .previous = aligned_period(current.span.start - 1, length_s),
                              .current = current,
                              .next = aligned_period(current.span.end, length_s),
                              .length_ms = length_s * 1000,
                              .is_once_per = true,
                              .grace_ms = -1};
    if (length_s % DAY_S == 0) {
        (void)snprintf(plan->text, sizeof plan->text, "once per %dd", (int)(length_s / DAY_S));
    } else {
        (void)snprintf(plan->text, sizeof plan->text, "once per %s",
                       config_duration_text(length_s * SECOND_US, length));
    }
}

/*
 * Returns the earliest start that belongs to the scheduled time `at`. A start can be hours late, but only a
 * clock difference makes it early. A larger allowance would let a late start replace the next run.
 */
static time_t earliest_start(time_t previous, time_t at)
{
    return at - min((at - previous + 1) / 2, SKEW_MAX_MS / 1000);
}

/* Returns the period of the run at times[1], given three consecutive scheduled times. */
static struct plan_period scheduled_period(const struct cron *cron, const time_t times[3])
{
    return (struct plan_period){
        .at = times[1],
        .span = {earliest_start(times[0], times[1]), earliest_start(times[1], times[2])},
        .expected = times[1] + cron->random_delay_s,
        .grace_ms = min((times[2] - times[1]) * 500, GRACE_MAX_MS)};
}

/*
 * Stores the expression in plan->text, with each run of white space reduced to one space. Hosts compare this
 * text to detect different schedules, and spacing must not count as a difference.
 */
static void set_text(struct job_plan *plan, struct str expression)
{
    char text[CRON_BYTES_MAX + 1];
    size_t n = 0;
    for (size_t i = 0; i < expression.n && n < CRON_BYTES_MAX; i++) {
        if (!isspace((unsigned char)expression.p[i])) {
            text[n++] = expression.p[i];
        } else if (n > 0 && text[n - 1] != ' ') {
            text[n++] = ' ';
        }
    }
    text[n] = '\0';
    job_text_set(plan->text, sizeof plan->text, text);
}

bool plan_schedule(struct job_plan *plan, struct wall invoked, const struct cron *cron,
                   const char *expression)
{
    time_t now = invoked.us / SECOND_US;
    time_t times[6]; /* three scheduled times up to `now`, then three after `now`, in ascending order */
    for (int i = 0; i < 3; i++) {
        if (!cron_next(cron, i == 0 ? now : times[2 + i], &times[3 + i]) ||
            !cron_previous(cron, times[3 - i], &times[2 - i])) {
            return false;
        }
    }
    const time_t *current = &times[now < earliest_start(times[2], times[3]) ? 2 : 3];
    *plan = (struct job_plan){.invoked = invoked,
                              .previous = scheduled_period(cron, current - 2),
                              .current = scheduled_period(cron, current - 1),
                              .next = scheduled_period(cron, current),
                              .length_ms = (current[1] - current[0]) * 1000,
                              .is_late =
                                  now - (current[0] + cron->random_delay_s) > (current[1] - current[0]) / 2,
                              .grace_ms = -1};
    set_text(plan, str_trim(str_of(expression)));
    return true;
}

static bool contains(const struct plan_period *period, struct wall invoked)
{
    return invoked.us >= period->span.start * SECOND_US && invoked.us < period->span.end * SECOND_US;
}

/* --- decisions --- */

/*
 * Whether `invoked`, a time from the job's record, is too far in the future to trust. Such a time comes from
 * a host with a badly wrong clock. It must be ignored, or the job would not run until that time.
 *
 * A time that is only slightly ahead is trusted even if it lies in the next period, because small clock
 * differences are normal.
 */
static bool is_future(const struct job_plan *plan, struct wall invoked, struct wall now)
{
    return invoked.us >= plan->current.span.end * SECOND_US &&
           invoked.us > now.us + min(plan->length_ms / 2, SKEW_MAX_MS) * 1000;
}

static bool has_same_text(const struct job_plan *plan, const struct job_record *record)
{
    struct str ours = str_of(plan->text);
    struct str theirs = str_of(record->schedule);
    return theirs.n > TEXT_CUT_BYTES ? str_starts(ours, theirs) : str_eq(ours, theirs);
}

static bool is_mismatch(const struct job_plan *plan, const struct job_record *record)
{
    const struct job_attempt *attempt = &record->attempt;
    const struct plan_period *ours = contains(&plan->current, attempt->invoked)    ? &plan->current
                                     : contains(&plan->previous, attempt->invoked) ? &plan->previous
                                                                                   : NULL;
    /* No time zone explains a time between two minutes. It comes from `electctl jobs run`. */
    bool was_requested = record->runner == JOB_RUNNER_SERVICE && attempt->period.us % (60 * SECOND_US) != 0;
    return attempt->result != JOB_RESULT_NONE &&
           (!has_same_text(plan, record) ||
            (ours != NULL && !was_requested && attempt->period.us != ours->at * SECOND_US));
}

static int64_t backoff_after_ms(const struct job_plan *plan, const struct job_attempt *attempt,
                                int64_t max_ms)
{
    return min(BACKOFF_MIN_MS << min(attempt->number - 1, 20), min(plan->length_ms / 4, max_ms));
}

/*
 * Returns the remaining time of the exponential backoff after a failed attempt. The backoff starts when the
 * attempt ends. If the attempt has no recorded end because its host died, the backoff starts when the attempt
 * began.
 */
static int64_t remaining_backoff_ms(const struct job_plan *plan, const struct job_attempt *attempt,
                                    bool has_run, struct wall now)
{
    int64_t backoff_ms = backoff_after_ms(plan, attempt, has_run ? BACKOFF_MAX_MS : FIRST_BACKOFF_MAX_MS);
    int64_t left_ms = (attempt->started.us - now.us) / 1000 + attempt->duration_ms + backoff_ms;
    return left_ms < 0 ? 0 : min(left_ms, backoff_ms);
}

struct plan_decision plan_decide(const struct job_plan *plan, const struct job_record *record, bool has_run,
                                 struct wall now)
{
    const struct job_attempt *attempt = &record->attempt;
    struct wall succeeded = record->success.invoked;
    int64_t start_us = plan->current.span.start * SECOND_US;
    int64_t end_us = plan->current.span.end * SECOND_US;
    bool future_success = is_future(plan, succeeded, now);
    bool future_attempt = is_future(plan, attempt->invoked, now);
    struct plan_decision decision = {.action = PLAN_RUN,
                                     .future = future_success || future_attempt,
                                     .mismatch = is_mismatch(plan, record)};
    if (succeeded.us >= start_us && !future_success) {
        decision.action = PLAN_SKIP;
    } else if (attempt->invoked.us >= end_us && !future_attempt) {
        decision.action = PLAN_SUPERSEDED;
    } else if (contains(&plan->current, attempt->invoked)) {
        decision.attempts = attempt->number;
        decision.backoff_ms = attempt->number > 0 ? remaining_backoff_ms(plan, attempt, has_run, now) : 0;
        decision.action =
            plan->attempts_max > 0 && attempt->number >= plan->attempts_max ? PLAN_EXHAUSTED : PLAN_RUN;
    } else if (contains(&plan->previous, succeeded)) {
        decision.doubled = plan->is_once_per && plan->invoked.us - succeeded.us < plan->length_ms * 1000 / 4;
    } else {
        /*
         * The previous period had no success. Warn only if the job becomes overdue before the current period
         * ends. With a long --grace, it becomes overdue later than that.
         */
        decision.missed = record->due.us != 0 && record->due.us < end_us && !record->forgotten &&
                          !decision.future && !decision.mismatch &&
                          record->paused_until.us < plan->previous.span.start * SECOND_US;
    }
    if (decision.action == PLAN_RUN && job_is_paused(record, now)) {
        decision.action = PLAN_PAUSED;
    }
    return decision;
}

struct wall plan_retry_time(const struct job_record *record)
{
    const struct job_attempt *attempt = &record->attempt;
    const struct job_plan plan = {.length_ms = (record->next.us - attempt->period.us) / 1000};
    if (!job_result_is_failure(attempt->result) || attempt->number == 0 || plan.length_ms <= 0) {
        return (struct wall){0};
    }
    int64_t ms = attempt->duration_ms + backoff_after_ms(&plan, attempt, BACKOFF_MAX_MS);
    /* The invocation of the next period has no backoff. */
    return (struct wall){min(attempt->started.us + ms * 1000, record->next.us)};
}

/* --- updating the job's record --- */

static struct wall due_time(const struct job_plan *plan, const struct plan_period *period,
                            int64_t duration_ms)
{
    int64_t grace_ms = plan->grace_ms >= 0 ? plan->grace_ms : period->grace_ms + duration_ms;
    return (struct wall){period->expected * SECOND_US + grace_ms * 1000};
}

/* Returns the due time of a job that has no success under this schedule yet. */
static struct wall first_due_time(const struct job_plan *plan)
{
    /*
     * The default --grace includes the job's duration, which is not known yet. With --schedule, use 0 in its
     * place. With --once-per, use the time from the start of the period to this invocation.
     */
    int64_t duration_ms = plan->is_once_per ? plan->invoked.us / 1000 - plan->current.at * 1000 : 0;
    /* A first start can be almost a whole period late. Its grace then counts from the invocation. */
    struct plan_period period = plan->current;
    if (period.expected < plan->invoked.us / SECOND_US) {
        period.expected = plan->invoked.us / SECOND_US;
    }
    return due_time(plan, &period, duration_ms);
}

static void set_retry(const struct job_plan *plan, struct job_record *record)
{
    const struct job_attempt *attempt = &record->attempt;
    record->retry = (struct job_retry){.max_attempts = 0};
    if (attempt->result == JOB_RESULT_SUCCEEDED || attempt->number == 0) {
        return;
    }
    if (plan->attempts_max > 0 && attempt->number >= plan->attempts_max) {
        record->retry.max_attempts = plan->attempts_max;
    } else {
        /* A host that has not made an attempt yet has the shortest backoff. */
        int64_t ms = attempt->duration_ms + backoff_after_ms(plan, attempt, FIRST_BACKOFF_MAX_MS);
        record->retry.at.us = attempt->started.us + ms * 1000;
    }
}

void plan_restore(const struct job_plan *plan, struct job_record *record, bool has_succeeded)
{
    record->forgotten = false;
    record->overdue.us = 0;
    record->due = has_succeeded ? due_time(plan, &plan->next, 0) : first_due_time(plan);
    record->next.us = (has_succeeded ? plan->next.at : plan->current.at) * SECOND_US;
    job_text_set(record->schedule, sizeof record->schedule, plan->text);
}

void plan_start(const struct job_plan *plan, struct job_record *record, uint32_t number, const char *host,
                struct wall now)
{
    bool future =
        is_future(plan, record->success.invoked, now) || is_future(plan, record->attempt.invoked, now);
    if (is_future(plan, record->success.invoked, now)) {
        record->success = (struct job_success){.host = ""};
    }
    /*
     * record->due is the time at which the job becomes overdue. Normally only a success moves it, so that a
     * job that keeps failing does become overdue. Set it here only in these cases:
     *
     *   - The job is new.
     *   - The job was removed with `jobs forget`.
     *   - The record is dated in the future.
     *   - The schedule has changed.
     */
    if (record->due.us == 0 || record->forgotten || future || !has_same_text(plan, record)) {
        record->due = first_due_time(plan);
        record->overdue.us = 0;
    }
    record->forgotten = false;
    record->runner = JOB_RUNNER_COMMAND;
    record->next.us = plan->next.at * SECOND_US;
    struct job_attempt attempt = {.result = JOB_RESULT_RUNNING,
                                  .number = number,
                                  .period = {plan->current.at * SECOND_US},
                                  .invoked = plan->invoked,
                                  .started = now};
    job_text_set(attempt.host, sizeof attempt.host, host);
    job_replace_attempt(record, &attempt);
    set_retry(plan, record);
    job_text_set(record->schedule, sizeof record->schedule, plan->text);
}

void plan_finish(const struct job_plan *plan, struct job_record *record, const char *candidate,
                 struct wall now)
{
    set_retry(plan, record);
    if (record->attempt.result == JOB_RESULT_SUCCEEDED) {
        record->success = (struct job_success){.invoked = plan->invoked, .finished = now};
        job_text_set(record->success.host, sizeof record->success.host, record->attempt.host);
        job_text_set(record->success.candidate, sizeof record->success.candidate, candidate);
        record->due = due_time(plan, &plan->next, record->attempt.duration_ms);
        record->overdue.us = 0; /* of a service that shares the job */
        record->paused_until.us = 0;
        if (record->requested.us <= record->attempt.period.us) {
            record->requested.us = 0;
        }
    } else {
        record->last_failure = (struct job_attempt){.result = JOB_RESULT_NONE};
    }
}
