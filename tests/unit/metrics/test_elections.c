#include "support.h"

#include "metrics/elections.h"

#define KIND STR("k")

struct fixture {
    struct metrics_elections *elections;
    struct arena arena;
    struct metrics_election_list list;
};

static struct fixture fx;

static int set_up(void **state)
{
    fx.elections = metrics_elections_new(1);
    arena_init(&fx.arena, NULL, 0);
    return 0;
}

static int tear_down(void **state)
{
    metrics_elections_free(fx.elections);
    arena_reset(&fx.arena);
    return 0;
}

static struct mono at(int64_t seconds)
{
    return (struct mono){METRICS_WINDOW_US + seconds * 1000000};
}

static struct str numbered(int i)
{
    return arena_format(&fx.arena, "e%d", i);
}

static void elect(struct str election, int times, int64_t seconds)
{
    for (int i = 0; i < times; i++) {
        metrics_elections_new_leader(fx.elections, KIND, election, at(seconds));
    }
}

static size_t changing(int64_t seconds)
{
    metrics_elections_changing(fx.elections, at(seconds), &fx.arena, &fx.list);
    return fx.list.n;
}

static size_t leaderless(int64_t seconds)
{
    metrics_elections_leaderless(fx.elections, at(seconds), &fx.arena, &fx.list);
    return fx.list.n;
}

static void an_election_is_reported_while_it_changes_often(void **state)
{
    elect(STR("e"), METRICS_RECENT_MIN - 1, 0);
    assert_int_equal(changing(1), 0);
    elect(STR("e"), 1, 301);
    assert_int_equal(changing(302), 1);
    assert_int_equal(fx.list.rows[0].value, METRICS_RECENT_MIN);
    assert_int_equal(changing(600), 0);
    elect(STR("e"), 4, 601);
    assert_int_equal(changing(602), 1);
    assert_int_equal(fx.list.rows[0].value, METRICS_RECENT_MIN + 4); /* the counter did not restart */
}

static void a_job_is_not_reported(void **state)
{
    elect(STR("job"), 50, 0);
    metrics_elections_mark_job(fx.elections, KIND, STR("job"));
    elect(STR("job"), 50, 1);
    assert_int_equal(changing(2), 0);
}

static void the_elections_that_change_most_are_kept_among_many(void **state)
{
    for (int i = 0; i < 2 * METRICS_TRACKED_MAX; i++) {
        elect(numbered(i), METRICS_RECENT_MIN, 0);
        elect(STR("flapping"), i % 1000 == 0, 0);
    }
    assert_int_equal(changing(1), METRICS_NAMED_MAX);
    assert_int_equal(fx.list.total, METRICS_TRACKED_MAX);
    assert_true(str_eq(fx.list.rows[0].election, STR("flapping")));
    assert_int_equal(fx.list.rows[0].value, 20);
}

static void attempt(struct str election, int32_t term_ms, int64_t seconds)
{
    metrics_elections_vacant(fx.elections, KIND, election, NULL, term_ms, at(seconds));
}

static void a_vacancy_lasts_across_attempts_and_ends_with_a_leader(void **state)
{
    metrics_elections_vacant(fx.elections, KIND, STR("e"), "hold_off", 0, at(0));
    assert_int_equal(leaderless(10), 0);
    attempt(STR("e"), 0, 25);
    assert_int_equal(leaderless(50), 1);
    assert_int_equal(fx.list.rows[0].value, 25);
    assert_string_equal(fx.list.rows[0].reason, "hold_off");
    elect(STR("e"), 1, 50);
    assert_int_equal(leaderless(51), 0);
}

static void a_vacancy_ends_a_term_after_its_candidates_have_left(void **state)
{
    attempt(STR("slow"), 300000, 0);
    attempt(STR("e"), 5000, 0);
    attempt(STR("e"), 5000, 1);
    assert_int_equal(leaderless(30), 1);
    assert_int_equal(leaderless(31), 0);
    attempt(STR("e"), 5000, 100);
    attempt(STR("e"), 5000, 102);
    assert_int_equal(leaderless(103), 1);
    assert_int_equal(fx.list.rows[0].value, 2);
    attempt(STR("slow"), 0, 200);
    assert_int_equal(leaderless(499), 1);
    assert_int_equal(fx.list.rows[0].value, 200);
    assert_int_equal(leaderless(500), 0);
}

static void the_longest_vacancies_are_kept_and_all_are_counted(void **state)
{
    for (int i = 0; i < 500; i++) {
        attempt(numbered(i), 0, i < METRICS_NAMED_MAX ? 0 : 5);
        attempt(numbered(i), 0, 10);
    }
    assert_int_equal(leaderless(10), METRICS_NAMED_MAX);
    assert_int_equal(fx.list.total, 500);
    assert_int_equal(fx.list.dropped, 500 - METRICS_NAMED_MAX);
    assert_int_equal(fx.list.rows[METRICS_NAMED_MAX - 1].value, 10);
}

static void the_shards_of_a_group_displace_no_other_election(void **state)
{
    for (int i = 0; i < 256; i++) {
        elect(arena_format(&fx.arena, "orders.%d-of-256", i), 20, 0);
    }
    elect(STR("e"), METRICS_RECENT_MIN, 0);
    assert_int_equal(changing(1), METRICS_NAMED_MAX);
    assert_true(str_eq(fx.list.rows[0].election, STR("e")));
    assert_int_equal(fx.list.dropped, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_election_is_reported_while_it_changes_often),
        TEST(a_job_is_not_reported),
        TEST(the_elections_that_change_most_are_kept_among_many),
        TEST(a_vacancy_lasts_across_attempts_and_ends_with_a_leader),
        TEST(a_vacancy_ends_a_term_after_its_candidates_have_left),
        TEST(the_shards_of_a_group_displace_no_other_election),
        TEST(the_longest_vacancies_are_kept_and_all_are_counted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
