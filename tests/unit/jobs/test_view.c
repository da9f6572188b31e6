/* The fields that readers derive from a job's record. */
#include "jobs/view.h"
#include "support.h"

#define TIME(minutes_and_seconds) "1970-01-01T00:" minutes_and_seconds ".000Z"

static const struct view_row {
    const char *name;
    const char *field;
    const char *expected;
    struct job_record record;
} rows[] = {
    {"never run", "state", "ok", {.due = AT(2000)}},
    {"paused", "state", "paused", {.paused_until = AT(1001)}},
    {"paused after a failure",
     "state",
     "paused",
     {.due = AT(1), .paused_until = AT(1001), .attempt = ATTEMPT(FAILED, 1, 1, 1)}},
    {"end of a pause", "state", "ok", {.due = AT(1), .paused_until = AT(1000.5)}},
    {"end of the grace", "state", "ok", {.due = AT(1), .paused_until = AT(700.5)}},
    {"after the grace", "state", "overdue", {.due = AT(1), .paused_until = AT(700)}},
    {"failure in the grace",
     "state",
     "failed",
     {.due = AT(1), .paused_until = AT(900), .attempt = ATTEMPT(FAILED, 1, 1, 1)}},
    {"no pause", "due_at", TIME("00:01"), {.due = AT(1)}},
    {"earlier deadline", "state", "overdue", {.due = AT(2000), .overdue = AT(1)}},
    {"later deadline", "state", "ok", {.due = AT(1), .overdue = AT(2000)}},
    {"own deadline", "due_at", TIME("10:00"), {.due = AT(1), .overdue = AT(600), .paused_until = AT(60)}},
    {"paused deadline", "due_at", TIME("06:00"), {.due = AT(600), .overdue = AT(1), .paused_until = AT(60)}},
    {"unknown due time", "due_at", "", {.paused_until = AT(60)}},
    {"due after the pause", "due_at", TIME("10:00"), {.due = AT(600), .paused_until = AT(60)}},
    {"last duration",
     "due_at",
     TIME("06:07"),
     {.due = AT(1), .paused_until = AT(60), .attempt.duration_ms = 7000}},
    {"duration while running",
     "due_at",
     TIME("06:09"),
     {.due = AT(1),
      .paused_until = AT(60),
      .attempt = ATTEMPT(RUNNING, 1, 30, 60),
      .success = SUCCESS(1, 10)}},
    {"negative duration",
     "due_at",
     TIME("06:00"),
     {.due = AT(1),
      .paused_until = AT(60),
      .attempt = ATTEMPT(RUNNING, 1, 30, 60),
      .success = SUCCESS(10, 1)}},
    {"next after the pause", "next_at", TIME("30:00"), {.next = AT(1800), .paused_until = AT(1200)}},
    {"next in the pause", "next_at", TIME("20:00"), {.next = AT(1100), .paused_until = AT(1200)}},
    {"next unknown", "next_at", "", {.paused_until = AT(1200)}},
    {"current pause", "paused_until", TIME("20:00"), {.paused_until = AT(1200)}},
    {"past pause", "paused_until", "", {.paused_until = AT(1000)}},
    {"pending request",
     "requested_at",
     TIME("01:00"),
     {.requested = AT(60), .attempt = ATTEMPT(FAILED, 1, 59, 59)}},
    {"pending retry",
     "requested_at",
     TIME("01:00"),
     {.requested = AT(60), .attempt = ATTEMPT(FAILED, 0, 60, 60)}},
    {"started request", "requested_at", "", {.requested = AT(60), .attempt = ATTEMPT(FAILED, 1, 60, 60)}},
    {"superseded request", "requested_at", "", {.requested = AT(60), .attempt = ATTEMPT(FAILED, 0, 61, 61)}},
    {"finished request", "requested_at", "", {.requested = AT(60), .success = SUCCESS(60, 61)}},
    {"no attempt", "history", "f", {.history = "f"}},
    {"running", "history", "", {.attempt = ATTEMPT(RUNNING, 1, 60, 1000)}},
    {"lost", "history", "f", {.attempt = ATTEMPT(RUNNING, 1, 60, 60)}},
    {"second attempt", "history", "r", {.attempt = ATTEMPT(SUCCEEDED, 2, 60, 60)}},
    {"manual retry",
     "history",
     "r",
     {.attempt = ATTEMPT(SUCCEEDED, 1, 60, 70), .last_failure = ATTEMPT(FAILED, 0, 60, 60)}},
    {"earlier failure",
     "history",
     "s",
     {.attempt = ATTEMPT(SUCCEEDED, 1, 60, 70), .last_failure = ATTEMPT(FAILED, 1, 30, 30)}},
    {"unknown period", "history", "s", {.attempt = ATTEMPT(SUCCEEDED, 1, 0, 70)}},
    {"full history", "history", FULL_HISTORY, {.history = FULL_HISTORY}},
    {"oldest letter",
     "history",
     "rssssssssssssssssssssssssssssf",
     {.history = FULL_HISTORY, .attempt = ATTEMPT(ABORTED, 1, 60, 60)}},
    {"no failure", "last_failure", "", {.attempt = ATTEMPT(SUCCEEDED, 1, 60, 60)}},
    {"kept failure",
     "last_failure",
     "timeout",
     {.attempt = ATTEMPT(SUCCEEDED, 1, 60, 60), .last_failure = ATTEMPT(TIMEOUT, 1, 1, 1)}},
    {"newer failure",
     "last_failure",
     "lost",
     {.attempt = ATTEMPT(RUNNING, 1, 60, 60), .last_failure = ATTEMPT(TIMEOUT, 1, 1, 1)}},
    {"invalid UTF-8", "schedule", "a\xef\xbf\xbd", {.schedule = "a\xff"}},
};

