#include "scene.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"

static void an_owner_leads_only_while_it_can_read_its_lease(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    assert_false(s.election.known);
    win_as_owner(&s);
    expect_leader(&s, "me");
    const struct lease_snapshot own = s.election.lease;
    pass(&s, HOLDER_VERIFIED_US - SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    assert_true(lease_election_leads(&s.election));
    assert_int_equal(lease_election_next_wakeup(&s.election, s.now).us, s.now.us + SECOND);
    pass(&s, SECOND);
    expect_leader(&s, "");
    answer(&s, LEASE_ELECTION_DONE, &own);
    expect_leader(&s, "me");
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
}

static void an_owners_deadline_counts_from_when_it_sent_a_successful_read(void **state)
{
    static const struct {
        enum lease_election_outcome outcome;
        int64_t deadline_us;
    } rows[] = {
        {LEASE_ELECTION_DONE, 5 * SECOND + HOLDER_VERIFIED_US},
        {LEASE_ELECTION_FAILED, HOLDER_VERIFIED_US},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct scene s;
        scene_init(&s, LEASE_ELECTION_OWNER);
        win_as_owner(&s);
        const struct lease_snapshot own = s.election.lease;
        assert_int_equal(lease_election_next_wakeup(&s.election, s.now).us, s.now.us + 5 * SECOND);
        pass(&s, 5 * SECOND);
        assert_int_equal(next(&s), LEASE_ELECTION_READ);
        pass(&s, 4 * SECOND);
        answer(&s, rows[i].outcome, &own);
        see(&s, own); /* A watch event can be arbitrarily late, so it does not count. */
        pass(&s, rows[i].deadline_us - 9 * SECOND - 1);
        expect_leader(&s, "me");
        pass(&s, 1);
        expect_leader(&s, "");
        assert_true(lease_election_is_unverified(&s.election, s.now));
    }
}

static void a_long_retry_after_does_not_stop_an_owner(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_back_off(&s.election, 60 * SECOND, s.now);
    pass(&s, 6 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
}

static void an_owner_that_comes_second_follows_who_holds_it(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    find_nothing(&s);
    next(&s);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, "pod-1", s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_CREATE);
    answer(&s, LEASE_ELECTION_CONFLICT, NULL);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    answer(&s, LEASE_ELECTION_DONE, &l);
    expect_leader(&s, ""); /* not before its pod was looked at */
    find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2"});
    expect_leader(&s, "other");
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    for (int i = 0; i < 100; i++) {
        pass(&s, 13 * SECOND); /* again and again */
        find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2"});
        assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
        expect_leader(&s, "other");
    }
}

/* As an owner, with its pod known, follows `l`. */
static void follow_an_owner(struct scene *s, const struct lease_snapshot *l)
{
    scene_init(s, LEASE_ELECTION_OWNER);
    assert_int_equal(next(s), LEASE_ELECTION_READ);
    answer(s, LEASE_ELECTION_DONE, l);
    assert_int_equal(next(s), LEASE_ELECTION_GET_POD);
    lease_election_complete_pod(&s->election, LEASE_ELECTION_DONE, "pod-1", s->now);
}

static void expect_taken(struct scene *s)
{
    assert_int_equal(next(s),
                     LEASE_ELECTION_GET_POD); /* the application may have failed since the last check */
    lease_election_complete_pod(&s->election, LEASE_ELECTION_DONE, "pod-1", s->now);
    assert_int_equal(next(s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s->write.holder, "me");
    assert_int_equal(s->write.transitions, 4); /* tokens go on growing */
    struct lease_snapshot l = written(s, s->election.lease.uid, "99");
    answer(s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_leads(&s->election));
    expect_leader(s, "me");
}

static void the_lease_of_a_pod_that_is_over_is_taken(void **state)
{
    struct scene s;
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2"});
    expect_leader(&s, "other");
    assert_true(mono_sub(lease_election_next_wakeup(&s.election, s.now), s.now) < 15 * SECOND);
    pass(&s, 13 * SECOND);
    find_holder(&s, LEASE_ELECTION_DONE,
                &(struct holder_pod){.uid = "pod-2", .terminated = true}); /* evicted */
    expect_taken(&s);
}

static void a_pod_that_is_over_is_never_named(void **state)
{
    struct scene s;
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2", .terminated = true});
    assert_int_equal(s.election.changes, 0);
    expect_taken(&s);
    assert_int_equal(s.election.changes, 1);
}

static void a_pod_that_does_not_end_has_lost_its_node(void **state)
{
    const struct holder_pod ending = {.uid = "pod-2", .terminating = true, .grace_us = 60 * SECOND};
    struct scene s;
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    for (int i = 0; i < 6; i++) {
        find_holder(&s, LEASE_ELECTION_DONE, &ending);
        assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
        expect_leader(&s, "other"); /* it still works */
        pass(&s, 14 * SECOND);
    }
    find_holder(&s, LEASE_ELECTION_DONE, &ending);
    pass(&s, lease_election_next_wakeup(&s.election, s.now).us - s.now.us); /* 30 s beyond its grace period */
    expect_taken(&s);
}

static void the_lease_of_a_pod_that_is_gone_is_left_to_the_garbage_collector_first(void **state)
{
    struct scene s;
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, LEASE_ELECTION_MISSING, NULL);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 14 * SECOND);
    find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-3"}); /* another of that name */
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 17 * SECOND);
    expect_taken(&s);
}

