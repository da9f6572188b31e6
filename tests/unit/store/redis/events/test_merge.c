/* Notices of three nodes in every disorder: each change is told once, in order, and only when a majority is behind it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "store/redis/events/merge.h"

#define TERM_MS 5000

struct table {
    struct merge merge;
    struct merge_now now;
    char told[4096]; /* "elected A 5 after B; " */
    struct wall last_at;
    struct merge_item *asked;
    unsigned questions;
    unsigned lags;
    bool busy;
    uint64_t valid_until; /* the token of a tenure that was extended here, and until when it is valid */
    struct mono runs_until;
};

static void on_event(void *arg, const struct election_event *event)
{
    struct table *t = arg;
    size_t n = strlen(t->told);
    assert_true(str_eq(event->kind, STR("default")) && str_eq(event->election, STR("e")));
    int added =
        snprintf(t->told + n, sizeof t->told - n, "%s %.*s %llu%s%.*s; ", election_action_name(event->action),
                 STR_ARG(event->leader), (unsigned long long)event->token,
                 event->previous.n > 0 ? " after " : "", STR_ARG(event->previous));
    assert_true(added > 0 && (size_t)added < sizeof t->told - n);
    t->last_at = event->at;
}

static bool on_ask(void *arg, struct merge_item *item, struct str kind, struct str election)
{
    struct table *t = arg;
    assert_null(t->asked);
    if (!t->busy) {
        t->asked = item;
        t->questions++;
    }
    return !t->busy;
}

static struct mono on_runs(void *arg, struct str kind, struct str election, uint64_t token)
{
    const struct table *t = arg;
    return token == t->valid_until ? t->runs_until : (struct mono){0};
}

static void on_lagged(void *arg, struct str kind, struct str election)
{
    struct table *t = arg;
    t->lags++;
}

static int set_up(void **state)
{
    struct table *t = mem_zalloc(sizeof *t);
    const struct merge_hooks hooks = {
        .event = on_event, .read = on_ask, .valid_until = on_runs, .lagged = on_lagged, .arg = t};
    t->now = (struct merge_now){{INT64_C(1000000)}, {INT64_C(1700000000000000)}};
    merge_init(&t->merge, 3, 7, &hooks, t->now.mono);
    *state = t;
    return 0;
}

static int tear_down(void **state)
{
    struct table *t = *state;
    merge_fini(&t->merge);
    mem_free(t);
    return 0;
}

static void heard(struct table *t, unsigned node, enum election_action action, const char *leader,
                  uint64_t token)
{
    struct merge_notice notice = {
        .action = action,
        .token = token,
        .at = t->now.wall,
        .kind = STR("default"),
        .election = STR("e"),
        .leader = str_of(leader),
        .previous = STR("P"),
        .term_ms = action == ACTION_RESIGNED ? 0 : TERM_MS,
    };
    merge_on_notice(&t->merge, t->now, node, &notice);
}

static void heard_by_two(struct table *t, enum election_action action, const char *leader, uint64_t token)
{
    heard(t, 0, action, leader, token);
    heard(t, 1, action, leader, token);
}

static void advance_ms(struct table *t, int64_t ms)
{
    t->now.mono.us += ms * 1000;
    t->now.wall.us += ms * 1000;
    merge_timer(&t->merge, t->now);
}

static void answer(struct table *t, enum merge_result what, const char *leader, uint64_t token,
                   int64_t left_ms)
{
    struct merge_item *item = t->asked;
    assert_non_null(item);
    t->asked = NULL;
    merge_on_read(&t->merge, t->now, item,
                  &(struct merge_lease){what, str_of(leader), token, mono_add_ms(t->now.mono, left_ms)});
}

static void expect(struct table *t, const char *told)
{
    assert_string_equal(t->told, told);
    t->told[0] = '\0';
}

