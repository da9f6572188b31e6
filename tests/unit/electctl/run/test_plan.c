/* Simulates invocations of a job against its stored record, with injected time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "electctl/run/plan.h"

#define MINUTE INT64_C(60)
#define HOUR   (60 * MINUTE)
#define DAY    (24 * HOUR)
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"

static char stored[JOB_RECORD_BYTES];

static void use_zone(const char *zone)
{
    assert_int_equal(setenv("TZ", zone, 1), 0);
    tzset();
}

static int reset(void **state)
{
    stored[0] = '\0';
    use_zone("UTC0");
    return 0;
}

/* A local time in 2026. The day may be past the end of the month. */
static time_t local(int month, int day, int hour, int minute)
{
    return mktime(&(struct tm){.tm_year = 126,
                               .tm_mon = month - 1,
                               .tm_mday = day,
                               .tm_hour = hour,
                               .tm_min = minute,
                               .tm_isdst = -1});
}

static struct wall wall(time_t t)
{
    return (struct wall){t * 1000000};
}

static struct job_plan scheduled(const char *expression, time_t at)
{
    struct cron cron;
    struct job_plan plan;
    assert_int_equal(cron_parse(str_of(expression), &cron, NULL), EA_OK);
    assert_true(plan_schedule(&plan, wall(at), &cron, expression));
    return plan;
}

static struct job_plan periodic(int64_t length_s, time_t at)
{
    struct job_plan plan;
    plan_once_per(&plan, wall(at), length_s);
    return plan;
}

static struct job_record record(void)
{
    struct job_record parsed;
    assert_int_equal(job_record_parse(str_of(stored), &parsed), stored[0] != '\0');
    return parsed;
}

/* If there is anything to do, runs the job for 10 s with this result. */
static struct plan_decision invoke_at(struct job_plan plan, time_t now, enum job_result result)
{
    struct job_record r = record();
    struct plan_decision decision = plan_decide(&plan, &r, now > plan.invoked.us / 1000000, wall(now));
    if (decision.action == PLAN_RUN) {
        plan_start(&plan, &r, decision.attempts + 1, "host", wall(now));
        r.attempt.result = result;
        r.attempt.duration_ms = result == JOB_RESULT_RUNNING ? 0 : 10000;
        plan_finish(&plan, &r, "candidate", wall(now + 10));
        job_record_format(&r, stored);
    }
    return decision;
}

static struct plan_decision invoke(struct job_plan plan, enum job_result result)
{
    return invoke_at(plan, plan.invoked.us / 1000000, result);
}

static struct plan_decision succeed(struct job_plan plan)
{
    return invoke(plan, JOB_RESULT_SUCCEEDED);
}

static enum job_state state_at(time_t now, bool has_leader)
{
    struct job_record r = record();
    return job_state(&r, has_leader, wall(now));
}

static void thirty_nights_with_jitter_have_thirty_successes(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    use_zone(BERLIN);
    for (int month = 3; month <= 10; month += 7) { /* across both clock changes */
        unsigned successes = 0;
        stored[0] = '\0';
        for (int night = 0; night < 30; night++) {
            for (int host = 0; host < 3; host++) {
                time_t at = local(month, 15 + night, 23, 59) + rng_range(&rng, -7, 2 * MINUTE);
                assert_int_equal(state_at(at, false), JOB_OK);
                struct plan_decision decision = succeed(scheduled("59 23 * * *", at));
                assert_int_equal(decision.action, host == 0 ? PLAN_RUN : PLAN_SKIP);
                assert_false(decision.future || decision.mismatch || decision.doubled || decision.missed);
                successes += decision.action == PLAN_RUN;
            }
        }
        assert_int_equal(successes, 30);
    }
}

static void period_includes_its_first_instant_and_not_its_end(void **state)
{
    time_t midnight = local(5, 4, 0, 0);
    assert_int_equal(succeed(periodic(DAY, midnight)).action, PLAN_RUN);
    assert_int_equal(succeed(periodic(DAY, midnight)).action, PLAN_SKIP);
    assert_int_equal(succeed(periodic(DAY, midnight + DAY - 1)).action, PLAN_SKIP);
    assert_int_equal(succeed(periodic(DAY, midnight + DAY)).action, PLAN_RUN);
}