static void a_lease_that_nobody_holds_is_an_owners_for_the_taking(void **state)
{
    struct scene s;
    struct lease_snapshot l = lease("l1", "10", ""); /* released by renew or client-go, or made by hand */
    scene_init(&s, LEASE_ELECTION_OWNER);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    answer(&s, LEASE_ELECTION_DONE, &l);
    expect_taken(&s);

    l = lease("l1", "10", "old_1234"); /* of a client-go program that died */
    follow_an_owner(&s, &l);
    expect_leader(&s, "old_1234");
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 15 * SECOND);
    expect_taken(&s);

    l = owned("l1", "10", "somebody", ""); /* no pod, and no garbage collector for it */
    follow_an_owner(&s, &l);
    for (int i = 0; i < 3; i++) {
        find_holder(&s, LEASE_ELECTION_MISSING, NULL);
        expect_leader(&s, "somebody");
        pass(&s, 13 * SECOND);
    }
    expect_taken(&s);
}

static void who_may_not_look_at_pods_believes_the_lease(void **state)
{
    struct scene s;
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, LEASE_ELECTION_FAILED, NULL);
    expect_leader(&s, "other");
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
}

static void a_deleted_lease_is_campaigned_for_by_a_living_pod_alone(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    expect_leader(&s, ""); /* at once: others may be elected now */
    assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_MISSING, NULL, s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 3 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, "pod-2",
                                s.now); /* another pod of our name */
    pass(&s, 3 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, NULL, s.now); /* terminating */
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
}

static void a_lease_of_a_former_pod_of_our_name_is_not_ours(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = owned("l0", "5", "me", "pod-0");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, "pod-1", s.now);
    expect_leader(&s, "");
    assert_false(lease_election_leads(&s.election));
    lease_election_observe_deleted(&s.election, "l0", s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_CREATE);
}