static void one_node_is_nobody_two_are_a_majority_and_the_third_tells_nothing_new(void **state)
{
    struct table *t = *state;
    heard(t, 2, ACTION_ELECTED, "A", 5);
    heard(t, 2, ACTION_ELECTED, "A", 5);
    expect(t, "");
    heard(t, 0, ACTION_ELECTED, "A", 5);
    expect(t, "elected A 5 after P; ");
    heard(t, 1, ACTION_ELECTED, "A", 5);
    expect(t, "");
    assert_int_equal(t->questions, 0);
}

static void one_nodes_whole_story_waits_for_another_node_and_keeps_its_order(void **state)
{
    struct table *t = *state;
    for (unsigned node = 0; node < 2; node++) {
        heard(t, node, ACTION_ELECTED, "A", 5);
        heard(t, node, ACTION_HANDED_OVER, "B", 6);
        heard(t, node, ACTION_RESIGNED, "B", 6);
        heard(t, node, ACTION_ELECTED, "C", 8);
    }
    expect(t, "elected A 5 after P; handed_over B 6 after A; resigned B 6; elected C 8 after B; ");
}

static void claims_of_one_token_by_different_candidates_are_counted_separately(void **state)
{
    struct table *t = *state;
    heard(t, 0, ACTION_ELECTED, "X", 5);
    heard(t, 1, ACTION_ELECTED, "A", 5);
    expect(t, "");
    heard(t, 2, ACTION_ELECTED, "A", 5);
    expect(t, "elected A 5 after P; ");
}

static void a_read_confirms_only_the_claim_of_the_leader(void **state)
{
    struct table *t = *state;
    heard(t, 0, ACTION_ELECTED, "X", 5);
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, 100);
    answer(t, MERGE_HAS_LEADER, "A", 5, TERM_MS);
    expect(t, "elected A 5 after P; ");
}

static void observers_resynchronize_when_a_reported_claim_was_undone_and_its_token_reused(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "X", 5);
    expect(t, "elected X 5 after P; ");
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, 100);
    answer(t, MERGE_HAS_LEADER, "A", 5, TERM_MS);
    assert_int_equal(t->lags, 1);
    heard_by_two(t, ACTION_RESIGNED, "A", 5);
    expect(t, "resigned A 5; ");
}

static void a_grant_that_others_passed_by_is_forgotten(void **state)
{
    struct table *t = *state;
    heard(t, 0, ACTION_ELECTED, "X", 4); /* failed: undone */
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    expect(t, ""); /* node 2 may still say X */
    heard(t, 2, ACTION_ELECTED, "A", 5);
    expect(t, "elected A 5 after P; ");
}

static void what_one_node_says_is_asked_for_after_a_moment(void **state)
{
    struct table *t = *state;
    heard(t, 0, ACTION_ELECTED, "A", 5);
    advance_ms(t, 99);
    assert_null(t->asked);
    advance_ms(t, 1);
    answer(t, MERGE_HAS_LEADER, "A", 5, 4900);
    expect(t, "elected A 5 after P; ");
    heard(t, 0, ACTION_RESIGNED, "A", 5);
    advance_ms(t, 100);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "resigned A 5; ");
}

static void a_grant_that_the_quorum_never_confirms_is_told_to_nobody(void **state)
{
    struct table *t = *state;
    heard(t, 0, ACTION_ELECTED, "A", 5);
    advance_ms(t, 100);
    answer(t, MERGE_VACANT, "", 0, 0);
    for (int i = 0; i < 5; i++) {
        advance_ms(t, 1000);
        answer(t, MERGE_VACANT, "", 0, 0);
    }
    advance_ms(t, 2000);
    assert_null(t->asked);
    expect(t, "");
}

static void a_resignation_that_did_not_reach_a_majority_is_none(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    heard(t, 0, ACTION_RESIGNED, "A", 5);
    advance_ms(t, 100);
    answer(t, MERGE_HAS_LEADER, "A", 5, 60000);
    expect(t, "elected A 5 after P; ");
}

