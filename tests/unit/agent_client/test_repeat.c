/* When a renewal is retried or copied at a single address. test_retries.c tests the effects on a call. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent_client/repeat.h"
#include "base/mem.h"

enum { NEVER = -1, TIMEOUT_MS = 8000 };

static struct mono at_ms(int ms)
{
    return ms == NEVER ? MONO_NEVER : mono_add_ms((struct mono){INT64_C(1000000000)}, ms);
}

static void expect_time(size_t row, struct repeat_state state, int expected_ms)
{
    state.start = at_ms(0);
    state.deadline = at_ms(TIMEOUT_MS);
    struct mono found = repeat_time(&state);
    if (found.us != at_ms(expected_ms).us) {
        fail_msg("row %zu: %lld ms", row, (long long)(mono_sub(found, state.start) / 1000));
    }
}

static void a_quick_error_is_retried_twice_unless_a_retry_cannot_help(void **state)
{
    static const struct {
        enum err response;
        unsigned attempts;
        int now_ms, expected_ms;
    } rows[] = {{EA_UNAVAILABLE, 1, 5, 5},     {EA_UNAVAILABLE, 2, 999, 999},
                {EA_UNAVAILABLE, 3, 5, NEVER}, {EA_UNAVAILABLE, 1, 1000, NEVER},
                {EA_UNAUTHENTICATED, 1, 5, 5}, {EA_PROTOCOL, 1, 5, 5},
                {EA_INVALID, 1, 5, NEVER},     {EA_EXHAUSTED, 1, 5, NEVER}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        expect_time(i,
                    (struct repeat_state){.response = rows[i].response,
                                          .attempts = rows[i].attempts,
                                          .last_sent = at_ms(0),
                                          .now = at_ms(rows[i].now_ms)},
                    rows[i].expected_ms);
    }
}

static void a_recent_rate_limit_prevents_retries_but_not_copies(void **state)
{
    static const struct {
        enum err response;
        int limited_until_ms, expected_ms;
    } rows[] = {{EA_UNAVAILABLE, 5, 5}, {EA_UNAVAILABLE, 6, NEVER}, {EA_OK, 60000, 4000}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        expect_time(i,
                    (struct repeat_state){.response = rows[i].response,
                                          .attempts = 1,
                                          .last_sent = at_ms(0),
                                          .now = at_ms(5),
                                          .limited_until = at_ms(rows[i].limited_until_ms),
                                          .follows_timeout = true},
                    rows[i].expected_ms);
    }
}

static void the_first_copy_needs_a_timeout_or_a_recent_loss(void **state)
{
    static const struct {
        bool follows_timeout;
        int lossy_until_ms, latency_ms, expected_ms;
    } rows[] = {{false, 0, 0, NEVER},  {true, 0, 0, 4000},    {false, 1, 0, 1000},   {true, 1, 0, 1000},
                {false, 1, 700, 1400}, {true, 0, 2000, 4000}, {true, 0, 3000, 6000}, {true, 1, 4000, NEVER}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        expect_time(i,
                    (struct repeat_state){.attempts = 1,
                                          .last_sent = at_ms(0),
                                          .now = at_ms(0),
                                          .follows_timeout = rows[i].follows_timeout,
                                          .lossy_until = at_ms(rows[i].lossy_until_ms),
                                          .latency_us = rows[i].latency_ms * INT64_C(1000)},
                    rows[i].expected_ms);
    }
}

static void further_copies_are_limited_and_follow_no_slow_handshake(void **state)
{
    static const struct {
        unsigned attempts;
        int last_sent_ms, now_ms, latency_ms;
        bool is_connecting;
        int expected_ms;
    } rows[] = {{2, 4000, 4000, 0, false, 4500},   {2, 4000, 4000, 250, false, 4500},
                {2, 4000, 4000, 300, false, 4600}, {7, 6500, 6500, 0, false, 7000},
                {8, 7000, 7000, 0, false, NEVER},  {2, 7500, 7500, 0, false, NEVER},
                {2, 4000, 4001, 0, true, 4500},    {2, 4000, 4500, 0, true, NEVER},
                {2, 4000, 4500, 0, false, 4500},   {1, 0, 4000, 0, true, NEVER}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        expect_time(i,
                    (struct repeat_state){.attempts = rows[i].attempts,
                                          .last_sent = at_ms(rows[i].last_sent_ms),
                                          .now = at_ms(rows[i].now_ms),
                                          .latency_us = rows[i].latency_ms * INT64_C(1000),
                                          .is_connecting = rows[i].is_connecting,
                                          .follows_timeout = true},
                    rows[i].expected_ms);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quick_error_is_retried_twice_unless_a_retry_cannot_help),
        cmocka_unit_test(a_recent_rate_limit_prevents_retries_but_not_copies),
        cmocka_unit_test(the_first_copy_needs_a_timeout_or_a_recent_loss),
        cmocka_unit_test(further_copies_are_limited_and_follow_no_slow_handshake),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