static void start_release(struct scene *s)
{
    scene_init(s, LEASE_ELECTION_OWNER);
    win_as_owner(s);
    lease_election_set_health(&s->election, false, s->now);
    expect_leader(s, "");
    assert_int_equal(next(s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s->write.holder, "");
}

static void an_unhealthy_owner_retries_the_release_and_leads_again_if_it_was_rejected(void **state)
{
    struct scene s;
    start_release(&s);
    for (int i = 0; i < 10; i++) {
        answer(&s, LEASE_ELECTION_FAILED, NULL);
        pass(&s, 3 * SECOND);
        assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    }
    lease_election_set_health(&s.election, true, s.now);
    assert_false(lease_election_leads(&s.election)); /* the release is in flight */
    answer(&s, LEASE_ELECTION_FAILED, NULL);
    const struct lease_snapshot own = s.election.lease;
    pass(&s, 3 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    answer(&s, LEASE_ELECTION_DONE, &own);
    assert_true(lease_election_leads(&s.election));
}

static void an_owner_writes_the_lease_again_after_a_release_with_an_unknown_outcome(void **state)
{
    struct scene s;
    start_release(&s);
    struct lease_snapshot unchanged = s.election.lease;
    answer(&s, LEASE_ELECTION_UNKNOWN, NULL);
    lease_election_set_health(&s.election, true, s.now);
    pass(&s, SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    answer(&s, LEASE_ELECTION_DONE, &unchanged);
    assert_false(lease_election_leads(&s.election)); /* the release can still reach the API server */
    assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, "pod-1", s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    struct lease_snapshot l = written(&s, "l1", "11");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_leads(&s.election));
}

static void a_restarted_owner_leads_only_after_it_has_written_its_lease(void **state)
{
    struct scene s;
    struct lease_snapshot l = owned("l0", "5", "me", "pod-1");
    follow_an_owner(&s, &l);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    answer(&s, LEASE_ELECTION_FAILED, NULL);
    pass(&s, 3 * SECOND);
    expect_leader(&s, "");
    expect_taken(&s);

    follow_an_owner(&s, &l);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    answer(&s, LEASE_ELECTION_CONFLICT, NULL); /* A follower's takeover came first. */
    see(&s, owned("l0", "6", "other", "pod-2"));
    assert_int_equal(s.election.won, 0);
}

static void the_write_of_a_restarted_owner_cancels_the_takeover(void **state)
{
    const struct holder_pod stalled = {.uid = "pod-2", .stalled = true};
    struct scene s;
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    find_holder(&s, LEASE_ELECTION_DONE, &stalled);
    pass(&s, 30 * SECOND);
    find_holder(&s, LEASE_ELECTION_DONE, &stalled);
    assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
    l = owned("l1", "11", "other", "pod-2");
    l.transitions++;
    see(&s, l);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, "pod-1", s.now);
    find_holder(&s, LEASE_ELECTION_DONE, &stalled);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
}

static void a_create_without_answer_is_found_by_reading(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    find_nothing(&s);
    next(&s);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, "pod-1", s.now);
    next(&s);
    answer(&s, LEASE_ELECTION_UNKNOWN, NULL);
    assert_false(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = written(&s, "l1", "10");
    snprintf(l.holder, sizeof l.holder, "me");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_leads(&s.election));
}

