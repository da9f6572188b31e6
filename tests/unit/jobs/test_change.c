/* The changes that an operator's commands and `electctl run` make to a job's record. */
#include "jobs/change.h"
#include "support.h"

#define SERVICE  .runner = JOB_RUNNER_SERVICE
#define COMMAND  .runner = JOB_RUNNER_COMMAND
#define PAUSE_US 60000000

#define LOCAL_ATTEMPT(result_, number_) \
    {.result = JOB_RESULT_##result_, .number = (number_), .period = AT(60), .local = AT(3660)}

static void check_record(const char *row, const struct job_record *actual, const struct job_record *expected)
{
    char texts[2][JOB_RECORD_BYTES];
    job_record_format(actual, texts[0]);
    job_record_format(expected, texts[1]);
    check_text(row, texts[0], texts[1]);
}

static void actions_change_the_record(void **state)
{
    static const struct {
        const char *name;
        enum job_action action;
        struct job_record before;
        struct job_record after;
    } rows[] = {
        {"first run", JOB_ACTION_RUN, {SERVICE}, {SERVICE, .requested = AT(1000)}},
        {"attempt in this second",
         JOB_ACTION_RUN,
         {SERVICE, .attempt = ATTEMPT(SUCCEEDED, 1, 1000, 1)},
         {SERVICE, .attempt = ATTEMPT(SUCCEEDED, 1, 1000, 1), .requested = AT(1001)}},
        {"success in the future",
         JOB_ACTION_RUN,
         {SERVICE, .success = SUCCESS(1003.5, 1004)},
         {SERVICE, .success = SUCCESS(1003.5, 1004), .requested = AT(1004)}},
        {"failed",
         JOB_ACTION_RUN,
         {SERVICE, .attempt = ATTEMPT(FAILED, 7, 60, 70)},
         {SERVICE, .attempt = ATTEMPT(FAILED, 0, 60, 70), .requested = AT(60)}},
        {"lost",
         JOB_ACTION_RUN,
         {SERVICE, .attempt = ATTEMPT(RUNNING, 1, 60, 70), .requested = AT(60)},
         {SERVICE, .attempt = ATTEMPT(RUNNING, 0, 60, 70), .requested = AT(60)}},
        {"pending request",
         JOB_ACTION_RUN,
         {SERVICE, .attempt = ATTEMPT(FAILED, 7, 60, 70), .requested = AT(61)},
         {SERVICE, .attempt = ATTEMPT(FAILED, 7, 60, 70), .requested = AT(61)}},
        {"pause",
         JOB_ACTION_PAUSE,
         {SERVICE, .due = AT(5), .requested = AT(9)},
         {SERVICE, .due = AT(5), .requested = AT(9), .paused_until = AT(1060.5)}},
        {"shorter pause",
         JOB_ACTION_PAUSE,
         {COMMAND, .paused_until = AT(9000)},
         {COMMAND, .paused_until = AT(1060.5)}},
        {"resume", JOB_ACTION_RESUME, {.paused_until = AT(9000)}, {.paused_until = AT(1000.5)}},
        {"pause keeps the local time",
         JOB_ACTION_PAUSE,
         {SERVICE, .attempt = LOCAL_ATTEMPT(SUCCEEDED, 1)},
         {SERVICE, .attempt = LOCAL_ATTEMPT(SUCCEEDED, 1), .paused_until = AT(1060.5)}},
        {"forget a success",
         JOB_ACTION_FORGET,
         {.attempt = ATTEMPT(SUCCEEDED, 1, 60, 60), .success = SUCCESS(60, 61), .requested = AT(70)},
         {.forgotten = true, .history = "s", .success = SUCCESS(60, 61)}},
        {"forget a failure",
         JOB_ACTION_FORGET,
         {.attempt = ATTEMPT(FAILED, 1, 60, 60), .paused_until = AT(9000)},
         {.forgotten = true, .last_failure = ATTEMPT(FAILED, 1, 60, 60), .paused_until = AT(9000)}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_record record = rows[i].before;
        assert_int_equal(job_apply(&record, rows[i].action, PAUSE_US, NOW), JOB_CHANGE_WRITE);
        check_record(rows[i].name, &record, &rows[i].after);
    }
}

static void other_actions_leave_the_record(void **state)
{
    static const struct {
        const char *name;
        enum job_action action;
        enum job_change expected;
        struct job_record record;
    } rows[] = {
        {"run, old release", JOB_ACTION_RUN, JOB_CHANGE_OLD_RUNNER, {.due = AT(1)}},
        {"run a command", JOB_ACTION_RUN, JOB_CHANGE_IS_COMMAND, {COMMAND}},
        {"run while paused", JOB_ACTION_RUN, JOB_CHANGE_IS_PAUSED, {SERVICE, .paused_until = AT(1001)}},
        {"pause, old release", JOB_ACTION_PAUSE, JOB_CHANGE_OLD_RUNNER, {.due = AT(1)}},
        {"resume without a pause", JOB_ACTION_RESUME, JOB_CHANGE_NOT_NEEDED, {SERVICE}},
        {"resume twice", JOB_ACTION_RESUME, JOB_CHANGE_NOT_NEEDED, {SERVICE, .paused_until = AT(1000)}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_record record = rows[i].record;
        assert_int_equal(job_apply(&record, rows[i].action, PAUSE_US, NOW), rows[i].expected);
        check_record(rows[i].name, &record, &rows[i].record);
    }
}

static void replaced_attempt_is_archived(void **state)
{
    static const struct job_attempt next = ATTEMPT(RUNNING, 1, 60, 70);
    static const struct {
        const char *name;
        struct job_record before;
        struct job_record after;
    } rows[] = {
        {"earlier request", {.requested = AT(59)}, {.history = ""}},
        {"current request", {.requested = AT(60)}, {.requested = AT(60)}},
        {"retry", {.attempt = ATTEMPT(FAILED, 1, 60, 60)}, {.last_failure = ATTEMPT(FAILED, 1, 60, 60)}},
        {"lost period",
         {.attempt = ATTEMPT(RUNNING, 1, 30, 30), .history = "s"},
         {.last_failure = ATTEMPT(LOST, 1, 30, 30), .history = "sf"}},
        {"success",
         {.attempt = ATTEMPT(SUCCEEDED, 1, 30, 40), .last_failure = ATTEMPT(FAILED, 0, 30, 30)},
         {.last_failure = ATTEMPT(FAILED, 0, 30, 30), .history = "r"}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_record record = rows[i].before;
        struct job_record expected = rows[i].after;
        expected.attempt = next;
        job_replace_attempt(&record, &next);
        check_record(rows[i].name, &record, &expected);
    }
}

static void only_a_new_attempt_serves_a_request(void **state)
{
    static const struct job_record request = {.requested = AT(60),
                                              .success = SUCCESS(30, 31),
                                              .attempt = ATTEMPT(RUNNING, 0, 60, 62),
                                              .last_failure = ATTEMPT(FAILED, 1, 60, 61)};
    static const struct {
        const char *name;
        const char *result;
        uint32_t number;
        struct job_record current;
    } rows[] = {
        {"unchanged",
         "",
         0,
         {.attempt = ATTEMPT(RUNNING, 0, 60, 62), .last_failure = ATTEMPT(FAILED, 1, 60, 61)}},
        {"earlier time", "", 0, {.attempt = ATTEMPT(SUCCEEDED, 1, 59, 70), .success = SUCCESS(59, 71)}},
        {"old success", "", 0, {.success = SUCCESS(60, 31)}},
        {"started",
         "running",
         1,
         {.attempt = ATTEMPT(RUNNING, 1, 60, 70), .last_failure = ATTEMPT(LOST, 0, 60, 62)}},
        {"later time", "failed", 1, {.attempt = ATTEMPT(FAILED, 1, 90, 90)}},
        {"replaced failure",
         "timeout",
         1,
         {.attempt = ATTEMPT(RUNNING, 2, 60, 72), .last_failure = ATTEMPT(TIMEOUT, 1, 60, 70)}},
        {"replaced success",
         "succeeded",
         0,
         {.attempt = ATTEMPT(FAILED, 1, 90, 90), .success = SUCCESS(60, 71)}},
        {"late success",
         "succeeded",
         2,
         {.attempt = ATTEMPT(SUCCEEDED, 2, 60, 62), .success = SUCCESS(60, 71)}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_attempt found = job_requested_attempt(&request, &rows[i].current);
        check_text(rows[i].name, job_result_name(found.result), rows[i].result);
        assert_int_equal(found.number, rows[i].number);
    }
}

static void an_attempt_that_ends_during_the_wait_can_replace_a_retry(void **state)
{
#define RETRIED                                \
    {.attempt = ATTEMPT(SUCCEEDED, 2, 60, 70), \
     .last_failure = ATTEMPT(LOST, 1, 60, 60), \
     .success = SUCCESS(60, 71)}
#define AT_FIRST                                                             \
    {                                                                        \
        .attempt = ATTEMPT(SUCCEEDED, 1, 60, 60), .success = SUCCESS(60, 71) \
    }
    static const struct {
        const char *name;
        const char *result;
        struct job_record first;
        struct job_record current;
    } rows[] = {
        {"never run", "", {.history = ""}, AT_FIRST},
        {"had succeeded", "", {.attempt = ATTEMPT(SUCCEEDED, 1, 30, 30)}, AT_FIRST},
        {"still failed",
         "",
         {.attempt = ATTEMPT(FAILED, 1, 60, 60)},
         {.attempt = ATTEMPT(FAILED, 1, 60, 60)}},
        {"retried", "succeeded", {.attempt = ATTEMPT(FAILED, 1, 60, 60)}, RETRIED},
        {"failed again",
         "failed",
         {.attempt = ATTEMPT(FAILED, 1, 60, 60)},
         {.attempt = ATTEMPT(FAILED, 2, 60, 70)}},
        {"later time", "succeeded", {.attempt = ATTEMPT(FAILED, 1, 30, 30)}, AT_FIRST},
        {"running retry", "succeeded", {.attempt = ATTEMPT(RUNNING, 2, 60, 70)}, RETRIED},
        {"running manual retry",
         "failed",
         {.attempt = ATTEMPT(RUNNING, 1, 60, 70), .last_failure = ATTEMPT(FAILED, 0, 60, 60)},
         {.attempt = ATTEMPT(FAILED, 1, 60, 70)}},
        {"lost retry",
         "",
         {.attempt = ATTEMPT(RUNNING, 2, 60, 70)},
         {.attempt = ATTEMPT(RUNNING, 2, 60, 70)}},
        {"first attempt succeeds", "", {.attempt = ATTEMPT(RUNNING, 1, 60, 60)}, AT_FIRST},
        {"first attempt fails",
         "",
         {.attempt = ATTEMPT(RUNNING, 1, 60, 60)},
         {.attempt = ATTEMPT(FAILED, 1, 60, 60)}},
        {"first attempt is replaced", "succeeded", {.attempt = ATTEMPT(RUNNING, 1, 60, 60)}, RETRIED},
        {"lost attempt returns", "succeeded", {.attempt = ATTEMPT(LOST, 1, 60, 60)}, AT_FIRST},
        {"pending request", "", {.requested = AT(60)}, {.requested = AT(60)}},
        {"served request", "succeeded", {.requested = AT(60)}, AT_FIRST},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct job_attempt found = job_served_meanwhile(&rows[i].first, &rows[i].current);
        check_text(rows[i].name, job_result_name(found.result), rows[i].result);
    }
}

static void a_reset_of_the_attempts_clears_the_retry(void **state)
{
    static const enum job_action actions[] = {JOB_ACTION_RUN, JOB_ACTION_FORGET, JOB_ACTION_PAUSE};
    for (size_t i = 0; i < ARRAY_LENGTH(actions); i++) {
        struct job_record record = {
            .runner = JOB_RUNNER_SERVICE, .attempt = ATTEMPT(FAILED, 1, 60, 60), .retry = {AT(61), 1}};
        assert_int_equal(job_apply(&record, actions[i], 1, NOW), JOB_CHANGE_WRITE);
        assert_int_equal(record.retry.at.us != 0, actions[i] == JOB_ACTION_PAUSE);
        assert_int_equal(record.retry.max_attempts, actions[i] == JOB_ACTION_PAUSE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(actions_change_the_record),
        cmocka_unit_test(other_actions_leave_the_record),
        cmocka_unit_test(replaced_attempt_is_archived),
        cmocka_unit_test(only_a_new_attempt_serves_a_request),
        cmocka_unit_test(an_attempt_that_ends_during_the_wait_can_replace_a_retry),
        cmocka_unit_test(a_reset_of_the_attempts_clears_the_retry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
