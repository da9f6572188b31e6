/* Parsing and formatting of a job's record. */
#include <stdio.h>

#include "base/random.h"
#include "support.h"

#define TIME(name, second) "\"" name "\":\"2026-05-01T02:00:0" #second ".123Z\","
#define HEAD                                                           \
    "{" TIME("invoked_at", 0)                                          \
        TIME("finished_at", 1) "\"host\":\"a\",\"candidate\":\"a.1\"," \
                               "\"job\":{\"schedule\":\"0 2 * * *\"," TIME("due_at", 2)
#define FAILURE(error)                                                                   \
    "{\"result\":\"failed\",\"status\":1,\"number\":2,\"host\":\"b\"," TIME("period", 3) \
        TIME("invoked_at", 4) TIME("started_at", 5) error "\"duration_ms\":7}"
#define CONTROLS       \
    TIME("next_at", 6) \
    TIME("requested_at", 7) TIME("paused_until", 8) TIME("retry_at", 9) "\"max_attempts\":2,"
#define EXPLAINED_FAILURE FAILURE("\"error\":\"OSError\",")

static const char release_0_3[] = HEAD "\"forgotten\":true,\"attempt\":" FAILURE("") "}}";
static const char with_zone[] = HEAD "\"attempt\":" FAILURE(TIME("local_time", 6)) "}}";
static const char with_deadline[] = HEAD TIME("overdue_at", 6) "\"attempt\":" FAILURE("") "}}";
static const char complete[] =
    HEAD "\"runner\":\"service\"," CONTROLS "\"history\":\"srf\",\"attempt\":" EXPLAINED_FAILURE
         ",\"last_failure\":" EXPLAINED_FAILURE "}}";

static struct job_record parse(const char *text)
{
    struct job_record record;
    assert_true(job_record_parse(str_of(text), &record));
    return record;
}

static void every_member_is_written_back(void **state)
{
    const char *const texts[] = {release_0_3, with_zone, with_deadline, complete};
    for (size_t i = 0; i < ARRAY_LENGTH(texts); i++) {
        char text[JOB_RECORD_BYTES];
        struct job_record record = parse(texts[i]);
        job_record_format(&record, text);
        assert_string_equal(text, texts[i]);
    }
}

static void invalid_members_are_ignored(void **state)
{
    assert_string_equal(parse(HEAD "\"history\":\"s" FULL_HISTORY "\"}}").history, FULL_HISTORY);
    assert_string_equal(parse(HEAD "\"history\":\"s<b>\"}}").history, "");
    assert_int_equal(parse(HEAD "\"runner\":\"other\"}}").runner, JOB_RUNNER_UNKNOWN);
    assert_int_equal(parse(HEAD "\"paused_until\":7}}").paused_until.us, 0);
    assert_int_equal(parse(HEAD "\"last_failure\":[]}}").last_failure.result, JOB_RESULT_NONE);
}

static void an_application_checkpoint_is_not_a_record(void **state)
{
    static const struct {
        const char *members;
        bool is_record;
    } rows[] = {{"\"cursor\":41", false},
                {"\"host\":\"a\"", false},
                {"\"candidate\":\"a.1\"", false},
                {"\"host\":\"a\",\"candidate\":7", false},
                {"\"job\":\"import\"", false},
                {"\"host\":\"\",\"candidate\":\"\"", true},
                {"\"job\":{" TIME("due_at", 2) "\"schedule\":\"\"}", true}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char text[JOB_RECORD_BYTES];
        struct job_record record;
        (void)snprintf(text, sizeof text, "{" TIME("invoked_at", 0) TIME("finished_at", 1) "%s}",
                       rows[i].members);
        assert_int_equal(job_record_parse(str_of(text), &record), rows[i].is_record);
        assert_int_equal(record.success.invoked.us != 0, rows[i].is_record);
    }
}

/* Writes at least 41 characters. A control character takes six bytes in JSON. */
static void fill(struct rng *rng, char *field, size_t size, unsigned control_percent)
{
    size_t n = 41 + rng_below(rng, 1 + rng_below(rng, size - 41));
    for (size_t i = 0; i < n; i++) {
        field[i] = rng_below(rng, 100) < control_percent ? '\1' : 'x';
    }
    field[n] = '\0';
}

static void long_record_loses_details_in_order(void **state)
{
    struct rng rng;
    unsigned seen = 0;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < 1000; i++) {
        char text[JOB_RECORD_BYTES];
        struct job_record full = parse(complete);
        unsigned percent = i % 2 == 0 ? 0 : i % 100;
        full.attempt.local.us = i % 3 == 0 ? full.attempt.period.us : 0;
        fill(&rng, full.attempt.error, JOB_ERROR_BYTES, percent);
        fill(&rng, full.success.candidate, JOB_CANDIDATE_BYTES, percent);
        fill(&rng, full.success.host, JOB_HOST_BYTES, percent);
        fill(&rng, full.schedule, JOB_SCHEDULE_BYTES, percent);
        job_record_format(&full, text);
        struct job_record kept = parse(text);
        const bool is_cut[] = {
            strlen(kept.attempt.error) <= 40,
            kept.success.candidate[0] == '\0',
            kept.last_failure.result == JOB_RESULT_NONE,
            kept.history[0] == '\0' && kept.next.us == 0 && kept.attempt.error[0] == '\0',
            kept.success.host[0] == '\0',
            strcmp(kept.schedule, full.schedule) != 0,
        };
        unsigned steps = 0;
        for (unsigned step = 0; step < ARRAY_LENGTH(is_cut); step++) {
            assert_true(!is_cut[step] || steps == step);
            steps += is_cut[step];
        }
        seen |= 1U << steps;
        assert_int_equal(kept.runner, full.runner);
        assert_int_equal(kept.requested.us, full.requested.us);
        assert_int_equal(kept.paused_until.us, full.paused_until.us);
        assert_int_equal(kept.attempt.result, full.attempt.result);
        assert_int_equal(kept.attempt.local.us, full.attempt.local.us);
    }
    assert_int_equal(seen, 0x7f); /* every number of steps has occurred */
}

static void times_are_read_as_rfc_3339(void **state)
{
    static const struct {
        const char *suffix;
        int64_t us;
    } rows[] = {{".123Z", 1123000},   {".5Z", 1500000}, {"Z", 1000000},
                {"-00:01", 61000000}, {"", 0},          {"junk", 0}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char text[JOB_RECORD_BYTES];
        (void)snprintf(text, sizeof text, HEAD "\"next_at\":\"1970-01-01T00:00:01%s\"}}", rows[i].suffix);
        assert_int_equal(parse(text).next.us, rows[i].us);
    }
}

static void truncation_keeps_every_whole_character(void **state)
{
    static const char *const rows[][2] = {{"abcde", "abcd"}, {"abcé", "abc"}, {"ééé", "éé"}, {"€€", "€"}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        char field[5];
        job_text_set(field, sizeof field, rows[i][0]);
        assert_string_equal(field, rows[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_member_is_written_back),
        cmocka_unit_test(invalid_members_are_ignored),
        cmocka_unit_test(an_application_checkpoint_is_not_a_record),
        cmocka_unit_test(long_record_loses_details_in_order),
        cmocka_unit_test(times_are_read_as_rfc_3339),
        cmocka_unit_test(truncation_keeps_every_whole_character),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
