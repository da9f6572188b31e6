#include "support.h"

#include "metrics/elections.h"
#include "metrics/groups.h"

#define KIND   STR("k")
#define KEPT_S (METRICS_GROUP_KEPT_US / 1000000)

struct groups_fixture {
    struct metrics_groups *groups;
    uint64_t token;
    struct arena arena;
    struct metrics_group_list list;
};

static struct groups_fixture fx;

static int set_up(void **state)
{
    fx.groups = metrics_groups_new(1);
    arena_init(&fx.arena, NULL, 0);
    return 0;
}

static int tear_down(void **state)
{
    metrics_groups_free(fx.groups);
    arena_reset(&fx.arena);
    return 0;
}

static struct mono at(int64_t seconds)
{
    return (struct mono){seconds * 1000000};
}

static void update(struct str group, int members, int shards, int64_t seconds)
{
    const struct metrics_group_update state = {
        .members = members, .shards = shards, .owned = shards, .term_ms = 15000};
    metrics_groups_update(fx.groups, KIND, group, &state, at(seconds));
}

static size_t listed(int64_t seconds)
{
    metrics_groups_list(fx.groups, at(seconds), &fx.arena, &fx.list);
    return fx.list.n;
}

/* Ends a lease `times` times, reporting each end twice, and returns the repeated failures of the first group. */
static uint64_t end_lease(const char *election, int times, int64_t seconds)
{
    for (int i = 0; i < times; i++) {
        metrics_groups_lease_ended(fx.groups, KIND, str_of(election), ++fx.token, at(seconds));
        metrics_groups_lease_ended(fx.groups, KIND, str_of(election), fx.token, at(seconds));
    }
    assert_int_equal(listed(seconds), 1);
    return fx.list.rows[0].repeated_failures;
}

static void a_group_is_empty_a_term_after_its_last_update_and_is_then_forgotten(void **state)
{
    update(STR("g"), 2, 8, 0);
    assert_int_equal(listed(14), 1);
    assert_int_equal(fx.list.rows[0].members, 2);
    assert_int_equal(fx.list.rows[0].owned, 8);
    assert_int_equal(listed(15), 1);
    assert_int_equal(fx.list.rows[0].members, 0);
    assert_int_equal(fx.list.rows[0].vacant, 8);
    update(STR("g"), 0, 0, 20);
    assert_int_equal(listed(19 + KEPT_S), 1);
    assert_int_equal(fx.list.rows[0].vacant, 8);
    assert_int_equal(listed(20 + KEPT_S), 0);
}

static void only_repeated_failures_of_one_shard_count(void **state)
{
    update(STR("g"), 1, 2, 0);
    assert_int_equal(end_lease("g.0-of-2", METRICS_FAILURES_MIN - 1, 0), 0);
    assert_int_equal(end_lease("g.1-of-2", METRICS_FAILURES_MIN - 1, 0), 0);
    assert_int_equal(end_lease("g.member-0", 10, 0), 0);
    assert_int_equal(end_lease("g.200-of-256", 10, 0), 0);
    assert_int_equal(end_lease("other.0-of-2", 10, 0), 0);
    assert_int_equal(end_lease("g.0-of-2", 2, 15), 0); /* The members have left this agent. */
    update(STR("g"), 1, 2, 299);
    assert_int_equal(end_lease("g.0-of-2", 2, 299), 2);
    assert_int_equal(end_lease("g.1-of-2", 2, 300), 2);
    update(STR("g"), 1, 256, 300);
    assert_int_equal(end_lease("g.0-of-256", 1, 300), 2);
    assert_int_equal(end_lease("g.255-of-256", METRICS_FAILURES_MIN, 300), 3);
}

static void groups_beyond_the_limit_are_counted_and_get_series_when_there_is_room(void **state)
{
    update(STR("first"), 1, 1, 0);
    for (int i = 0; i < METRICS_GROUPS_MAX + 1; i++) {
        update(arena_format(&fx.arena, "g%d", i), 1, 1, 10);
    }
    assert_int_equal(listed(10), METRICS_GROUPS_MAX);
    assert_int_equal(fx.list.dropped, 2);
    update(arena_format(&fx.arena, "g%d", METRICS_GROUPS_MAX), 1, 1, KEPT_S);
    assert_int_equal(listed(KEPT_S), METRICS_GROUPS_MAX);
    assert_int_equal(fx.list.dropped, 1);
    for (int i = 0; i < 2 * METRICS_TRACKED_MAX; i++) {
        update(arena_format(&fx.arena, "many%d", i), 1, 1, KEPT_S);
    }
    assert_int_equal(listed(KEPT_S), METRICS_GROUPS_MAX);
    assert_int_equal(fx.list.dropped, METRICS_TRACKED_MAX - METRICS_GROUPS_MAX);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_group_is_empty_a_term_after_its_last_update_and_is_then_forgotten),
        TEST(only_repeated_failures_of_one_shard_count),
        TEST(groups_beyond_the_limit_are_counted_and_get_series_when_there_is_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