static void start_is_at_most_five_minutes_early(void **state)
{
    assert_int_equal(scheduled("0 9,10 * * *", local(5, 1, 9, 55) - 1).current.at, local(5, 1, 9, 0));
    assert_int_equal(scheduled("0 9,10 * * *", local(5, 1, 9, 55)).current.at, local(5, 1, 10, 0));
    assert_int_equal(scheduled("0 9,10 * * *", local(5, 1, 10, 0)).length_ms, 23 * HOUR * 1000);
    assert_int_equal(scheduled("@monthly", local(5, 31, 23, 54)).current.at, local(5, 1, 0, 0));
    assert_int_equal(scheduled("@monthly", local(5, 31, 23, 59)).current.at, local(6, 1, 0, 0));
    assert_int_equal(scheduled("* * * * *", local(5, 1, 9, 0) + 29).current.at, local(5, 1, 9, 0));
    assert_int_equal(scheduled("* * * * *", local(5, 1, 9, 0) + 30).current.at, local(5, 1, 9, 1));
}

static void any_delay_gives_one_run_per_day(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (int day = 1; day <= 60; day++) {
        time_t first = local(5, day, 2, 0) + rng_range(&rng, 0, DAY - 6 * MINUTE);
        time_t second = rng_range(&rng, first, local(5, day + 1, 1, 54));
        struct plan_decision decision = succeed(scheduled("0 2 * * *", first));
        assert_true(decision.action == PLAN_RUN && !decision.missed && !decision.mismatch);
        assert_int_equal(succeed(scheduled("0 2 * * *", second)).action, PLAN_SKIP);
        assert_int_equal(state_at(second + 10, false), JOB_OK);
    }
}

static void first_late_start_is_not_overdue(void **state)
{
    invoke(scheduled("0 2 * * *", local(5, 1, 20, 0)), JOB_RESULT_RUNNING);
    assert_int_equal(state_at(local(5, 2, 8, 0), true), JOB_RUNNING);
    assert_int_equal(state_at(local(5, 2, 8, 1), true), JOB_OVERDUE);
}

static void grace_of_a_random_range_counts_from_its_end(void **state)
{
    for (int day = 1; day <= 3; day++) {
        struct job_plan plan = scheduled("~ 0~20 * * *", local(5, day, 20, 59));
        assert_int_equal(state_at(local(5, day, 20, 59), false), JOB_OK);
        assert_true(succeed(plan).action == PLAN_RUN && !plan.is_late);
    }
    assert_int_equal(record().due.us, wall(local(5, 4, 20, 59) + 12 * HOUR + 10).us);
}

static void retries_back_off_and_count_per_period(void **state)
{
    time_t now = local(5, 1, 2, 0);
    struct job_plan plan = scheduled("0 2 * * *", now);
    plan.attempts_max = 14;
    for (uint32_t n = 0; n < 14; n++, now += 10) {
        struct plan_decision decision = invoke_at(plan, now, JOB_RESULT_FAILED);
        assert_int_equal(decision.attempts, n);
        assert_int_equal(decision.backoff_ms, n == 0 ? 0 : n <= 10 ? 1000 << (n - 1) : 600000);
    }
    assert_int_equal(invoke_at(plan, now, JOB_RESULT_FAILED).action, PLAN_EXHAUSTED);
    assert_int_equal(invoke(scheduled("0 2 * * *", now), JOB_RESULT_FAILED).backoff_ms, 10000);
    struct plan_decision next = invoke(scheduled("0 2 * * *", local(5, 2, 2, 0)), JOB_RESULT_FAILED);
    assert_true(next.action == PLAN_RUN && next.attempts == 0 && next.backoff_ms == 0 && next.missed);
    assert_int_equal(invoke_at(plan, local(5, 2, 2, 1), JOB_RESULT_FAILED).action, PLAN_SUPERSEDED);
}

static void hung_lost_and_missed_runs_become_overdue(void **state)
{
    succeed(scheduled("0 2 * * *", local(5, 1, 2, 0)));
    assert_int_equal(state_at(local(5, 2, 14, 0) + 10, false), JOB_OK);
    assert_int_equal(state_at(local(5, 2, 14, 0) + 11, false), JOB_OVERDUE);
    invoke(scheduled("0 2 * * *", local(5, 2, 2, 0)), JOB_RESULT_RUNNING);
    assert_int_equal(state_at(local(5, 2, 3, 0), true), JOB_RUNNING);
    assert_int_equal(state_at(local(5, 2, 3, 0), false), JOB_FAILED);
    assert_int_equal(state_at(local(5, 2, 15, 0), true), JOB_OVERDUE);
    invoke(scheduled("0 2 * * *", local(5, 3, 2, 0)), JOB_RESULT_FAILED);
    assert_int_equal(state_at(local(5, 3, 3, 0), false), JOB_OVERDUE);
    succeed(scheduled("0 2 * * *", local(5, 3, 4, 0)));
    assert_int_equal(state_at(local(5, 3, 5, 0), false), JOB_OK);
}