static void an_expiry_is_noticed_and_an_extension_is_none(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    expect(t, "elected A 5 after P; ");
    advance_ms(t, TERM_MS - 1);
    assert_null(t->asked);
    advance_ms(t, 1);
    answer(t, MERGE_HAS_LEADER, "A", 5, 3000);
    advance_ms(t, 2999);
    assert_null(t->asked);
    advance_ms(t, 1);
    struct wall ends = t->now.wall;
    answer(t, MERGE_HAS_LEADER, "A", 5, 0); /* Redis keeps a key through its last millisecond */
    advance_ms(t, 0);
    assert_null(t->asked);
    advance_ms(t, 1);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "expired A 5; ");
    assert_int_equal(t->last_at.us, ends.us);
}

static void a_tenure_that_is_extended_here_is_asked_for_when_that_is_over(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    t->valid_until = 5;
    t->runs_until = mono_add_ms(t->now.mono, TERM_MS + 3000);
    advance_ms(t, TERM_MS);
    advance_ms(t, 2999);
    assert_int_equal(t->questions, 0);
    advance_ms(t, 1);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "elected A 5 after P; expired A 5; ");
}

static void another_tenure_than_the_one_that_is_extended_here_is_asked_for(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    t->valid_until = 7;
    t->runs_until = mono_add_ms(t->now.mono, 60000);
    advance_ms(t, TERM_MS);
    answer(t, MERGE_HAS_LEADER, "B", 7, 2000);
    expect(t, "elected A 5 after P; expired A 5; elected B 7 after A; ");
    heard(t, 0, ACTION_RESIGNED, "B", 7); /* and so is what somebody has put in doubt */
    advance_ms(t, 100);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "resigned B 7; ");
}

static void elections_are_asked_for_together_and_once_more_when_they_end(void **state)
{
    struct table *t = *state;
    advance_ms(t, 100);
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, TERM_MS - 100);
    answer(t, MERGE_HAS_LEADER, "A", 5, 100); /* nobody has extended it */
    advance_ms(t, 99);
    assert_null(t->asked);
    advance_ms(t, 1);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "elected A 5 after P; expired A 5; ");
    assert_int_equal(t->questions, 2);
}

static void an_expiry_comes_before_what_follows_it(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, TERM_MS);
    heard_by_two(t, ACTION_ELECTED, "B", 9);
    expect(t, "elected A 5 after P; expired A 5; elected B 9 after A; ");
    answer(t, MERGE_HAS_LEADER, "B", 9, 1000);
    expect(t, "");
}

static void starting_over_before_the_term_is_over_is_a_resignation(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, 10);
    heard_by_two(t, ACTION_ELECTED, "A", 6);
    expect(t, "elected A 5 after P; resigned A 5; elected A 6 after A; ");
}

static void lost_notices_are_made_up_for_at_the_expected_expiry(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, TERM_MS);
    answer(t, MERGE_HAS_LEADER, "B", 7, 2000); /* nothing of that was heard */
    expect(t, "elected A 5 after P; expired A 5; elected B 7 after A; ");
    heard_by_two(t, ACTION_ELECTED, "B", 7); /* late */
    expect(t, "");
}

static void when_a_node_is_heard_again_every_election_is_asked_for(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    merge_on_subscribed(&t->merge, t->now);
    advance_ms(t, 5);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "elected A 5 after P; expired A 5; ");
}

static void what_somebody_learnt_is_followed_and_is_no_news(void **state)
{
    struct table *t = *state;
    struct merge_lease lease = {MERGE_HAS_LEADER, STR("A"), 5, mono_add_ms(t->now.mono, 300)};
    merge_track(&t->merge, t->now, STR("default"), STR("e"), &lease);
    expect(t, "");
    advance_ms(t, 300);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "expired A 5; ");
}

static void a_quorum_that_cannot_say_is_asked_again(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, TERM_MS);
    answer(t, MERGE_UNDECIDED, "", 0, 0);
    t->busy = true;
    advance_ms(t, 1000);
    assert_null(t->asked);
    t->busy = false;
    advance_ms(t, 10);
    answer(t, MERGE_HAS_LEADER, "A", 0, 0); /* on too few nodes to tell its token */
    expect(t, "elected A 5 after P; ");
    advance_ms(t, 1000);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "expired A 5; ");
}

