/* Which checkpoint writes take effect, and the numbers that a client gives them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"
#include "core/write_order.h"

#define OVERTAKEN UINT64_MAX

static void a_write_advances_the_position_or_is_overtaken(void **state)
{
    static const struct {
        uint64_t position;
        uint64_t sequence;
        uint64_t next;
    } rows[] = {
        {0, 0, 0},   {0, 1, 2},   {14, 6, OVERTAKEN}, {14, 7, 14}, {14, 8, 16},
        {14, 0, 15}, {15, 0, 15}, {15, 7, OVERTAKEN}, {15, 8, 16},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        bool is_overtaken = write_order_is_overtaken(rows[i].position, rows[i].sequence);
        assert_int_equal(is_overtaken ? OVERTAKEN : write_order_advance(rows[i].position, rows[i].sequence),
                         rows[i].next);
    }
}

static void sequence_numbers_increase_whatever_the_clock_does(void **state)
{
    static const struct {
        int64_t now_us;
        uint64_t sequence;
    } steps[] = {
        {-5, 1},      {1000, 1000}, {1000, 1001},
        {400, 1002},  {9000, 9000}, {(int64_t)WRITE_SEQUENCE_LIMIT - 1, 9001},
        {9500, 9500},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(steps); i++) {
        assert_int_equal(write_order_next_sequence((struct wall){steps[i].now_us}), steps[i].sequence);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_advances_the_position_or_is_overtaken),
        cmocka_unit_test(sequence_numbers_increase_whatever_the_clock_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