static void grace_covers_the_weekend_of_a_daily_period(void **state)
{
    struct job_plan friday = periodic(DAY, local(5, 1, 2, 0));
    succeed(friday);
    assert_true(succeed(periodic(DAY, local(5, 3, 0, 0))).missed);
    stored[0] = '\0';
    friday.grace_ms = 2 * DAY * 1000;
    succeed(friday);
    assert_int_equal(state_at(local(5, 4, 2, 0), false), JOB_OK);
    assert_false(succeed(periodic(DAY, local(5, 4, 2, 0))).missed);
}

static void first_run_past_midnight_is_not_overdue(void **state)
{
    invoke(periodic(DAY, local(5, 1, 23, 0)), JOB_RESULT_RUNNING);
    assert_int_equal(state_at(local(5, 2, 4, 0), true), JOB_RUNNING);
}

static void wrong_clock_has_no_lasting_effect(void **state)
{
    static const int64_t errors[] = {4 * MINUTE, 365 * DAY, -365 * DAY};
    for (size_t i = 0; i < 2 * ARRAY_LENGTH(errors); i++) {
        time_t now = local(5, 1, 12, 0);
        succeed(periodic(MINUTE, now + errors[i / 2]));
        if (i % 2 == 1) { /* a failure must also replace the wrong times */
            assert_int_equal(invoke(periodic(MINUTE, now + MINUTE), JOB_RESULT_FAILED).future,
                             errors[i / 2] > 0);
        }
        for (int minute = 1; minute < 7; minute++) {
            assert_int_equal(succeed(periodic(MINUTE, now + minute * MINUTE)).action, PLAN_RUN);
            assert_int_equal(state_at(now + minute * MINUTE + 20, false), JOB_OK);
        }
        stored[0] = '\0';
    }
    succeed(periodic(DAY, local(12, 1, 0, 0)));
    assert_int_equal(state_at(local(5, 1, 0, 0), false), JOB_OVERDUE);
}

static void slightly_fast_clock_does_not_repeat_the_job(void **state)
{
    succeed(periodic(HOUR, local(5, 1, 12, 1)));
    assert_int_equal(succeed(periodic(HOUR, local(5, 1, 11, 59))).action, PLAN_SKIP);
}

static void doubled_runs_and_disagreements_are_detected(void **state)
{
    succeed(periodic(DAY, local(5, 1, 23, 59)));
    assert_true(succeed(periodic(DAY, local(5, 2, 0, 1))).doubled);
    struct plan_decision decision = succeed(periodic(DAY, local(5, 3, 0, 1)));
    assert_false(decision.doubled || decision.mismatch || decision.missed);
    assert_true(succeed(periodic(12 * HOUR, local(5, 3, 0, 2))).mismatch);
    succeed(periodic(DAY, local(5, 4, 2, 0)));
    use_zone("EST5");
    assert_true(succeed(periodic(DAY, local(5, 4, 2, 0))).mismatch);
    succeed(scheduled("0  2 * * *", local(5, 5, 2, 0)));
    assert_false(succeed(scheduled("0 2 * * *", local(5, 5, 2, 1))).mismatch);
    use_zone("UTC0");
    assert_true(succeed(scheduled("0 2 * * *", local(5, 6, 2, 0))).mismatch);
}

static void set_controls(time_t paused_until, time_t requested, enum job_runner runner)
{
    struct job_record r = record();
    r.paused_until = wall(paused_until);
    r.requested = wall(requested);
    r.runner = runner;
    job_record_format(&r, stored);
}

static struct job_plan night(int day)
{
    return scheduled("0 2 * * *", local(5, day, 2, 0));
}