static void old_news_of_a_deleted_lease_are_no_news(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    struct lease_snapshot old = s.election.lease;
    snprintf(old.uid, sizeof old.uid, "l1");
    assert_false(lease_election_observe(&s.election, &old, s.now));
    assert_false(lease_election_leads(&s.election));
    lease_election_observe_deleted(&s.election, "l0", s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
}

static void a_list_that_is_older_than_our_win_does_not_end_it(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_request_read(&s.election, s.now);
    assert_true(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = s.election.lease;
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_leads(&s.election));
    assert_int_equal(s.election.changes, 1);
}

static void a_quick_succession_is_one_change_and_a_long_vacancy_is_shown(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    follow(&s);
    next(&s);
    lease_election_complete_pod(&s.election, LEASE_ELECTION_DONE, "pod-1", s.now);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    pass(&s, 500 * MS);
    expect_leader(&s, "other");
    see(&s, lease("l2", "20", "third"));
    expect_leader(&s, "third");
    assert_int_equal(s.election.changes, 2);
    lease_election_observe_deleted(&s.election, "l2", s.now);
    assert_int_equal(lease_election_next_wakeup(&s.election, s.now).us, s.now.us + SECOND);
    pass(&s, SECOND);
    expect_leader(&s, "");
}

static const struct holder_pod terminating = {.uid = "pod-2", .terminating = true, .grace_us = 60 * SECOND};

/* Completes the read of the pod that owned the deleted Lease. */
static void read_former_owner(struct scene *s, enum lease_election_outcome outcome,
                              const struct holder_pod *pod)
{
    assert_int_equal(next(s), LEASE_ELECTION_GET_HOLDER);
    assert_string_equal(s->election.polled_holder, "other");
    lease_election_complete_holder(&s->election, outcome, pod, s->now);
}

static void delete_owned_lease(struct scene *s, enum lease_election_strategy strategy)
{
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    if (strategy == LEASE_ELECTION_OWNER) {
        follow_an_owner(s, &l);
    } else {
        scene_init(s, strategy);
        assert_int_equal(next(s), LEASE_ELECTION_READ);
        answer(s, LEASE_ELECTION_DONE, &l);
    }
    find_holder(s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2"});
    assert_int_equal(next(s), LEASE_ELECTION_NOTHING);
    lease_election_observe_deleted(&s->election, "l1", s->now);
}

static bool campaigns(struct scene *s)
{
    enum lease_election_action action = next(s);
    return action == LEASE_ELECTION_GET_POD || action == LEASE_ELECTION_CREATE;
}

static void after_a_deletion_only_an_owner_that_may_be_terminating_delays_the_campaign(void **state)
{
    static const struct {
        struct holder_pod pod;
        enum lease_election_outcome outcome;
        bool was_terminating;
        bool campaigns;
    } rows[] = {
        {{.uid = "pod-2", .terminating = true}, LEASE_ELECTION_DONE, false, false},
        {{.uid = "pod-2", .terminating = true, .terminated = true}, LEASE_ELECTION_DONE, true, true},
        {{.uid = "pod-3", .terminating = true}, LEASE_ELECTION_DONE, true, true}, /* a new pod of that name */
        {{.uid = "pod-2"}, LEASE_ELECTION_DONE, false, true}, /* only the Lease was deleted */
        {{.uid = NULL}, LEASE_ELECTION_MISSING, true, true},
        {{.uid = NULL}, LEASE_ELECTION_UNKNOWN, false, false},
        {{.uid = NULL}, LEASE_ELECTION_FAILED, false, true},
        {{.uid = NULL}, LEASE_ELECTION_FAILED, true, false},
    };
    for (size_t i = 0; i < 2 * (sizeof rows / sizeof rows[0]); i++) {
        struct scene s;
        delete_owned_lease(&s, i % 2 == 0 ? LEASE_ELECTION_OWNER : LEASE_ELECTION_RENEW);
        if (rows[i / 2].was_terminating) {
            read_former_owner(&s, LEASE_ELECTION_DONE, &terminating);
            assert_true(mono_sub(lease_election_next_wakeup(&s.election, s.now), s.now) < 2 * SECOND);
            pass(&s, 2 * SECOND);
        }
        read_former_owner(&s, rows[i / 2].outcome, &rows[i / 2].pod);
        assert_int_equal(campaigns(&s), rows[i / 2].campaigns);
    }
}

static void the_wait_for_a_terminating_owner_ends_30_s_after_its_grace_period(void **state)
{
    struct scene s;
    delete_owned_lease(&s, LEASE_ELECTION_OWNER);
    for (int i = 0; i < 45; i++) {
        read_former_owner(&s, LEASE_ELECTION_DONE, &terminating);
        assert_false(campaigns(&s));
        pass(&s, 2 * SECOND);
    }
    expect_leader(&s, "");
    assert_true(campaigns(&s));
}

static void the_wait_for_an_unreadable_owner_ends_after_60_s_unless_a_read_succeeds(void **state)
{
    for (int recovers = 0; recovers < 2; recovers++) {
        struct scene s;
        delete_owned_lease(&s, LEASE_ELECTION_RENEW);
        for (int i = 0; i < 30; i++) {
            read_former_owner(&s, recovers && i == 10 ? LEASE_ELECTION_DONE : LEASE_ELECTION_UNKNOWN,
                              &terminating);
            assert_false(campaigns(&s));
            pass(&s, 2 * SECOND);
        }
        assert_int_equal(campaigns(&s), !recovers);
    }
}

static void a_read_that_began_before_the_deletion_does_not_end_the_wait(void **state)
{
    struct scene s;
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    follow_an_owner(&s, &l);
    assert_int_equal(next(&s), LEASE_ELECTION_GET_HOLDER);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    lease_election_complete_holder(&s.election, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2"},
                                   s.now);
    read_former_owner(&s, LEASE_ELECTION_DONE, &terminating);
    assert_false(campaigns(&s));
}

static void a_new_lease_ends_the_wait_for_the_former_owner(void **state)
{
    struct scene s;
    delete_owned_lease(&s, LEASE_ELECTION_OWNER);
    read_former_owner(&s, LEASE_ELECTION_DONE, &terminating);
    see(&s, owned("l2", "20", "third", "pod-3"));
    find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-3"});
    assert_false(campaigns(&s));
    expect_leader(&s, "third");
    see(&s, owned("l2", "21", "", "pod-3"));
    expect_taken(&s);
}

/* --- foreground deletion of this pod --- */

static void find_own_pod_terminating(struct scene *s)
{
    assert_int_equal(next(s), LEASE_ELECTION_GET_POD);
    lease_election_observe_terminating(&s->election, 30 * SECOND, s->now);
    lease_election_complete_pod(&s->election, LEASE_ELECTION_DONE, "pod-1", s->now);
}

static void expect_restored(struct scene *s, const char *uid)
{
    assert_false(lease_election_is_finished(&s->election));
    find_own_pod_terminating(s);
    assert_false(lease_election_is_finished(&s->election));
    assert_int_equal(next(s), LEASE_ELECTION_CREATE);
    struct lease_snapshot l = written(s, uid, "20");
    answer(s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_holds(&s->election));
    expect_leader(s, "");
    assert_int_equal(next(s), LEASE_ELECTION_NOTHING);
}

static void a_terminating_owner_restores_its_lease_each_time_but_does_not_lead(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    expect_restored(&s, "l2");
    lease_election_observe_deleted(&s.election, "l2", s.now);
    expect_restored(&s, "l3");
    assert_int_equal(s.election.won, 1);
}

static void the_pod_decides_whether_a_deleted_lease_is_created_again(void **state)
{
    enum situation { HEALTHY, UNHEALTHY, STOPPED };
    static const struct {
        const char *uid; /* NULL if the pod is gone */
        enum situation situation;
        bool is_terminating;
        bool creates;
        bool leads;
    } rows[] = {
        {"pod-1", HEALTHY, true, true, false},     {"pod-1", UNHEALTHY, true, true, false},
        {"pod-1", STOPPED, true, true, false},     {"pod-1", HEALTHY, false, true, true},
        {"pod-1", UNHEALTHY, false, false, false}, {"pod-1", STOPPED, false, false, false},
        {"pod-2", HEALTHY, true, false, false},    {NULL, HEALTHY, true, false, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct scene s;
        scene_init(&s, LEASE_ELECTION_OWNER);
        win_as_owner(&s);
        lease_election_set_health(&s.election, rows[i].situation != UNHEALTHY, s.now);
        lease_election_observe_deleted(&s.election, "l1", s.now);
        if (rows[i].situation == STOPPED) {
            lease_election_stop(&s.election, s.now);
        }
        assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
        if (rows[i].is_terminating) {
            lease_election_observe_terminating(&s.election, 30 * SECOND, s.now);
        }
        lease_election_complete_pod(&s.election,
                                    rows[i].uid != NULL ? LEASE_ELECTION_DONE : LEASE_ELECTION_MISSING,
                                    rows[i].uid, s.now);
        assert_int_equal(next(&s), rows[i].creates ? LEASE_ELECTION_CREATE : LEASE_ELECTION_NOTHING);
        if (rows[i].creates) {
            struct lease_snapshot l = written(&s, "l2", "20");
            answer(&s, LEASE_ELECTION_DONE, &l);
        }
        assert_int_equal(lease_election_leads(&s.election), rows[i].leads);
        assert_int_equal(lease_election_is_finished(&s.election), rows[i].situation == STOPPED);
    }
}

static void a_new_lease_of_another_pod_ends_the_restore(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    see(&s, owned("l2", "20", "other", "pod-2"));
    lease_election_stop(&s.election, s.now);
    assert_true(lease_election_is_finished(&s.election));
    lease_election_observe_deleted(&s.election, "l2", s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
}

static void a_stopped_owner_stays_until_1_s_after_it_learned_of_the_termination(void **state)
{
    static const struct {
        int64_t terminating_us; /* negative if no read has shown it */
        int64_t stays_us;
    } rows[] = {{-1, SECOND}, {0, SECOND}, {300 * MS, 700 * MS}, {SECOND, 0}, {20 * SECOND, 0}};
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct scene s;
        scene_init(&s, LEASE_ELECTION_OWNER);
        win_as_owner(&s);
        if (rows[i].terminating_us >= 0) {
            lease_election_observe_terminating(&s.election, 30 * SECOND, s.now);
            pass(&s, rows[i].terminating_us);
            lease_election_observe_terminating(&s.election, 30 * SECOND, s.now);
        }
        lease_election_stop(&s.election, s.now);
        expect_leader(&s, "");
        if (rows[i].stays_us > 0) {
            assert_int_equal(lease_election_next_wakeup(&s.election, s.now).us, s.now.us + rows[i].stays_us);
            pass(&s, rows[i].stays_us - 1);
            assert_false(lease_election_is_finished(&s.election));
            pass(&s, 1);
        }
        assert_true(lease_election_is_finished(&s.election));
    }
}

static void a_stopped_owner_completes_a_restore_that_begins_at_the_last_moment(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_stop(&s.election, s.now);
    pass(&s, SECOND - 1);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    pass(&s, 1);
    expect_restored(&s, "l2");
    assert_true(lease_election_is_finished(&s.election));
}

static void only_a_stopped_owner_gives_up_a_restore(void **state)
{
    for (unsigned i = 0; i < 4; i++) {
        bool is_stopped = i % 2 == 1;
        bool can_read_pod = i >= 2;
        struct scene s;
        scene_init(&s, LEASE_ELECTION_OWNER);
        win_as_owner(&s);
        lease_election_observe_deleted(&s.election, "l1", s.now);
        if (is_stopped) {
            lease_election_stop(&s.election, s.now);
        }
        for (unsigned attempt = 0; attempt < 3; attempt++) {
            assert_false(lease_election_is_finished(&s.election));
            if (can_read_pod) {
                find_own_pod_terminating(&s);
                assert_int_equal(next(&s), LEASE_ELECTION_CREATE);
                answer(&s, LEASE_ELECTION_FAILED, NULL);
            } else {
                assert_int_equal(next(&s), LEASE_ELECTION_GET_POD);
                lease_election_complete_pod(&s.election, LEASE_ELECTION_FAILED, NULL, s.now);
            }
            pass(&s, 3 * SECOND);
        }
        assert_int_equal(lease_election_is_finished(&s.election), is_stopped);
        assert_int_equal(next(&s), is_stopped ? LEASE_ELECTION_NOTHING : LEASE_ELECTION_GET_POD);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_owner_leads_only_while_it_can_read_its_lease),
        cmocka_unit_test(an_owners_deadline_counts_from_when_it_sent_a_successful_read),
        cmocka_unit_test(a_long_retry_after_does_not_stop_an_owner),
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
        cmocka_unit_test(a_restarted_owner_leads_only_after_it_has_written_its_lease),
        cmocka_unit_test(the_write_of_a_restarted_owner_cancels_the_takeover),
        cmocka_unit_test(a_create_without_answer_is_found_by_reading),
        cmocka_unit_test(old_news_of_a_deleted_lease_are_no_news),
        cmocka_unit_test(a_list_that_is_older_than_our_win_does_not_end_it),
        cmocka_unit_test(a_quick_succession_is_one_change_and_a_long_vacancy_is_shown),
        cmocka_unit_test(after_a_deletion_only_an_owner_that_may_be_terminating_delays_the_campaign),
        cmocka_unit_test(the_wait_for_a_terminating_owner_ends_30_s_after_its_grace_period),
        cmocka_unit_test(the_wait_for_an_unreadable_owner_ends_after_60_s_unless_a_read_succeeds),
        cmocka_unit_test(a_read_that_began_before_the_deletion_does_not_end_the_wait),
        cmocka_unit_test(a_new_lease_ends_the_wait_for_the_former_owner),
        cmocka_unit_test(a_terminating_owner_restores_its_lease_each_time_but_does_not_lead),
        cmocka_unit_test(the_pod_decides_whether_a_deleted_lease_is_created_again),
        cmocka_unit_test(a_new_lease_of_another_pod_ends_the_restore),
        cmocka_unit_test(a_stopped_owner_stays_until_1_s_after_it_learned_of_the_termination),
        cmocka_unit_test(a_stopped_owner_completes_a_restore_that_begins_at_the_last_moment),
        cmocka_unit_test(only_a_stopped_owner_gives_up_a_restore),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
