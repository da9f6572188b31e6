/* The definitions in this file replace the store and the log, so the linker omits the real ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "client/job.h"
#include "electctl/run/attempt.h"

#define DAY_S INT64_C(86400)
#define TOKEN 7

static struct attempt_fixture {
    int64_t elapsed_s;
    char stored[ELECTION_TEXT_BYTES];
    enum err errors[10]; /* The results of the next writes. Each write takes a second. */
    size_t writes;
    int64_t outage_end_s; /* Until then, reads fail. */
    int64_t stop_s;       /* When a signal arrives or the lease ends, or 0. */
    char mailed[2048];    /* The messages that are printed even without a terminal. */
    struct run_state run;
    struct leadership leadership;
    struct run_attempt attempt;
    char reason[ELECTION_TEXT_BYTES];
} fixture;

static struct mono fake_mono(void *arg)
{
    return (struct mono){fixture.elapsed_s * 1000000};
}

static struct wall fake_wall(void *arg)
{
    return (struct wall){(20000 * DAY_S + fixture.elapsed_s) * 1000000};
}

/* The linker substitutes this for clock_system. */
const struct clock fake_clock __asm__("__wrap_clock_system") = {fake_mono, fake_wall};

void run_log(const struct run_state *run, enum run_log_level level, const char *format, ...)
{
    size_t n = strlen(fixture.mailed);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(fixture.mailed + n, level == RUN_ALWAYS ? sizeof fixture.mailed - n : 0, format, args);
    va_end(args);
}

enum err job_read_checkpoint(struct election *e, char out[ELECTION_TEXT_BYTES])
{
    if (fixture.outage_end_s > 0 && fixture.elapsed_s < fixture.outage_end_s) {
        return EA_UNAVAILABLE;
    }
    memcpy(out, fixture.stored, sizeof fixture.stored);
    return out[0] != '\0' ? EA_OK : EA_NOT_FOUND;
}

enum err job_write_checkpoint(struct election *e, uint64_t token, const char *text,
                              char out[ELECTION_TEXT_BYTES])
{
    assert_int_equal(token, TOKEN);
    assert_true(fixture.writes < ARRAY_LENGTH(fixture.errors));
    enum err err = fixture.errors[fixture.writes++];
    fixture.elapsed_s++;
    (void)snprintf(err == EA_OK ? fixture.stored : out, ELECTION_TEXT_BYTES, "%s",
                   err == EA_OK ? text : "no quorum");
    return err;
}

static void read_record(void)
{
    assert_int_equal(attempt_read(&fixture.attempt, fixture.reason), EA_OK);
}

static bool must_stop(struct run_attempt *attempt)
{
    return fixture.elapsed_s == fixture.stop_s;
}

/* Starts a new process at this time, which reads the record. */
static void invoke(int64_t at_s, int64_t once_per_s)
{
    fixture.elapsed_s = at_s;
    fixture.run = (struct run_state){.election = "backup", .deadlines.term_ms = 2000};
    fixture.leadership.run = &fixture.run;
    fixture.attempt = (struct run_attempt){.leadership = &fixture.leadership, .must_stop = must_stop};
    plan_once_per(&fixture.run.plan, fake_wall(NULL), once_per_s);
    read_record();
}

static void begin(void)
{
    assert_int_equal(attempt_begin(&fixture.attempt, TOKEN, fixture.reason), EA_OK);
    fixture.writes = 0;
}

static void begin_first_attempt(int64_t at_s)
{
    fixture = (struct attempt_fixture){0};
    assert_int_equal(setenv("TZ", "UTC0", 1), 0);
    tzset();
    invoke(at_s, DAY_S);
    begin();
}

/* Expects a message that contains `text`, or none if it is empty. */
static void expect_mail(const char *text)
{
    if (text[0] == '\0' || strstr(fixture.mailed, text) == NULL) {
        assert_string_equal(fixture.mailed, text);
    }
    fixture.mailed[0] = '\0';
}

static void a_start_is_written_again_for_5_seconds_and_during_an_outage(void **state)
{
    static const struct {
        enum err err;
        size_t failures;
        int64_t outage_end_s;
        int64_t stop_s;
        int64_t period_end_s;
        int64_t term_s;
        size_t writes;
    } rows[] = {
        {EA_EXHAUSTED, 5, 0, 0, 60, 60, 6},   {EA_EXHAUSTED, 9, 0, 0, 60, 60, 6},
        {EA_UNAVAILABLE, 8, 8, 0, 60, 60, 9}, {EA_UNAVAILABLE, 9, 60, 7, 60, 60, 7},
        {EA_UNAVAILABLE, 9, 60, 0, 6, 60, 7}, {EA_UNAVAILABLE, 9, 60, 0, 60, 7, 8},
        {EA_DENIED, 9, 0, 0, 60, 60, 1},      {EA_HELD, 9, 0, 0, 60, 60, 1},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        fixture = (struct attempt_fixture){.stop_s = rows[i].stop_s};
        invoke(0, DAY_S);
        fixture.outage_end_s = rows[i].outage_end_s;
        fixture.run.deadlines.term_ms = rows[i].term_s * 1000;
        fixture.run.period_end.us = rows[i].period_end_s * 1000000;
        for (size_t n = 0; n < rows[i].failures; n++) {
            fixture.errors[n] = rows[i].err;
        }
        enum err err = attempt_begin(&fixture.attempt, TOKEN, fixture.reason);
        assert_int_equal(fixture.writes, rows[i].writes);
        assert_int_equal(err, rows[i].writes > rows[i].failures ? EA_OK : rows[i].err);
    }
}