static void pause_postpones_a_run_and_excuses_missed_ones(void **state)
{
    succeed(night(1));
    set_controls(local(5, 3, 3, 0), 0, JOB_RUNNER_COMMAND);
    assert_int_equal(succeed(night(1)).action, PLAN_SKIP);
    assert_int_equal(succeed(night(3)).action, PLAN_PAUSED);
    struct plan_decision decision = invoke_at(night(3), local(5, 3, 3, 0), JOB_RESULT_FAILED);
    assert_true(decision.action == PLAN_RUN && !decision.missed && record().paused_until.us != 0);
    assert_true(succeed(night(5)).missed);
    assert_int_equal(record().paused_until.us, 0);
}

static void runs_maintain_the_history_and_the_request(void **state)
{
    invoke(night(1), JOB_RESULT_FAILED);
    invoke(night(2), JOB_RESULT_TIMEOUT);
    assert_int_equal(record().last_failure.result, JOB_RESULT_NONE);
    set_controls(0, local(5, 3, 2, 0), JOB_RUNNER_SERVICE);
    succeed(night(2));
    assert_int_not_equal(record().requested.us, 0);
    succeed(night(3));
    struct job_record r = record();
    assert_string_equal(r.history, "fr");
    assert_int_equal(r.last_failure.result, JOB_RESULT_TIMEOUT);
    assert_int_equal(r.runner, JOB_RUNNER_COMMAND);
    assert_int_equal(r.next.us, wall(local(5, 4, 2, 0)).us);
    assert_int_equal(r.requested.us, 0);
}

static void requested_run_is_no_disagreement(void **state)
{
    static const struct {
        enum job_runner runner;
        int64_t offset_s;
        bool mismatch;
    } rows[] = {{JOB_RUNNER_SERVICE, HOUR + 1, false},
                {JOB_RUNNER_SERVICE, HOUR, true},
                {JOB_RUNNER_COMMAND, HOUR + 1, true}};
    struct job_plan plan = night(2);
    succeed(night(1));
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_record r = record();
        r.runner = rows[i].runner;
        r.attempt.period = wall(local(5, 1, 2, 0) + rows[i].offset_s);
        assert_int_equal(plan_decide(&plan, &r, false, plan.invoked).mismatch, rows[i].mismatch);
    }
}

static void fill(struct rng *rng, char *field, size_t size)
{
    char text[512];
    size_t n = rng_below(rng, 2) == 0 ? sizeof text - 1 : rng_below(rng, 40);
    for (size_t i = 0; i < n; i++) {
        text[i] = (char)rng_range(rng, 1, 255);
    }
    text[n] = '\0';
    job_text_set(field, size, text);
}

static void record_fits_and_parses_with_any_texts(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    succeed(scheduled("0 2 * * *", local(5, 1, 2, 0)));
    for (unsigned i = 0; i < 300; i++) {
        struct job_record r = record();
        fill(&rng, r.schedule, sizeof r.schedule);
        fill(&rng, r.success.host, sizeof r.success.host);
        fill(&rng, r.success.candidate, sizeof r.success.candidate);
        fill(&rng, r.attempt.host, sizeof r.attempt.host);
        r.attempt.duration_ms = rng_range(&rng, 0, INT32_MAX);
        r.due.us = rng_range(&rng, 1000, INT64_C(4000000000000)) * 1000;
        job_record_format(&r, stored);
        struct job_record parsed = record();
        assert_int_equal(parsed.due.us, r.due.us);
        assert_int_equal(parsed.attempt.duration_ms, r.attempt.duration_ms);
        assert_true(str_is_utf8(str_of(parsed.success.candidate)));
        assert_false(job_record_parse(str_from(stored, rng_below(&rng, strlen(stored))), &parsed));
    }
}

static void other_checkpoints_are_not_jobs(void **state)
{
    static const char *const texts[] = {"", "offset=42", "[]", "{\"job\":\"import\"}",
                                        "{\"invoked_at\":\"2026-01-01T00:00:00Z\"}"};
    for (size_t i = 0; i < ARRAY_LENGTH(texts); i++) {
        struct job_record r;
        assert_false(job_record_parse(str_of(texts[i]), &r));
    }
}

static void only_a_long_schedule_is_compared_as_a_prefix(void **state)
{
    static const struct {
        size_t length;
        char first;
        bool mismatch;
    } rows[] = {{40, '0', true}, {41, '0', false}, {41, '5', true}};
    struct job_plan plan = scheduled("0 1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17 * * *", local(5, 1, 2, 0));
    succeed(plan);
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_record r = record();
        r.schedule[0] = rows[i].first;
        r.schedule[rows[i].length] = '\0';
        assert_int_equal(plan_decide(&plan, &r, false, plan.invoked).mismatch, rows[i].mismatch);
    }
}

