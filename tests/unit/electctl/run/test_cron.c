#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/random.h"
#include "electctl/run/cron.h"
#include "electctl/run/zone.h"

#define NEW_YORK  "EST5EDT,M3.2.0,M11.1.0"
#define HAVANA    "CST5CDT,M3.2.0/0,M11.1.0/1" /* midnight is skipped in March and repeated in November */
#define LORD_HOWE "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0" /* changes by half an hour */

static void use_zone(const char *zone)
{
    assert_int_equal(setenv("TZ", zone, 1), 0);
    tzset();
}

static time_t utc(const char *text)
{
    struct tm parts = {0};
    assert_non_null(strptime(text, "%Y-%m-%d %H:%M", &parts));
    return timegm(&parts);
}

static struct cron parse(const char *text)
{
    struct cron cron;
    struct error error = ERROR_NONE;
    if (cron_parse(str_of(text), &cron, &error) != EA_OK) {
        fail_msg("%s: %s", text, error.text);
    }
    return cron;
}

static void spellings_select_the_same_values(void **state)
{
    static const char *const rows[][2] = {
        {"@daily", "0 0 * * *"},
        {" CRON_TZ='Asia/Tokyo'\t@Hourly\r\n", "0 * * * *"},
        {"@weekly", "0 0 * * SUN"},
        {"@annually", "00 00 01 jan *"},
        {"*/20 8-18/5 * Mar-May,december *", "0,20,40 8,13,18 * 3,4,5,12 *"},
        {"50/4 */99 * * 7", "50,54,58 0 * * 0"},
        {"0 0 * * fri-sun", "0 0 * * 0,5,6"},
        {"~ 2~4 * * *", "0 2 * * *"},
        {"0 2 ? * mon", "0 2 * * 1"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct cron a = parse(rows[i][0]);
        struct cron b = parse(rows[i][1]);
        a.values[CRON_WEEKDAY] &= 0x7f;
        b.values[CRON_WEEKDAY] &= 0x7f;
        assert_memory_equal(a.values, b.values, sizeof a.values);
    }
    struct cron cron = parse(rows[1][0]);
    assert_string_equal(cron.zone, "Asia/Tokyo");
}

static void errors_name_the_cause(void **state)
{
    static const char *const rows[][2] = {
        {"", "got 0"},
        {"0", "quotes"},
        {"daily", "did you mean @daily?"},
        {"0 0 2 * * *", "got 6"},
        {"60 * * * *", "minute \"60\": expected values from 0 to 59"},
        {"0 0 0 * *", "day of month \"0\""},
        {"0 0 * * mo", "day of week \"mo\""},
        {"1,,2 * * * *", "minute \"\""},
        {"*/0 * * * *", "step"},
        {"0 22-2 * * *", "ends before it starts"},
        {"0 0 30 2 *", "no month"},
        {"0 0 31 apr,jun */2", "no month"},
        {"@reboot", "@reboot"},
        {"CRON_TZ= 0 0 * * *", "time zone"},
        {"\033[2J * * * *", "\\x1b"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct cron cron;
        struct error error = ERROR_NONE;
        assert_int_equal(cron_parse(str_of(rows[i][0]), &cron, &error), EA_CONFIG);
        if (strstr(error.text, rows[i][1]) == NULL) {
            fail_msg("%s: %s", rows[i][0], error.text);
        }
    }
}

static void times_follow_cron(void **state)
{
    /* The zone, the expression, and three consecutive times in UTC. */
    static const char *const rows[][5] = {
        /* Either day field matches, unless one starts with '*'. */
        {"UTC0", "0 0 13 * fri", "2026-01-09 00:00", "2026-01-13 00:00", "2026-01-16 00:00"},
        {"UTC0", "0 0 */2 * fri", "2026-01-09 00:00", "2026-01-23 00:00", "2026-02-13 00:00"},
        {"UTC0", "0 0 29 2 *", "2092-02-29 00:00", "2096-02-29 00:00", "2104-02-29 00:00"},
        /* A skipped time moves to the change, and a repeated one counts once. */
        {NEW_YORK, "30 2 * * *", "2026-03-07 07:30", "2026-03-08 07:00", "2026-03-09 06:30"},
        {NEW_YORK, "0,30 2,3 * * *", "2026-03-07 08:30", "2026-03-08 07:00", "2026-03-08 07:30"},
        {NEW_YORK, "30 1 * * *", "2026-10-31 05:30", "2026-11-01 05:30", "2026-11-02 06:30"},
        {HAVANA, "@daily", "2026-03-07 05:00", "2026-03-08 05:00", "2026-03-09 04:00"},
        {HAVANA, "30 0 * * sun", "2026-03-01 05:30", "2026-03-08 05:00", "2026-03-15 04:30"},
        {HAVANA, "@daily", "2026-10-31 04:00", "2026-11-01 04:00", "2026-11-02 05:00"},
        {LORD_HOWE, "15 2 * * *", "2026-10-02 15:45", "2026-10-03 15:30", "2026-10-04 15:15"},
        /* Wildcards follow the wall clock. */
        {NEW_YORK, "30 * * * *", "2026-11-01 05:30", "2026-11-01 06:30", "2026-11-01 07:30"},
        {NEW_YORK, "*/30 2 * * *", "2026-03-07 07:00", "2026-03-07 07:30", "2026-03-09 06:00"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct cron cron = parse(rows[i][1]);
        use_zone(rows[i][0]);
        for (size_t k = 2; k < 4; k++) {
            time_t found = 0;
            assert_true(cron_next(&cron, utc(rows[i][k]), &found));
            assert_int_equal(found, utc(rows[i][k + 1]));
            assert_true(cron_previous(&cron, utc(rows[i][k + 1]), &found));
            assert_int_equal(found, utc(rows[i][k]));
        }
    }
    time_t found = 0;
    struct cron always_skipped = parse("* 2 8-14 3 */7");
    use_zone(NEW_YORK);
    assert_false(cron_next(&always_skipped, utc("2026-01-01 00:00"), &found));
}

static void times_do_not_depend_on_where_the_search_starts(void **state)
{
    static const char *const expressions[] = {"30 2 * * *", "0 0-3 * * *", "*/20 1 * * *",
                                              "15,45 0,1,23 * * *"};
    struct rng rng;
    rng_seed(&rng, 1);
    for (unsigned i = 0; i < 400; i++) {
        struct cron cron = parse(expressions[rng_below(&rng, ARRAY_LENGTH(expressions))]);
        use_zone(i % 2 == 0 ? NEW_YORK : HAVANA);
        time_t at = utc(i % 4 < 2 ? "2026-03-08 03:00" : "2026-11-01 03:00") + rng_range(&rng, 0, 24) * 900 +
                    rng_range(&rng, -1, 1);
        time_t previous = 0;
        time_t next = 0;
        time_t again = 0;
        assert_true(cron_previous(&cron, at + 1, &previous) && cron_next(&cron, at, &next));
        assert_in_range(at, previous, next - 1);
        assert_true(cron_next(&cron, previous, &again));
        assert_int_equal(again, next);
    }
}

static void shortest_interval_includes_the_night(void **state)
{
    static const struct {
        const char *expression;
        int64_t minutes;
    } rows[] = {{"* * * * *", 1},       {"*/7 * * * *", 4},      {"*/7 3 * * *", 7},
                {"1,58 0,23 * * *", 3}, {"1,58 0,23 * * 1", 57}, {"@monthly", 1440}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct cron cron = parse(rows[i].expression);
        assert_int_equal(cron_shortest_interval_s(&cron), rows[i].minutes * 60);
    }
}

static void only_offsets_from_gmt_or_utc_are_ambiguous(void **state)
{
    static const char *const ambiguous[] = {"GMT+3", "UTC-5", "GMT+05:30"};
    static const char *const clear[] = {"", "GMT", "UTC0", "GMT+00:00", "Etc/GMT+3", "JST-9", "GMT+0BST"};
    for (size_t i = 0; i < ARRAY_LENGTH(ambiguous); i++) {
        assert_true(zone_has_ambiguous_sign(ambiguous[i]));
    }
    for (size_t i = 0; i < ARRAY_LENGTH(clear); i++) {
        assert_false(zone_has_ambiguous_sign(clear[i]));
    }
}

static void only_utc_and_rules_work_without_zone_files(void **state)
{
    static const char *const valid[] = {NULL, "", "UTC", ":/etc/localtime", "IST-5:30", HAVANA, LORD_HOWE};
    static const char *const invalid[] = {"Europe/Berlin", "CET", "Etc/GMT+5", "+02:00", "/dev/null", "/"};
    assert_int_equal(setenv("TZDIR", "/nonexistent", 1), 0);
    for (size_t i = 0; i < ARRAY_LENGTH(valid); i++) {
        assert_int_equal(zone_check(valid[i], NULL), EA_OK);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(invalid); i++) {
        assert_int_equal(zone_check(invalid[i], NULL), EA_CONFIG);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spellings_select_the_same_values),
        cmocka_unit_test(errors_name_the_cause),
        cmocka_unit_test(times_follow_cron),
        cmocka_unit_test(times_do_not_depend_on_where_the_search_starts),
        cmocka_unit_test(shortest_interval_includes_the_night),
        cmocka_unit_test(only_offsets_from_gmt_or_utc_are_ambiguous),
        cmocka_unit_test(only_utc_and_rules_work_without_zone_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
