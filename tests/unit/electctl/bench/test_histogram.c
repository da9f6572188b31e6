/* Percentiles are exact to 1 %, whatever was counted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/random.h"
#include "electctl/bench/histogram.h"

static struct histogram histogram;

static int empty(void **state)
{
    histogram = (struct histogram){0};
    return 0;
}

static void every_time_is_known_to_one_percent(void **state)
{
    struct rng rng;
    rng_seed(&rng, 1);
    for (int i = 0; i < 100000; i++) {
        int64_t us = (int64_t)(rng_next(&rng) >> (32 + rng_below(&rng, 32)));
        histogram = (struct histogram){0};
        histogram_add(&histogram, us);
        histogram_add(&histogram, INT64_C(1) << 40);
        int64_t shown = histogram_quantile(&histogram, 500000);
        assert_true(shown >= us && shown - us <= us / 100);
    }
}

static void a_percentile_is_what_so_many_did_not_exceed(void **state)
{
    for (int64_t us = 1; us <= 100; us++) {
        histogram_add(&histogram, us);
    }
    assert_int_equal(histogram_quantile(&histogram, 10000), 1);
    assert_int_equal(histogram_quantile(&histogram, 500000), 50);
    assert_int_equal(histogram_quantile(&histogram, 505000), 51);
    assert_int_equal(histogram_quantile(&histogram, 990000), 99);
    assert_int_equal(histogram_quantile(&histogram, 1000000), 100);
}

static void two_add_up(void **state)
{
    struct histogram other = {0};
    assert_int_equal(histogram_quantile(&histogram, 500000), 0);
    histogram_add(&histogram, -5);
    histogram_add(&other, INT64_C(1) << 50); /* longer than it is made for */
    histogram_merge(&histogram, &other);
    assert_int_equal(histogram.n, 2);
    assert_int_equal(histogram_quantile(&histogram, 500000), 0);
    assert_int_equal(histogram_quantile(&histogram, 1000000), INT64_C(1) << 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(every_time_is_known_to_one_percent, empty),
        cmocka_unit_test_setup(a_percentile_is_what_so_many_did_not_exceed, empty),
        cmocka_unit_test_setup(two_add_up, empty),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