static void a_result_is_written_again_once_and_a_success_for_one_term(void **state)
{
    static const struct {
        enum job_result result;
        int term_s;
        enum err errors[3];
        enum job_result stored;
        size_t writes;
        const char *mail;
    } rows[] = {
        {JOB_RESULT_SUCCEEDED, 2, {EA_OK}, JOB_RESULT_SUCCEEDED, 1, ""},
        {JOB_RESULT_SUCCEEDED, 1, {EA_TIMEOUT}, JOB_RESULT_SUCCEEDED, 2, ""},
        {JOB_RESULT_SUCCEEDED, 3, {EA_TIMEOUT, EA_TIMEOUT}, JOB_RESULT_SUCCEEDED, 3, ""},
        {JOB_RESULT_SUCCEEDED, 2, {EA_TIMEOUT, EA_TIMEOUT}, JOB_RESULT_RUNNING, 2, "success: no quorum"},
        {JOB_RESULT_SUCCEEDED, 2, {EA_HELD}, JOB_RESULT_RUNNING, 1, "success: lease lost"},
        {JOB_RESULT_SUCCEEDED, 2, {EA_NOT_FOUND}, JOB_RESULT_RUNNING, 1, "success: lease lost"},
        {JOB_RESULT_FAILED, 2, {EA_OK}, JOB_RESULT_FAILED, 1, "failed with status 1"},
        {JOB_RESULT_FAILED, 1, {EA_TIMEOUT}, JOB_RESULT_FAILED, 2, "failed with status 1"},
        {JOB_RESULT_FAILED, 3, {EA_TIMEOUT, EA_TIMEOUT}, JOB_RESULT_RUNNING, 2, "failed with status 1"},
        {JOB_RESULT_LOST, 2, {EA_OK}, JOB_RESULT_RUNNING, 0, "failed with status 1"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_first_attempt(0);
        fixture.run.deadlines.term_ms = rows[i].term_s * INT64_C(1000);
        memcpy(fixture.errors, rows[i].errors, sizeof rows[i].errors);
        attempt_end(&fixture.attempt, rows[i].result, rows[i].result != JOB_RESULT_SUCCEEDED);
        read_record();
        assert_int_equal(fixture.attempt.record.attempt.result, rows[i].stored);
        assert_int_equal(fixture.writes, rows[i].writes);
        expect_mail(rows[i].mail);
    }
}

static void an_own_attempt_that_never_ran_is_not_counted(void **state)
{
    static const struct {
        bool has_run;
        uint32_t stored_number;
        int64_t started_later_us;
        uint32_t counted;
    } rows[] = {{false, 1, 0, 0}, {true, 1, 0, 1}, {false, 2, 0, 2}, {false, 1, 1000, 1}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_first_attempt(0);
        struct job_record record = fixture.attempt.record;
        if (rows[i].has_run) {
            attempt_end(&fixture.attempt, JOB_RESULT_LOST, 1);
        }
        record.attempt.number = rows[i].stored_number;
        record.attempt.started.us += rows[i].started_later_us;
        job_record_format(&record, fixture.stored);
        for (int reads = 0; reads < 3; reads++) {
            read_record();
            assert_int_equal(fixture.attempt.decision.attempts, rows[i].counted);
        }
    }
}

static void a_warning_is_printed_once(void **state)
{
    static const struct {
        enum job_result first;
        int64_t at_s;
        int64_t once_per_s;
        const char *mail;
    } rows[] = {
        {JOB_RESULT_SUCCEEDED, DAY_S - 1, DAY_S, ""},
        {JOB_RESULT_SUCCEEDED, 2 * DAY_S - 60, DAY_S, ""},
        {JOB_RESULT_SUCCEEDED, DAY_S, DAY_S, "runs twice around a period boundary"},
        {JOB_RESULT_SUCCEEDED, -5 * DAY_S, DAY_S, "recorded in the future"},
        {JOB_RESULT_SUCCEEDED, DAY_S - 1, 3600, "hosts disagree"},
        {JOB_RESULT_SUCCEEDED, 3 * DAY_S, DAY_S, "last success: 2024-10-04T23:59"},
        {JOB_RESULT_FAILED, 3 * DAY_S, DAY_S, "last success: none"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        begin_first_attempt(DAY_S - 60);
        attempt_end(&fixture.attempt, rows[i].first, 0);
        fixture.mailed[0] = '\0';
        invoke(rows[i].at_s, rows[i].once_per_s);
        expect_mail(rows[i].mail);
        read_record();
        expect_mail("");
    }
}

static void a_late_start_is_reported_for_the_first_attempt(void **state)
{
    begin_first_attempt(0);
    invoke(60, DAY_S);
    fixture.run.plan.is_late = true;
    begin();
    expect_mail("late start");
    begin();
    expect_mail("");
}

static void a_checkpoint_that_is_not_a_record_is_rejected(void **state)
{
    static const char *const texts[] = {"page-8120", "{\"page\":41}", "{\"job\":{\"schedule\":\"0 2"};
    for (size_t i = 0; i < ARRAY_LENGTH(texts); i++) {
        begin_first_attempt(0);
        (void)snprintf(fixture.stored, sizeof fixture.stored, "%s", texts[i]);
        assert_int_equal(attempt_read(&fixture.attempt, fixture.reason), EA_CORRUPT);
        assert_non_null(strstr(fixture.reason, "not a job record"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_start_is_written_again_for_5_seconds_and_during_an_outage),
        cmocka_unit_test(a_result_is_written_again_once_and_a_success_for_one_term),
        cmocka_unit_test(an_own_attempt_that_never_ran_is_not_counted),
        cmocka_unit_test(a_checkpoint_that_is_not_a_record_is_rejected),
        cmocka_unit_test(a_warning_is_printed_once),
        cmocka_unit_test(a_late_start_is_reported_for_the_first_attempt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
