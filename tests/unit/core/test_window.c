/* How the window at the store follows the latency of requests. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "core/window.h"

static const struct mono start = {1000000};

static void the_size_follows_the_latency(void **state)
{
    static const struct {
        unsigned size;
        unsigned in_flight;
        unsigned cost;
        int base_ms;
        int latency_ms;
        bool has_failed;
        unsigned expected;
    } rows[] = {
        {200, 199, 1, 0, 100, false, 201},
        {200, 199, 1, 0, 101, false, 199},
        {200, 199, 9, 0, 100, false, 209},
        {200, 199, 9, 0, 101, false, 191},
        {200, 199, 1, 150, 400, false, 201}, /* a distant store */
        {200, 199, 1, 150, 401, false, 199},
        {200, 199, 1, 0, 1, true, 200},
        {200, 199, 1, 0, 3000, true, 199},
        {200, 100, 1, 0, 1, false, 201}, /* stays ahead of the requests to a silent shard */
        {200, 99, 1, 0, 1, false, 200},
        {200, 99, 1, 0, 101, false, 199},
        {WINDOW_INITIAL, 0, 1, 0, 1, false, WINDOW_INITIAL},
        {WINDOW_INITIAL - 1, 0, 1, 0, 1, false, WINDOW_INITIAL},
        {WINDOW_MIN, 0, 1, 0, 900, false, WINDOW_MIN + 1}, /* the window has not caused this latency */
        {WINDOW_MIN + 3, 40, 9, 0, 101, false, WINDOW_MIN},
        {WINDOW_MAX - 3, 2000, 9, 0, 1, false, WINDOW_MAX},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct window window = {rows[i].size, rows[i].in_flight, (int64_t)rows[i].base_ms * 1000, start};
        struct window_slot slot = window_acquire(&window, rows[i].cost, start);
        window_release(&window, &slot, rows[i].has_failed, mono_add_ms(start, rows[i].latency_ms));
        if (window.size != rows[i].expected || window.in_flight != rows[i].in_flight) {
            fail_msg("row %zu: size %u, in flight %u", i, window.size, window.in_flight);
        }
    }
}

static void only_a_request_without_company_raises_the_base_latency(void **state)
{
    static const struct {
        unsigned others_at_start;
        unsigned others_at_end;
        int latency_ms;
        bool has_failed;
        int expected_ms;
    } rows[] = {
        {WINDOW_MIN - 1, WINDOW_MIN - 1, 900, false, 300},
        {WINDOW_MIN, 0, 900, false, 100},
        {0, WINDOW_MIN, 900, false, 100}, /* the first of a batch */
        {0, 0, 900, true, 100},
        {50, 50, 20, false, 20},
        {0, 0, 20, true, 100},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct window window = {WINDOW_INITIAL, rows[i].others_at_start, 100000};
        struct window_slot slot = window_acquire(&window, 1, start);
        window.in_flight = 1 + rows[i].others_at_end;
        window_release(&window, &slot, rows[i].has_failed, mono_add_ms(start, rows[i].latency_ms));
        assert_int_equal(window.base_us / 1000, rows[i].expected_ms);
    }
}

static void an_unused_window_is_reset(void **state)
{
    static const struct {
        unsigned size;
        unsigned in_flight; /* after one second */
        int later_ms;
        unsigned expected;
    } rows[] = {{200, 0, 2000, 200}, {200, 99, 2001, WINDOW_INITIAL}, {200, 100, 2001, 200}, {8, 0, 2001, 8}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct window window = {rows[i].size, rows[i].in_flight, .needed_at = start};
        (void)window_acquire(&window, 1, mono_add_ms(start, 1000));
        (void)window_acquire(&window, 1, mono_add_ms(start, rows[i].later_ms));
        assert_int_equal(window.size, rows[i].expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_size_follows_the_latency),
        cmocka_unit_test(an_unused_window_is_reset),
        cmocka_unit_test(only_a_request_without_company_raises_the_base_latency),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