static void a_foreign_leader_ends_a_tenure_of_ours(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, TERM_MS);
    answer(t, MERGE_HAS_LEADER, "foreign", 0, 0);
    expect(t, "elected A 5 after P; expired A 5; ");
}

static void an_election_without_a_leader_is_forgotten_after_a_minute(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    heard_by_two(t, ACTION_RESIGNED, "A", 5);
    heard(t, 2, ACTION_ELECTED, "A", 5);
    expect(t, "elected A 5 after P; resigned A 5; ");
    assert_int_equal(t->merge.items.table.nodes, 1);
    advance_ms(t, 61000);
    assert_int_equal(t->merge.items.table.nodes, 0);
    assert_int_equal(t->questions, 0);
}

static void hints_of_a_lying_node_are_bounded(void **state)
{
    struct table *t = *state;
    for (unsigned i = 1; i < 100000; i++) {
        heard(t, 0, ACTION_ELECTED, "X", i);
    }
    advance_ms(t, 100);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "");
}

static void only_whole_notices_are_read(void **state)
{
    struct merge_notice notice;
    assert_true(merge_notice_read(STR("elected\t5\t17\tdefault\te f\tA\t\t5000"), &notice));
    assert_int_equal(notice.action, ACTION_ELECTED);
    assert_int_equal(notice.token, 5);
    assert_int_equal(notice.at.us, 17);
    assert_int_equal(notice.term_ms, 5000);
    assert_true(str_eq(notice.election, STR("e f")) && notice.previous.n == 0);
    static const char *const bad[] = {
        "",
        "elected",
        "expired\t5\t17\tdefault\te\tA\t\t5000",
        "elected\t0\t17\tdefault\te\tA\t\t5000",
        "elected\t9007199254740992\t17\tdefault\te\tA\t\t5000",
        "elected\t5\t-1\tdefault\te\tA\t\t5000",
        "elected\t5\t17\tde fault\te\tA\t\t5000",
        "elected\t5\t17\tdefault\t\tA\t\t5000",
        "elected\t5\t17\tdefault\te\t\t\t5000",
        "elected\t5\t17\tdefault\te\tA\t\x01\t5000",
        "elected\t5\t17\tdefault\te\tA\t\t-1",
        "elected\t5\t17\tdefault\te\tA\t\t2147483648",
        "elected\t5\t17\tdefault\te\tA\t\t5000\tmore",
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_false(merge_notice_read(str_of(bad[i]), &notice));
    }
}

static void track(struct table *t, const char *leader, uint64_t token)
{
    merge_track(
        &t->merge, t->now, STR("default"), STR("e"),
        &(struct merge_lease){MERGE_HAS_LEADER, str_of(leader), token, mono_add_ms(t->now.mono, 500)});
}

static void a_client_read_that_overtakes_the_notices_waits_for_them(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    track(t, "B", 6);
    heard_by_two(t, ACTION_HANDED_OVER, "B", 6);
    expect(t, "elected A 5 after P; handed_over B 6 after A; ");
    track(t, "C", 7); /* its notices are lost */
    advance_ms(t, 100);
    answer(t, MERGE_HAS_LEADER, "C", 7, 500);
    expect(t, "expired B 6; elected C 7 after B; ");
}

static void read_that_is_overtaken_by_an_election_is_repeated(void **state)
{
    struct table *t = *state;
    const struct merge_lease stale[] = {
        {MERGE_VACANT}, {MERGE_HAS_LEADER, STR("foreign"), 0}, {MERGE_HAS_LEADER, STR("undone"), 8}};
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    for (unsigned i = 0; i < 3; i++) {
        advance_ms(t, TERM_MS);
        heard_by_two(t, ACTION_ELECTED, "B", 6 + i);
        t->told[0] = '\0';
        answer(t, stale[i].result, stale[i].leader.p, stale[i].token, 0);
        advance_ms(t, 100);
        answer(t, MERGE_HAS_LEADER, "B", 6 + i, TERM_MS);
        expect(t, "");
        assert_int_equal(t->lags, 0);
    }
}