static void outdated_due_time_is_replaced_without_a_warning(void **state)
{
    static const struct {
        const char *schedule;
        int attempt_day;
        bool forgotten;
        bool missed;
    } rows[] = {
        {"0 2 * * *", 1, false, true},
        {"0 2 * * *", 30, false, false},
        {"0 2 * * *", 1, true, false},
        {"0 3 * * *", 1, false, false},
    };
    struct job_plan plan = night(5);
    succeed(night(1));
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_record r = record();
        job_text_set(r.schedule, sizeof r.schedule, rows[i].schedule);
        r.attempt.invoked = night(rows[i].attempt_day).invoked;
        r.forgotten = rows[i].forgotten;
        assert_int_equal(plan_decide(&plan, &r, false, plan.invoked).missed, rows[i].missed);
        plan_start(&plan, &r, 1, "host", plan.invoked);
        assert_int_equal(r.due.us, rows[i].missed ? record().due.us : wall(local(5, 5, 14, 0)).us);
    }
}

static void an_attempt_records_what_follows_a_failure(void **state)
{
    static const struct {
        uint32_t number;
        uint32_t limit;
        enum job_result result;
        int32_t retry_after_ms;
        uint32_t max_attempts;
    } rows[] = {
        {1, 0, JOB_RESULT_RUNNING, 1000}, {2, 3, JOB_RESULT_FAILED, 2500}, {9, 0, JOB_RESULT_FAILED, 10500},
        {3, 3, JOB_RESULT_RUNNING, 0, 3}, {3, 3, JOB_RESULT_FAILED, 0, 3}, {3, 3, JOB_RESULT_SUCCEEDED},
        {0, 3, JOB_RESULT_FAILED},
    };
    const struct wall now = wall(1800000000);
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_plan plan;
        struct job_record r = {.retry = {{1}, 1}};
        plan_once_per(&plan, now, 86400);
        plan.attempts_max = rows[i].limit;
        plan_start(&plan, &r, rows[i].number, "host", now);
        if (rows[i].result != JOB_RESULT_RUNNING) {
            r.attempt.result = rows[i].result;
            r.attempt.duration_ms = 500;
            plan_finish(&plan, &r, "candidate", now);
        }
        assert_int_equal(r.retry.at.us,
                         rows[i].retry_after_ms != 0 ? now.us + rows[i].retry_after_ms * INT64_C(1000) : 0);
        assert_int_equal(r.retry.max_attempts, rows[i].max_attempts);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_attempt_records_what_follows_a_failure),
        cmocka_unit_test_setup(thirty_nights_with_jitter_have_thirty_successes, reset),
        cmocka_unit_test_setup(period_includes_its_first_instant_and_not_its_end, reset),
        cmocka_unit_test_setup(start_is_at_most_five_minutes_early, reset),
        cmocka_unit_test_setup(any_delay_gives_one_run_per_day, reset),
        cmocka_unit_test_setup(first_late_start_is_not_overdue, reset),
        cmocka_unit_test_setup(grace_of_a_random_range_counts_from_its_end, reset),
        cmocka_unit_test_setup(retries_back_off_and_count_per_period, reset),
        cmocka_unit_test_setup(hung_lost_and_missed_runs_become_overdue, reset),
        cmocka_unit_test_setup(grace_covers_the_weekend_of_a_daily_period, reset),
        cmocka_unit_test_setup(first_run_past_midnight_is_not_overdue, reset),
        cmocka_unit_test_setup(wrong_clock_has_no_lasting_effect, reset),
        cmocka_unit_test_setup(slightly_fast_clock_does_not_repeat_the_job, reset),
        cmocka_unit_test_setup(doubled_runs_and_disagreements_are_detected, reset),
        cmocka_unit_test_setup(pause_postpones_a_run_and_excuses_missed_ones, reset),
        cmocka_unit_test_setup(runs_maintain_the_history_and_the_request, reset),
        cmocka_unit_test_setup(requested_run_is_no_disagreement, reset),
        cmocka_unit_test_setup(record_fits_and_parses_with_any_texts, reset),
        cmocka_unit_test_setup(other_checkpoints_are_not_jobs, reset),
        cmocka_unit_test_setup(only_a_long_schedule_is_compared_as_a_prefix, reset),
        cmocka_unit_test_setup(outdated_due_time_is_replaced_without_a_warning, reset),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