static void fields_are_derived_from_the_record(void **state)
{
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        json_t *view = job_view(STR("kind"), STR("job"), STR(""), &rows[i].record, NOW);
        json_t *value = json_object_get(view, rows[i].field);
        value = json_is_object(value) ? json_object_get(value, "result") : value;
        check_text(rows[i].name, json_string_value(value), rows[i].expected);
        json_decref(view);
    }
}

static void a_failure_has_a_retry_or_no_attempts_left(void **state)
{
#define SERVICE(result) .runner = JOB_RUNNER_SERVICE, .attempt = ATTEMPT(result, 1, 60, 60)
#define COMMAND(result) .runner = JOB_RUNNER_COMMAND, .attempt = ATTEMPT(result, 1, 60, 60)
    static const struct {
        const char *name;
        const char *leader;
        const char *retry_at;
        bool is_exhausted;
        struct job_record record;
    } cases[] = {
        {"older runner", "", "", false, {SERVICE(FAILED), .next = AT(900), .paused_until = AT(800)}},
        {"failed", "", TIME("20:00"), false, {SERVICE(FAILED), .retry.at = AT(1200), .next = AT(1201)}},
        {"lost", "", TIME("01:01"), false, {SERVICE(RUNNING), .retry.at = AT(61)}},
        {"running", "h", "", false, {SERVICE(RUNNING), .retry.at = AT(61)}},
        {"last attempt is running", "h", "", false, {SERVICE(RUNNING), .retry.max_attempts = 1}},
        {"last attempt is lost", "", "", true, {SERVICE(RUNNING), .retry.max_attempts = 1}},
        {"next run is first", "", "", true, {SERVICE(FAILED), .retry.at = AT(1200), .next = AT(1200)}},
        {"next run is due", "", "", true, {SERVICE(FAILED), .retry.at = AT(61), .next = AT(1000)}},
        {"paused", "", TIME("20:00"), false, {SERVICE(FAILED), .retry.at = AT(61), .paused_until = AT(1200)}},
        {"paused past the next run",
         "",
         "",
         false,
         {SERVICE(FAILED), .retry.at = AT(61), .paused_until = AT(1200), .next = AT(1100)}},
        {"a host is waiting", "h", TIME("20:00"), false, {COMMAND(FAILED), .retry.at = AT(1200)}},
        {"no host is waiting", "", "", false, {COMMAND(FAILED), .retry.at = AT(1200)}},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(cases); i++) {
        json_t *view = job_view(STR("kind"), STR("job"), str_of(cases[i].leader), &cases[i].record, NOW);
        check_text(cases[i].name, json_string_value(json_object_get(view, "retry_at")), cases[i].retry_at);
        check_text(cases[i].name,
                   json_is_true(json_object_get(view, "attempts_exhausted")) ? "exhausted" : "",
                   cases[i].is_exhausted ? "exhausted" : "");
        json_decref(view);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(fields_are_derived_from_the_record),
                                       cmocka_unit_test(a_failure_has_a_retry_or_no_attempts_left)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