static void vacancy_does_not_end_a_lease_that_waited_behind_a_resignation(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    heard(t, 0, ACTION_RESIGNED, "A", 5);
    advance_ms(t, 100);
    heard_by_two(t, ACTION_ELECTED, "B", 6);
    expect(t, "elected A 5 after P; ");
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "resigned A 5; elected B 6 after A; ");
}

static void read_does_not_restore_a_resigned_lease(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, TERM_MS);
    heard_by_two(t, ACTION_RESIGNED, "A", 5);
    answer(t, MERGE_HAS_LEADER, "A", 5, TERM_MS);
    track(t, "A", 5);
    expect(t, "elected A 5 after P; resigned A 5; ");
}

static void expired_lease_is_restored_only_by_a_new_read(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    advance_ms(t, TERM_MS);
    answer(t, MERGE_VACANT, "", 0, 0);
    track(t, "A", 5);
    expect(t, "elected A 5 after P; expired A 5; ");
    advance_ms(t, 1);
    answer(t, MERGE_HAS_LEADER, "A", 5, TERM_MS);
    expect(t, "elected A 5 after A; ");
}

static void resignation_that_overflows_the_pending_list_is_not_reported_as_an_expiry(void **state)
{
    struct table *t = *state;
    heard_by_two(t, ACTION_ELECTED, "A", 5);
    heard(t, 0, ACTION_RESIGNED, "A", 5);
    for (unsigned token = 6; token < 100; token++) {
        heard(t, 0, ACTION_ELECTED, "B", token);
    }
    advance_ms(t, 100);
    answer(t, MERGE_VACANT, "", 0, 0);
    expect(t, "elected A 5 after P; resigned A 5; ");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(one_node_is_nobody_two_are_a_majority_and_the_third_tells_nothing_new),
        TEST(one_nodes_whole_story_waits_for_another_node_and_keeps_its_order),
        TEST(claims_of_one_token_by_different_candidates_are_counted_separately),
        TEST(a_read_confirms_only_the_claim_of_the_leader),
        TEST(observers_resynchronize_when_a_reported_claim_was_undone_and_its_token_reused),
        TEST(a_grant_that_others_passed_by_is_forgotten),
        TEST(what_one_node_says_is_asked_for_after_a_moment),
        TEST(a_grant_that_the_quorum_never_confirms_is_told_to_nobody),
        TEST(a_resignation_that_did_not_reach_a_majority_is_none),
        TEST(an_expiry_is_noticed_and_an_extension_is_none),
        TEST(a_tenure_that_is_extended_here_is_asked_for_when_that_is_over),
        TEST(another_tenure_than_the_one_that_is_extended_here_is_asked_for),
        TEST(elections_are_asked_for_together_and_once_more_when_they_end),
        TEST(an_expiry_comes_before_what_follows_it),
        TEST(starting_over_before_the_term_is_over_is_a_resignation),
        TEST(lost_notices_are_made_up_for_at_the_expected_expiry),
        TEST(when_a_node_is_heard_again_every_election_is_asked_for),
        TEST(what_somebody_learnt_is_followed_and_is_no_news),
        TEST(a_quorum_that_cannot_say_is_asked_again),
        TEST(a_foreign_leader_ends_a_tenure_of_ours),
        TEST(an_election_without_a_leader_is_forgotten_after_a_minute),
        TEST(hints_of_a_lying_node_are_bounded),
        TEST(a_client_read_that_overtakes_the_notices_waits_for_them),
        TEST(read_that_is_overtaken_by_an_election_is_repeated),
        TEST(vacancy_does_not_end_a_lease_that_waited_behind_a_resignation),
        TEST(read_does_not_restore_a_resigned_lease),
        TEST(expired_lease_is_restored_only_by_a_new_read),
        TEST(only_whole_notices_are_read),
        TEST(resignation_that_overflows_the_pending_list_is_not_reported_as_an_expiry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
