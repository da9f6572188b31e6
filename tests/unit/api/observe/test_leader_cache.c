/* Standings: reads and changes that cross each other, in whatever order they arrive. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "api/observe/leader_cache.h"
#include "base/random.h"

static int setup(void **state)
{
    static struct leader_cache standings;
    leader_cache_init(&standings, 7);
    *state = &standings;
    return 0;
}

static int teardown(void **state)
{
    leader_cache_fini(*state);
    return 0;
}

static bool change(struct leader_cache *standings, enum election_action action, const char *election,
                   const char *leader, uint64_t token)
{
    return leader_cache_apply_event(standings, &(struct election_event){.action = action,
                                                                        .kind = STR("k"),
                                                                        .election = str_of(election),
                                                                        .leader = str_of(leader),
                                                                        .token = token});
}

static bool row(struct leader_cache *standings, const char *election, const char *leader, uint64_t token)
{
    return leader_cache_apply_row(
        standings, STR("k"),
        &(struct election_leader){.election = str_of(election), .leader = str_of(leader), .token = token},
        (struct wall){0});
}

static void note(void *arg, const struct leader_cache_entry *standing)
{
    char *text = arg;
    snprintf(text + strlen(text), 100, "%.*s=%.*s/%u ", STR_ARG(standing->key.election),
             STR_ARG(standing->leader), (unsigned)standing->token);
}

/* "election=leader/token " of one that is led. */
static const char *shown(struct leader_cache *standings)
{
    static char text[1000];
    text[0] = '\0';
    uint64_t cursor = 0;
    do {
        cursor = leader_cache_scan(standings, cursor, note, text);
    } while (cursor != 0);
    return text;
}

static void what_is_led_is_shown_until_it_ends(void **state)
{
    assert_true(change(*state, ACTION_ELECTED, "e", "a", 1));
    assert_string_equal(shown(*state), "e=a/1 ");
    assert_true(change(*state, ACTION_HANDED_OVER, "e", "b", 2));
    assert_string_equal(shown(*state), "e=b/2 ");
    assert_true(change(*state, ACTION_EXPIRED, "e", "b", 2));
    assert_string_equal(shown(*state), "");
    assert_int_equal(((struct leader_cache *)*state)->elections.table.nodes, 0);
}

static void a_change_that_was_told_is_no_news(void **state)
{
    assert_true(change(*state, ACTION_ELECTED, "e", "a", 2));
    assert_false(change(*state, ACTION_ELECTED, "e", "a", 2));
    assert_false(change(*state, ACTION_RESIGNED, "e", "z", 1));
    assert_false(change(*state, ACTION_ELECTED, "e", "z", 1));
    assert_string_equal(shown(*state), "e=a/2 ");
}

static void the_end_of_what_was_never_shown_is_no_news(void **state)
{
    assert_false(change(*state, ACTION_RESIGNED, "e", "a", 1));
    assert_string_equal(shown(*state), "");
}

static void the_end_of_a_later_tenure_ends_the_one_that_is_shown(void **state)
{
    assert_true(change(*state, ACTION_ELECTED, "e", "a", 1));
    assert_true(change(*state, ACTION_RESIGNED, "e", "b", 2)); /* its beginning was lost */
    assert_string_equal(shown(*state), "");
}

static void a_row_that_comes_late_revives_nobody(void **state)
{
    leader_cache_begin_read(*state);
    assert_true(change(*state, ACTION_ELECTED, "e", "a", 1));
    assert_true(change(*state, ACTION_RESIGNED, "e", "a", 1));
    assert_false(change(*state, ACTION_RESIGNED, "f", "a", 5));
    assert_false(row(*state, "e", "a", 1));
    assert_false(row(*state, "f", "a", 5));
    assert_true(row(*state, "g", "a", 3));
    assert_string_equal(shown(*state), "g=a/3 ");
    leader_cache_end_read(*state);
    assert_int_equal(((struct leader_cache *)*state)->elections.table.nodes, 1);
    assert_string_equal(shown(*state), "g=a/3 ");
}

static void a_change_behind_a_row_is_news(void **state)
{
    leader_cache_begin_read(*state);
    assert_true(row(*state, "e", "a", 1));
    assert_false(change(*state, ACTION_ELECTED, "e", "a", 1));
    assert_true(change(*state, ACTION_EXPIRED, "e", "a", 1));
    leader_cache_end_read(*state);
    assert_string_equal(shown(*state), "");
}

static void kinds_are_kept_apart(void **state)
{
    assert_true(change(*state, ACTION_ELECTED, "e", "a", 2));
    assert_true(leader_cache_apply_event(*state, &(struct election_event){.action = ACTION_ELECTED,
                                                                          .kind = STR("other"),
                                                                          .election = STR("e"),
                                                                          .leader = STR("b"),
                                                                          .token = 1}));
    assert_int_equal(((struct leader_cache *)*state)->n_leaders, 2);
}

/* A history of one election, told in order, and a read that saw one moment of it and arrives at another. */
static void whatever_a_read_crosses_the_end_is_the_same(void **state)
{
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        struct leader_cache standings;
        struct rng rng;
        struct {
            uint64_t token;
            bool led;
        } moments[12] = {{0, false}};
        rng_seed(&rng, seed);
        for (size_t i = 1; i < 12; i++) {
            bool starts = !moments[i - 1].led || rng_range(&rng, 0, 2) == 0;
            moments[i].token = moments[i - 1].token + starts;
            moments[i].led = starts;
        }
        size_t from = (size_t)rng_range(&rng, 0, 10); /* changes are told from here on */
        size_t arrives = (size_t)rng_range(&rng, (int64_t)from, 11);
        size_t seen = (size_t)rng_range(&rng, (int64_t)from, (int64_t)arrives);
        leader_cache_init(&standings, seed);
        leader_cache_begin_read(&standings);
        for (size_t i = from; i < 12; i++) {
            if (i > from) {
                change(&standings, moments[i].led ? ACTION_ELECTED : ACTION_RESIGNED, "e", "a",
                       moments[i].token);
            }
            if (i == arrives) {
                if (moments[seen].led) {
                    row(&standings, "e", "a", moments[seen].token);
                }
                leader_cache_end_read(&standings);
            }
            if (i >= arrives) {
                char expected[40] = "";
                if (moments[i].led) {
                    snprintf(expected, sizeof expected, "e=a/%u ", (unsigned)moments[i].token);
                }
                assert_string_equal(shown(&standings), expected);
            }
        }
        leader_cache_fini(&standings);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_is_led_is_shown_until_it_ends),
        TEST(a_change_that_was_told_is_no_news),
        TEST(the_end_of_what_was_never_shown_is_no_news),
        TEST(the_end_of_a_later_tenure_ends_the_one_that_is_shown),
        TEST(a_row_that_comes_late_revives_nobody),
        TEST(a_change_behind_a_row_is_news),
        TEST(kinds_are_kept_apart),
        cmocka_unit_test(whatever_a_read_crosses_the_end_is_the_same),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
