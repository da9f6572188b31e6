/* When a slow database is reported, and how late other processes learn of a change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/postgres/latency.h"

static void three_slow_responses_are_reported_until_a_minute_has_none(void **state)
{
    /* Responses are 20 s apart: S is slow, c is a fast commit, and r is a fast read. */
    static const struct {
        const char *responses;
        const char *changes; /* + slow, - recovered */
    } rows[] = {
        {"SSSS", "..+."},
        {"SScSS", "....."},
        {"SrSrS", "....+"},
        {"SSrrrS", "......"},
        {"SSSccScccSSS", "..+.....-..+"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct pg_latency latency = {0};
        struct mono now = {0};
        char changes[16] = "";
        for (size_t n = 0; rows[i].responses[n] != '\0'; n++) {
            char response = rows[i].responses[n];
            now = mono_add_ms(now, 20000);
            changes[n] =
                ".+-"[pg_latency_record(&latency, response == 'S' ? 500 : 499, response != 'r', now)];
        }
        assert_string_equal(changes, rows[i].changes);
    }
}

static void polling_and_latency_delay_events(void **state)
{
    static const struct {
        int64_t took_ms;
        bool is_notified;
        int64_t delay_ms;
    } rows[] = {{199, true, 0}, {199, false, 1000}, {200, true, 800}, {1000, false, 5000}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(pg_event_delay_ms(rows[i].took_ms, rows[i].is_notified), rows[i].delay_ms);
    }
}

static void the_update_limit_doubles_after_a_fast_batch(void **state)
{
    static const struct {
        size_t limit;
        int64_t took_ms;
        int64_t timeout_ms;
        size_t next;
    } rows[] = {
        {8, 2, 1000, 16}, {8, 333, 1000, 16}, {8, 334, 1000, 8}, {16, 900, 3000, 32}, {16, 1000, 3000, 16}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(pg_next_update_limit(rows[i].limit, rows[i].took_ms, rows[i].timeout_ms),
                         rows[i].next);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_slow_responses_are_reported_until_a_minute_has_none),
        cmocka_unit_test(polling_and_latency_delay_events),
        cmocka_unit_test(the_update_limit_doubles_after_a_fast_batch),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
