#include "scene.h"

#include <stdio.h>
#include <string.h>

static void an_owner_that_creates_the_lease_leads_for_ever(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    assert_false(s.contest.known);
    win_as_owner(&s);
    expect_leader(&s, "me");
    pass(&s, 3600 * SECOND);
    assert_true(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_NOTHING);
    assert_int_equal(contest_wake(&s.contest, s.now).us, MONO_NEVER.us);
}

static void an_owner_that_comes_second_follows_who_holds_it(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    find_nothing(&s);
    next(&s);
    contest_answer_pod(&s.contest, CONTEST_DONE, "pod-1", s.now);
    assert_int_equal(next(&s), CONTEST_CREATE);
    answer(&s, CONTEST_CONFLICT, NULL);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = owned("l1", "10", "other", "pod-2");
    answer(&s, CONTEST_DONE, &l);
    expect_leader(&s, ""); /* not before its pod was looked at */
    find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-2"});
    expect_leader(&s, "other");
    assert_int_equal(next(&s), CONTEST_NOTHING);
    for (int i = 0; i < 100; i++) {
        pass(&s, 13 * SECOND); /* again and again */
        find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-2"});
        assert_int_equal(next(&s), CONTEST_NOTHING);
        expect_leader(&s, "other");
    }
}

/* As an owner, with its pod known, follows `l`. */
static void follow_an_owner(struct scene *s, const struct contest_lease *l)
{
    scene_init(s, CONTEST_OWNER);
    assert_int_equal(next(s), CONTEST_READ);
    answer(s, CONTEST_DONE, l);
    assert_int_equal(next(s), CONTEST_ASK_POD);
    contest_answer_pod(&s->contest, CONTEST_DONE, "pod-1", s->now);
}

static void expect_taken(struct scene *s)
{
    assert_int_equal(next(s), CONTEST_ASK_POD); /* the application may have failed since the last check */
    contest_answer_pod(&s->contest, CONTEST_DONE, "pod-1", s->now);
    assert_int_equal(next(s), CONTEST_UPDATE);
    assert_string_equal(s->write.holder, "me");
    assert_int_equal(s->write.transitions, 4); /* tokens go on growing */
    struct contest_lease l = written(s, s->contest.lease.uid, "99");
    answer(s, CONTEST_DONE, &l);
    assert_true(contest_leads(&s->contest));
    expect_leader(s, "me");
}

static void the_lease_of_a_pod_that_is_over_is_taken(void **state)
{
    struct scene s;
    struct contest_lease l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-2"});
    expect_leader(&s, "other");
    assert_true(mono_sub(contest_wake(&s.contest, s.now), s.now) < 15 * SECOND);
    pass(&s, 13 * SECOND);
    find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-2", .over = true}); /* evicted */
    expect_taken(&s);
}

static void a_pod_that_is_over_is_never_named(void **state)
{
    struct scene s;
    struct contest_lease l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-2", .over = true});
    assert_int_equal(s.contest.changes, 0);
    expect_taken(&s);
    assert_int_equal(s.contest.changes, 1);
}

static void a_pod_that_does_not_end_has_lost_its_node(void **state)
{
    const struct holder_pod ending = {.uid = "pod-2", .terminating = true, .grace_us = 60 * SECOND};
    struct scene s;
    struct contest_lease l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    for (int i = 0; i < 6; i++) {
        find_holder(&s, CONTEST_DONE, &ending);
        assert_int_equal(next(&s), CONTEST_NOTHING);
        expect_leader(&s, "other"); /* it still works */
        pass(&s, 14 * SECOND);
    }
    find_holder(&s, CONTEST_DONE, &ending);
    pass(&s, contest_wake(&s.contest, s.now).us - s.now.us); /* 30 s beyond its grace period */
    expect_taken(&s);
}

static void the_lease_of_a_pod_that_is_gone_is_left_to_the_garbage_collector_first(void **state)
{
    struct scene s;
    struct contest_lease l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, CONTEST_MISSING, NULL);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 14 * SECOND);
    find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-3"}); /* another of that name */
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 17 * SECOND);
    expect_taken(&s);
}

