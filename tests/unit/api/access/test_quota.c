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
    assert_int_equal(quota_begin(quotas, 1, 2, 3), QUOTA_FINE);
    assert_int_equal(quota_begin(quotas, 1, 2, 3), QUOTA_FINE);
    assert_int_equal(quota_begin(quotas, 1, 2, 3), QUOTA_CALLER);
    assert_int_equal(quota_begin(quotas, 2, 2, 3), QUOTA_FINE);
    assert_int_equal(quota_begin(quotas, 2, 2, 3), QUOTA_ALL);
    quota_end(quotas, 1);
    assert_int_equal(quota_begin(quotas, 2, 2, 3), QUOTA_FINE);
    assert_int_equal(quota_begin(quotas, 2, 0, 0), QUOTA_FINE);
    quotas_free(quotas);
}

static void connections_over_a_limit_have_a_few_places_of_their_own(void **state)
{
    struct quotas *quotas = quotas_new();
    assert_int_equal(quota_enter(quotas, 1, 1, 2), QUOTA_FINE);
    assert_int_equal(quota_enter(quotas, 1, 1, 2), QUOTA_CALLER);
    assert_int_equal(quota_enter(quotas, 2, 1, 2), QUOTA_FINE);
    assert_int_equal(quota_enter(quotas, 3, 1, 2), QUOTA_ALL);
    assert_true(quota_enter_spare(quotas, 1, 1, 2));
    assert_false(quota_enter_spare(quotas, 1, 1, 2));
    assert_true(quota_enter_spare(quotas, 3, 1, 2));
    assert_false(quota_enter_spare(quotas, 4, 1, 2));
    quota_leave_spare(quotas, 1);
    assert_true(quota_enter_spare(quotas, 4, 1, 2));
    quota_leave(quotas, 1);
    assert_int_equal(quota_enter(quotas, 3, 1, 2), QUOTA_FINE);
    quotas_free(quotas);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_caller_has_its_own_calls_and_its_extensions_apart),
        cmocka_unit_test(what_lasts_is_counted_until_it_ends),
        cmocka_unit_test(connections_over_a_limit_have_a_few_places_of_their_own),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
