/* Which timeouts retire connections, and which connections they retire. */
#include "../rig.h"

#include "base/mem.h"
#include "kube/client/internal.h"

static struct mono at_ms(int64_t ms)
{
    return mono_add_ms((struct mono){0}, ms);
}

static void retirements_need_a_long_wait_and_are_rate_limited(void **state)
{
    static const struct {
        int64_t since_ms;
        int64_t now_ms;
        bool is_admitted;
    } rows[] = {
        {1000, 1499, false},   /* too short a wait */
        {1000, 1500, true},    /* the first of a burst */
        {1499, 4500, false},   /* the same failure */
        {1500, 4500, true},    /* the second */
        {4500, 5000, true},    /* the third */
        {5000, 11499, false},  /* the burst is used up */
        {5000, 11500, true},   /* one interval after the first */
        {11500, 21499, false}, /* one per interval */
        {11500, 21500, true},  {90000, 91000, true},  {91000, 92000, true},
        {92000, 93000, true},  {93000, 94000, false},
    };
    struct kube_retirement retirement = {.last_at = {0}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(kube_retire_connections(&retirement, at_ms(rows[i].since_ms), at_ms(rows[i].now_ms)),
                         rows[i].is_admitted);
    }
}

static void the_idle_limit_excludes_connections_that_were_silent_for_half_of_the_wait(void **state)
{
    static const struct {
        int64_t now_ms;
        long idle_max_s;
    } rows[] = {{13000, 1}, {14499, 1}, {14500, 2}, {60000, 47}, {130499, 117}, {900000, 118}};
    struct kube_retirement retirement = {.last_at = {0}};
    assert_int_equal(kube_connection_idle_max_s(&retirement, at_ms(5000)), 118);
    assert_true(kube_retire_connections(&retirement, at_ms(10000), at_ms(13000)));
    assert_int_equal(retirement.silent_since.us, at_ms(11500).us);
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        assert_int_equal(kube_connection_idle_max_s(&retirement, at_ms(rows[i].now_ms)), rows[i].idle_max_s);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(retirements_need_a_long_wait_and_are_rate_limited),
        cmocka_unit_test(the_idle_limit_excludes_connections_that_were_silent_for_half_of_the_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