static void a_lease_that_nobody_holds_is_an_owners_for_the_taking(void **state)
{
    struct scene s;
    struct contest_lease l = lease("l1", "10", ""); /* released by renew or client-go, or made by hand */
    scene_init(&s, CONTEST_OWNER);
    assert_int_equal(next(&s), CONTEST_READ);
    answer(&s, CONTEST_DONE, &l);
    expect_taken(&s);

    l = lease("l1", "10", "old_1234"); /* of a client-go program that died */
    follow_an_owner(&s, &l);
    expect_leader(&s, "old_1234");
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 15 * SECOND);
    expect_taken(&s);

    l = owned("l1", "10", "somebody", ""); /* no pod, and no garbage collector for it */
    follow_an_owner(&s, &l);
    for (int i = 0; i < 3; i++) {
        find_holder(&s, CONTEST_MISSING, NULL);
        expect_leader(&s, "somebody");
        pass(&s, 13 * SECOND);
    }
    expect_taken(&s);
}

static void who_may_not_look_at_pods_believes_the_lease(void **state)
{
    struct scene s;
    struct contest_lease l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, CONTEST_FAILED, NULL);
    expect_leader(&s, "other");
    assert_int_equal(next(&s), CONTEST_NOTHING);
}

static void a_deleted_lease_is_campaigned_for_by_a_living_pod_alone(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    win_as_owner(&s);
    contest_see_gone(&s.contest, "l1", s.now);
    expect_leader(&s, ""); /* at once: others may be elected now */
    assert_int_equal(next(&s), CONTEST_ASK_POD);
    contest_answer_pod(&s.contest, CONTEST_MISSING, NULL, s.now);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 3 * SECOND);
    assert_int_equal(next(&s), CONTEST_ASK_POD);
    contest_answer_pod(&s.contest, CONTEST_DONE, "pod-2", s.now); /* another pod of our name */
    pass(&s, 3 * SECOND);
    assert_int_equal(next(&s), CONTEST_ASK_POD);
    contest_answer_pod(&s.contest, CONTEST_DONE, NULL, s.now); /* terminating */
    assert_int_equal(next(&s), CONTEST_NOTHING);
}

static void a_lease_of_a_former_pod_of_our_name_is_not_ours(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = owned("l0", "5", "me", "pod-0");
    answer(&s, CONTEST_DONE, &l);
    assert_int_equal(next(&s), CONTEST_ASK_POD);
    contest_answer_pod(&s.contest, CONTEST_DONE, "pod-1", s.now);
    expect_leader(&s, "");
    assert_false(contest_leads(&s.contest));
    contest_see_gone(&s.contest, "l0", s.now);
    assert_int_equal(next(&s), CONTEST_CREATE);
}

static void start_release(struct scene *s)
{
    scene_init(s, CONTEST_OWNER);
    win_as_owner(s);
    contest_see_health(&s->contest, false, s->now);
    expect_leader(s, "");
    assert_int_equal(next(s), CONTEST_UPDATE);
    assert_string_equal(s->write.holder, "");
}

static void an_unhealthy_owner_retries_the_release_and_leads_again_if_it_was_rejected(void **state)
{
    struct scene s;
    start_release(&s);
    for (int i = 0; i < 10; i++) {
        answer(&s, CONTEST_FAILED, NULL);
        pass(&s, 3 * SECOND);
        assert_int_equal(next(&s), CONTEST_UPDATE);
    }
    contest_see_health(&s.contest, true, s.now);
    assert_false(contest_leads(&s.contest)); /* the release is in flight */
    answer(&s, CONTEST_FAILED, NULL);
    assert_true(contest_leads(&s.contest));
}

static void an_owner_writes_the_lease_again_after_a_release_with_an_unknown_outcome(void **state)
{
    struct scene s;
    start_release(&s);
    struct contest_lease unchanged = s.contest.lease;
    answer(&s, CONTEST_UNKNOWN, NULL);
    contest_see_health(&s.contest, true, s.now);
    pass(&s, SECOND);
    assert_int_equal(next(&s), CONTEST_READ);
    answer(&s, CONTEST_DONE, &unchanged);
    assert_false(contest_leads(&s.contest)); /* the release can still reach the API server */
    assert_int_equal(next(&s), CONTEST_ASK_POD);
    contest_answer_pod(&s.contest, CONTEST_DONE, "pod-1", s.now);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    struct contest_lease l = written(&s, "l1", "11");
    answer(&s, CONTEST_DONE, &l);
    assert_true(contest_leads(&s.contest));
}

