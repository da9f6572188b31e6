/* What `run` does when: every moment is before another can lead, and what does not fit is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "core/lease.h"
#include "electctl/run/deadlines.h"

static const struct mono renewed = {1000000};

static void the_command_is_dead_before_the_proof_ends(void **state)
{
    static const int64_t terms_ms[] = {300, 600, 1000, 3000, 15000, 60000, 3600000};
    for (size_t i = 0; i < sizeof terms_ms / sizeof terms_ms[0]; i++) {
        struct deadlines times;
        struct mono valid = lease_valid_until(renewed, terms_ms[i]);
        assert_int_equal(deadlines_plan(&times, terms_ms[i], 0, NULL), 0);
        struct mono end = deadlines_kill_at(&times, renewed, lease_left_ms(valid, renewed));
        struct mono ask = deadlines_stop_at(&times, end);
        assert_true(mono_before(renewed, ask) && mono_before(ask, end) && mono_before(end, valid));
        /* Without a renewal libelection steps down no later than the command is asked to end. */
        assert_true(times.max_drift_ms <= (mono_sub(ask, renewed) + 1999) / 1000);
        assert_true(times.tick_ms * 2 <= times.max_drift_ms);
    }
}

static void what_does_not_fit_is_refused_with_what_would(void **state)
{
    struct deadlines times;
    struct error error;
    assert_int_equal(deadlines_plan(&times, 15000, 15000, &error), EA_CONFIG);
    assert_non_null(strstr(error.text, "--kill-after=15s does not fit --term=15s"));
    assert_non_null(strstr(error.text, "at most 9348ms"));
    assert_int_equal(deadlines_plan(&times, 15000, 9348, &error), EA_OK);
    assert_int_equal(times.kill_after_ms, 9348);
}

static void who_must_be_dead_is_looked_at_in_time_and_then_less_and_less_often(void **state)
{
    struct mono due = {10000000};
    assert_int_equal(deadlines_next_check(due, (struct mono){1000000}).us, 1100000);
    assert_int_equal(deadlines_next_check(due, (struct mono){9990000}).us, due.us);
    assert_int_equal(deadlines_next_check(due, due).us, due.us + 5000);
    assert_int_equal(deadlines_next_check(due, (struct mono){10040000}).us, 10080000);
    assert_int_equal(deadlines_next_check(due, (struct mono){900000000}).us, 901000000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_command_is_dead_before_the_proof_ends),
        cmocka_unit_test(what_does_not_fit_is_refused_with_what_would),
        cmocka_unit_test(who_must_be_dead_is_looked_at_in_time_and_then_less_and_less_often),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
