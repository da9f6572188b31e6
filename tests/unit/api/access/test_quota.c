#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/access/quota.h"

static unsigned take_all(struct quotas *quotas, uint64_t who, bool extends, uint64_t per_s, int64_t at_us)
{
    unsigned n = 0;
    while (n < 1000 && quota_take(quotas, who, extends, per_s, (struct mono){at_us})) {
        n++;
    }
    return n;
}

static void each_caller_has_its_own_calls_and_its_extensions_apart(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(take_all(quotas, 1, false, 10, 5000000), 10);
    assert_int_equal(take_all(quotas, 2, false, 10, 5000000), 10);
    assert_int_equal(take_all(quotas, 1, true, 10, 5000000), 10);
    assert_int_equal(take_all(quotas, 1, false, 10, 5500000), 5);
    assert_int_equal(take_all(quotas, 1, false, 0, 5500000), 1000);
    quotas_free(quotas);
}

static void what_lasts_is_counted_until_it_ends(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(quota_acquire_stream(quotas, 1, 2, 3), QUOTA_OK);
    assert_int_equal(quota_acquire_stream(quotas, 1, 2, 3), QUOTA_OK);
    assert_int_equal(quota_acquire_stream(quotas, 1, 2, 3), QUOTA_CALLER_LIMIT);
    assert_int_equal(quota_acquire_stream(quotas, 2, 2, 3), QUOTA_OK);
    assert_int_equal(quota_acquire_stream(quotas, 2, 2, 3), QUOTA_TOTAL_LIMIT);
    quota_release_stream(quotas, 1);
    assert_int_equal(quota_acquire_stream(quotas, 2, 2, 3), QUOTA_OK);
    assert_int_equal(quota_acquire_stream(quotas, 2, 0, 0), QUOTA_OK);
    quotas_free(quotas);
}

static void connections_over_a_limit_have_a_few_places_of_their_own(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(quota_acquire_connection(quotas, 1, 1, 2), QUOTA_OK);
    assert_int_equal(quota_acquire_connection(quotas, 1, 1, 2), QUOTA_CALLER_LIMIT);
    assert_int_equal(quota_acquire_connection(quotas, 2, 1, 2), QUOTA_OK);
    assert_int_equal(quota_acquire_connection(quotas, 3, 1, 2), QUOTA_TOTAL_LIMIT);
    assert_true(quota_acquire_spare(quotas, 1, 1, 2));
    assert_false(quota_acquire_spare(quotas, 1, 1, 2));
    assert_true(quota_acquire_spare(quotas, 3, 1, 2));
    assert_false(quota_acquire_spare(quotas, 4, 1, 2));
    quota_release_spare(quotas, 1);
    assert_true(quota_acquire_spare(quotas, 4, 1, 2));
    quota_release_connection(quotas, 1);
    assert_int_equal(quota_acquire_connection(quotas, 3, 1, 2), QUOTA_OK);
    quotas_free(quotas);
}

static const struct mono start = {1000000};

static unsigned taken(struct quotas *quotas, uint64_t per_s, struct mono now, unsigned tries)
{
    unsigned n = 0;
    while (tries-- > 0) {
        n += quota_take_shared(quotas, false, per_s, now);
    }
    return n;
}

static void without_a_limit_every_call_is_let_in(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(taken(quotas, 0, start, 100000), 100000);
    quotas_free(quotas);
}

static void one_seconds_worth_may_come_at_once_and_no_more(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(taken(quotas, 10, start, 100), 10);
    assert_false(quota_take_shared(quotas, false, 10, start));
    quotas_free(quotas);
}

static void a_call_is_let_in_again_when_its_share_of_time_is_over(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(taken(quotas, 10, start, 100), 10);
    assert_int_equal(taken(quotas, 10, mono_add_ms(start, 99), 100), 0);
    assert_int_equal(taken(quotas, 10, mono_add_ms(start, 100), 100), 1);
    assert_int_equal(taken(quotas, 10, mono_add_ms(start, 350), 100), 2);
    quotas_free(quotas);
}

static void idle_time_saves_up_one_second_at_most(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(taken(quotas, 10, start, 100), 10);
    assert_int_equal(taken(quotas, 10, mono_add_ms(start, 3600 * 1000), 100), 10);
    quotas_free(quotas);
}

static void over_ten_seconds_the_limit_holds_on_average(void **state)
{
    struct quotas *quotas = quotas_new();
    unsigned n = 0;
    for (int64_t ms = 0; ms < 10000; ms++) {
        n += taken(quotas, 300, mono_add_ms(start, ms), 5);
    }
    assert_in_range(n, 10 * 300, 11 * 300);
    quotas_free(quotas);
}

static void a_changed_limit_holds_at_once(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(taken(quotas, 10, start, 100), 10);
    assert_int_equal(taken(quotas, 20, start, 100), 20);
    assert_int_equal(taken(quotas, 5, start, 100), 5);
    quotas_free(quotas);
}

static void an_absurdly_high_limit_lets_everything_in(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(taken(quotas, UINT64_MAX, start, 1000), 1000);
    quotas_free(quotas);
}

static void many_callers_neither_share_nor_lose_their_quotas(void **state)
{
    struct quotas *quotas = quotas_new();
    for (int round = 0; round < 2; round++) {
        for (uint64_t i = 0; i < 20000; i++) {
            uint64_t who = i * UINT64_C(0x9e3779b97f4a7c15);
            assert_int_equal(quota_acquire_stream(quotas, who, 1, 0),
                             round == 0 ? QUOTA_OK : QUOTA_CALLER_LIMIT);
            assert_int_equal(quota_take(quotas, who + 1, false, 1, start), round == 0);
        }
    }
    quotas_free(quotas);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_caller_has_its_own_calls_and_its_extensions_apart),
        cmocka_unit_test(what_lasts_is_counted_until_it_ends),
        cmocka_unit_test(connections_over_a_limit_have_a_few_places_of_their_own),
        cmocka_unit_test(without_a_limit_every_call_is_let_in),
        cmocka_unit_test(one_seconds_worth_may_come_at_once_and_no_more),
        cmocka_unit_test(a_call_is_let_in_again_when_its_share_of_time_is_over),
        cmocka_unit_test(idle_time_saves_up_one_second_at_most),
        cmocka_unit_test(over_ten_seconds_the_limit_holds_on_average),
        cmocka_unit_test(a_changed_limit_holds_at_once),
        cmocka_unit_test(an_absurdly_high_limit_lets_everything_in),
        cmocka_unit_test(many_callers_neither_share_nor_lose_their_quotas),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