static void a_restarted_owner_finds_its_own_lease(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = lease("l0", "5", "me");
    snprintf(l.owner, sizeof l.owner, "pod-1");
    answer(&s, CONTEST_DONE, &l);
    assert_false(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_ASK_POD);
    contest_answer_pod(&s.contest, CONTEST_DONE, "pod-1", s.now);
    assert_true(contest_leads(&s.contest));
}

static void a_create_without_answer_is_found_by_reading(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    find_nothing(&s);
    next(&s);
    contest_answer_pod(&s.contest, CONTEST_DONE, "pod-1", s.now);
    next(&s);
    answer(&s, CONTEST_UNKNOWN, NULL);
    assert_false(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, SECOND);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = written(&s, "l1", "10");
    snprintf(l.holder, sizeof l.holder, "me");
    answer(&s, CONTEST_DONE, &l);
    assert_true(contest_leads(&s.contest));
}

static void old_news_of_a_deleted_lease_are_no_news(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    win_as_owner(&s);
    contest_see_gone(&s.contest, "l1", s.now);
    struct contest_lease old = s.contest.lease;
    snprintf(old.uid, sizeof old.uid, "l1");
    assert_false(contest_see(&s.contest, &old, s.now));
    assert_false(contest_leads(&s.contest));
    contest_see_gone(&s.contest, "l0", s.now);
    assert_int_equal(next(&s), CONTEST_ASK_POD);
}

static void a_list_that_is_older_than_our_win_does_not_end_it(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    win_as_owner(&s);
    contest_doubt(&s.contest, s.now);
    assert_true(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = s.contest.lease;
    answer(&s, CONTEST_DONE, &l);
    assert_true(contest_leads(&s.contest));
    assert_int_equal(s.contest.changes, 1);
}

static void a_quick_succession_is_one_change_and_a_long_vacancy_is_shown(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    follow(&s);
    next(&s);
    contest_answer_pod(&s.contest, CONTEST_DONE, "pod-1", s.now);
    contest_see_gone(&s.contest, "l1", s.now);
    pass(&s, 500 * MS);
    expect_leader(&s, "other");
    see(&s, lease("l2", "20", "third"));
    expect_leader(&s, "third");
    assert_int_equal(s.contest.changes, 2);
    contest_see_gone(&s.contest, "l2", s.now);
    assert_int_equal(contest_wake(&s.contest, s.now).us, s.now.us + SECOND);
    pass(&s, SECOND);
    expect_leader(&s, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_owner_that_creates_the_lease_leads_for_ever),
        cmocka_unit_test(an_owner_that_comes_second_follows_who_holds_it),
        cmocka_unit_test(the_lease_of_a_pod_that_is_over_is_taken),
        cmocka_unit_test(a_pod_that_is_over_is_never_named),
        cmocka_unit_test(a_pod_that_does_not_end_has_lost_its_node),
        cmocka_unit_test(the_lease_of_a_pod_that_is_gone_is_left_to_the_garbage_collector_first),
        cmocka_unit_test(a_lease_that_nobody_holds_is_an_owners_for_the_taking),
        cmocka_unit_test(who_may_not_look_at_pods_believes_the_lease),
        cmocka_unit_test(a_deleted_lease_is_campaigned_for_by_a_living_pod_alone),
        cmocka_unit_test(a_lease_of_a_former_pod_of_our_name_is_not_ours),
        cmocka_unit_test(an_unhealthy_owner_retries_the_release_and_leads_again_if_it_was_rejected),
        cmocka_unit_test(an_owner_writes_the_lease_again_after_a_release_with_an_unknown_outcome),
        cmocka_unit_test(a_restarted_owner_finds_its_own_lease),
        cmocka_unit_test(a_create_without_answer_is_found_by_reading),
        cmocka_unit_test(old_news_of_a_deleted_lease_are_no_news),
        cmocka_unit_test(a_list_that_is_older_than_our_win_does_not_end_it),
        cmocka_unit_test(a_quick_succession_is_one_change_and_a_long_vacancy_is_shown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
