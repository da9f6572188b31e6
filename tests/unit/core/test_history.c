/* The recent candidates and events of an election. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/history.h"
#include "core/names.h"

static struct recent_candidate *put(struct election_history *history, struct str name, int64_t seen_us)
{
    return election_history_put(history, name, 7, (struct mono){seen_us}, (struct wall){seen_us},
                                (struct mono){1000});
}

static void candidates_are_listed_newest_first_and_the_leader_wins_a_tie(void **state)
{
    static const char *const expected[] = {"c", "leader", "b", "a"};
    const struct election_candidate leader = {.name = STR("leader"), .leading = true};
    struct election_history history = {0};
    struct arena arena;
    arena_init(&arena, NULL, 0);
    struct election_request request = {.arena = &arena};
    put(&history, STR("c"), 30);
    put(&history, STR("a"), 20);
    put(&history, STR("b"), 20);
    election_history_list_candidates(&history, &leader, (struct mono){20}, (struct mono){1000}, &request);
    election_history_fini(&history); /* the result must not point into it */
    assert_int_equal(request.info.n_candidates, 4);
    for (size_t i = 0; i < 4; i++) {
        assert_true(str_eq(request.info.candidates[i].name, str_of(expected[i])));
    }
    arena_reset(&arena);
}

static void a_candidate_expires_and_loses_its_priority(void **state)
{
    const struct mono expiry = {HISTORY_CANDIDATE_KEPT_US};
    struct election_history history = {0};
    put(&history, STR("old"), 0);
    put(&history, STR("new"), 1)->term_ms = 5000;
    assert_int_equal(put(&history, STR("new"), 2)->term_ms, 5000);
    assert_null(election_history_find(&history, STR("old"), expiry));
    assert_int_equal(election_history_take(&history, STR("old"), expiry), PRIORITY_DEFAULT);
    assert_int_equal(election_history_take(&history, STR("new"), expiry), 7);
    assert_int_equal(history.n_candidates, 0);
    election_history_fini(&history);
}

static void a_full_history_evicts_the_oldest_candidate(void **state)
{
    struct election_history history = {0};
    for (int i = 0; i < HISTORY_CANDIDATES_MAX; i++) {
        put(&history, str_from(&(char){(char)('0' + i)}, 1), 100 + i);
    }
    assert_null(put(&history, STR("older"), 99));
    assert_non_null(put(&history, STR("newer"), 500));
    assert_null(election_history_find(&history, STR("0"), (struct mono){1000}));
    assert_int_equal(history.n_candidates, HISTORY_CANDIDATES_MAX);
    election_history_fini(&history);
}

static void only_the_newest_events_are_listed(void **state)
{
    struct election_history history = {0};
    struct arena arena;
    arena_init(&arena, NULL, 0);
    struct election_request request = {.arena = &arena, .kind = STR("kind"), .election = STR("job")};
    for (uint64_t token = 1; token <= 300; token++) {
        election_history_add_event(&history, &(struct election_event){.token = token, .leader = STR("a")});
    }
    assert_true(str_eq(election_history_last_leader(&history), STR("a")));
    election_history_list_events(&history, &(struct election_event){.token = 301}, &request);
    election_history_fini(&history);
    assert_int_equal(request.info.n_events, ELECTION_EVENTS_KEPT);
    assert_int_equal(request.info.events[0].token, 302 - ELECTION_EVENTS_KEPT);
    assert_int_equal(request.info.events[ELECTION_EVENTS_KEPT - 1].token, 301);
    assert_true(str_eq(request.info.events[0].leader, STR("a")));
    assert_true(str_eq(request.info.events[0].election, STR("job")));
    arena_reset(&arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(candidates_are_listed_newest_first_and_the_leader_wins_a_tie),
        cmocka_unit_test(a_candidate_expires_and_loses_its_priority),
        cmocka_unit_test(a_full_history_evicts_the_oldest_candidate),
        cmocka_unit_test(only_the_newest_events_are_listed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
