/* Who lives, as candidates say of themselves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "core/heartbeats.h"

#define MS INT64_C(1000)

static struct heartbeats alive;
static struct mono now = {1000000000};
static char told[4000];

static void seen(void *user, struct str candidate, int32_t priority, int64_t age_us)
{
    size_t n = strlen(told);
    (void)snprintf(told + n, sizeof told - n, "%.*s/%d@%d ", STR_ARG(candidate), (int)priority,
                   (int)(age_us / MS));
}

/* What the candidate hears: "name/priority@age ". */
static const char *heartbeat(const char *election, const char *candidate, int32_t priority, bool stands)
{
    told[0] = '\0';
    heartbeats_record(&alive,
                      &(struct election_heartbeat){.kind = STR("k"),
                                                   .election = str_of(election),
                                                   .candidate = str_of(candidate),
                                                   .priority = priority,
                                                   .is_candidate = stands,
                                                   .max_age_us = 1000 * MS,
                                                   .seen = seen},
                      now);
    return told;
}

static void pass_ms(int64_t ms)
{
    now = mono_add_ms(now, ms);
}

static int setup(void **state)
{
    heartbeats_init(&alive, 7);
    return 0;
}

static int teardown(void **state)
{
    heartbeats_fini(&alive);
    return 0;
}

static void a_candidate_hears_of_those_who_spoke_lately(void **state)
{
    assert_string_equal(heartbeat("e", "a", 5, true), "a/5@0 ");
    pass_ms(300);
    assert_string_equal(heartbeat("e", "b", 1, true), "a/5@300 b/1@0 ");
    assert_string_equal(heartbeat("other", "c", 1, true), "c/1@0 ");
    pass_ms(700);
    assert_string_equal(heartbeat("e", "b", 2, true), "a/5@1000 b/2@0 ");
    pass_ms(1);
    assert_string_equal(heartbeat("e", "b", 2, true), "b/2@0 "); /* a was silent for too long */
    assert_string_equal(heartbeat("e", "a", 5, true), "b/2@0 a/5@0 ");
}

static void who_does_not_stand_only_asks(void **state)
{
    assert_string_equal(heartbeat("e", "a", 1, false), "");
    assert_int_equal(election_map_size(&alive.elections), 0);
    (void)heartbeat("e", "a", 1, true);
    (void)heartbeat("e", "b", 1, true);
    assert_string_equal(heartbeat("e", "a", 1, false), "b/1@0 ");
    assert_string_equal(heartbeat("e", "c", 1, false), "b/1@0 ");
}

static void the_silent_are_forgotten(void **state)
{
    (void)heartbeat("e", "a", 1, true);
    (void)heartbeat("f", "b", 1, true);
    pass_ms(59999);
    (void)heartbeat("f", "c", 1, true);
    assert_int_equal(election_map_size(&alive.elections), 2);
    pass_ms(1);
    (void)heartbeat("f", "c", 1, true);
    assert_int_equal(election_map_size(&alive.elections), 1);
}

static void there_is_a_bound_and_the_most_silent_goes_first(void **state)
{
    char name[16];
    for (int i = 0; i <= HEARTBEAT_CANDIDATES_MAX; i++) {
        (void)snprintf(name, sizeof name, "n%d", i);
        (void)heartbeat("e", name, 1, true);
        pass_ms(1);
    }
    (void)heartbeat("e", "nobody", 1, false);
    assert_null(strstr(told, "n0/"));
    assert_non_null(strstr(told, "n1/"));
    assert_non_null(strstr(told, name));
    for (int i = 0; i <= HEARTBEAT_ELECTIONS_MAX; i++) {
        (void)snprintf(name, sizeof name, "e%d", i);
        (void)heartbeat(name, "a", 1, true);
    }
    assert_int_equal(election_map_size(&alive.elections), HEARTBEAT_ELECTIONS_MAX);
    assert_string_equal(heartbeat("e", "nobody", 1, false), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_candidate_hears_of_those_who_spoke_lately, setup, teardown),
        cmocka_unit_test_setup_teardown(who_does_not_stand_only_asks, setup, teardown),
        cmocka_unit_test_setup_teardown(the_silent_are_forgotten, setup, teardown),
        cmocka_unit_test_setup_teardown(there_is_a_bound_and_the_most_silent_goes_first, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
