#include "scene.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"

static void the_table_of_states_makes_sense(void **state)
{
    assert_true(sm_table_is_sound(contest_states, CONTEST_STATES, CONTEST_LOOKING));
}

static void a_renewer_leads_until_its_validity_is_over_and_no_longer(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    int64_t valid = 15 * SECOND - 150 * MS - 2 * MS;
    pass(&s, valid - 1);
    assert_true(contest_leads(&s.contest));
    assert_int_equal(contest_wake(&s.contest, s.now).us, s.now.us + 1);
    pass(&s, 1);
    assert_false(contest_leads(&s.contest));
    expect_leader(&s, "");
    assert_int_equal(s.contest.lost, 1);
}

static void validity_counts_from_the_sending(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    struct mono sent = s.now;
    pass(&s, 8 * SECOND);
    struct contest_lease l = written(&s, "l1", "11");
    answer(&s, CONTEST_DONE, &l);
    assert_int_equal(s.contest.valid_until.us, sent.us + 15 * SECOND - 152 * MS);
    assert_int_equal(s.contest.tenure_transitions, 1);
}

static void an_answer_that_comes_too_late_does_not_make_a_leader(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    find_nothing(&s);
    assert_int_equal(next(&s), CONTEST_CREATE);
    pass(&s, 20 * SECOND);
    struct contest_lease l = written(&s, "l1", "10");
    answer(&s, CONTEST_DONE, &l);
    assert_false(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_int_equal(s.write.transitions, 2); /* a new tenure, a new token */
}

static void a_follower_takes_a_lease_that_it_saw_unchanged_for_its_duration(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    follow(&s);
    pass(&s, 14 * SECOND);
    see(&s, lease("l1", "11", "other"));
    pass(&s, 15 * SECOND - 1);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 1);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_string_equal(s.write.holder, "me");
    assert_int_equal(s.write.transitions, 4);
    assert_int_equal(s.write.acquired.us, s.wall.us);
}

static void the_same_version_again_is_no_change(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    follow(&s);
    pass(&s, 10 * SECOND);
    see(&s, lease("l1", "10", "other"));
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
}

/* Options of an election, a label, what `kubectl annotate` writes. */
static void who_writes_annotations_does_not_renew(void **state)
{
    struct scene s;
    struct contest_lease l = lease("l1", "11", "other");
    scene_init(&s, CONTEST_RENEW);
    follow(&s);
    l.renewed = s.wall;
    see(&s, l);
    pass(&s, 10 * SECOND);
    (void)snprintf(l.version, sizeof l.version, "12");
    see(&s, l);
    pass(&s, 5 * SECOND - 1);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 1);
    assert_int_equal(next(&s), CONTEST_UPDATE);
}

static void a_released_lease_is_taken_at_once(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    follow(&s);
    see(&s, lease("l1", "11", ""));
    assert_int_equal(next(&s), CONTEST_UPDATE);
}

static void a_lease_without_duration_is_its_owners_until_it_is_deleted(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = owned("l1", "10", "other", "pod-2");
    answer(&s, CONTEST_DONE, &l);
    for (int i = 0; i < 100; i++) {
        find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-2"});
        assert_int_equal(next(&s), CONTEST_NOTHING);
        expect_leader(&s, "other");
        pass(&s, 13 * SECOND);
    }
    find_holder(&s, CONTEST_DONE, &(struct holder_pod){.uid = "pod-2", .over = true});
    assert_int_equal(next(&s), CONTEST_UPDATE);
}

/* --- an API server that has forgotten --- */

static void what_is_read_is_true_though_it_is_older(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    struct contest_lease past = s.contest.lease;
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    struct contest_lease l = written(&s, "l1", "500");
    answer(&s, CONTEST_DONE, &l);
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    answer(&s, CONTEST_CONFLICT, NULL); /* etcd was restored from a copy */
    assert_int_equal(next(&s), CONTEST_READ);
    answer(&s, CONTEST_DONE, &past);
    assert_int_equal(s.contest.turned_back, 1);
    assert_true(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_string_equal(s.contest.lease.version, past.version);
}

static void what_was_read_before_the_news_is_old(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    assert_int_equal(next(&s), CONTEST_READ);
    pass(&s, MS);
    see(&s, lease("l1", "11", "new"));
    struct contest_lease l = lease("l1", "10", "old");
    answer(&s, CONTEST_DONE, &l);
    expect_leader(&s, "new");
    assert_int_equal(s.contest.turned_back, 0);
}

static void who_led_before_the_restore_is_given_time_to_hear_of_it(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = lease("l1", "100", "other");
    answer(&s, CONTEST_DONE, &l);
    pass(&s, SECOND);
    contest_doubt(&s.contest, s.now);
    assert_int_equal(next(&s), CONTEST_READ);
    l = lease("l1", "50", "");
    answer(&s, CONTEST_DONE, &l);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 13 * SECOND);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
}

static void conflicts_without_end_are_no_storm(void **state)
{
    struct scene s;
    unsigned writes = 0;
    scene_init(&s, CONTEST_RENEW);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = lease("l1", "10", "");
    answer(&s, CONTEST_DONE, &l);
    for (int i = 0; i < 20000; i++) {
        enum contest_want want = next(&s);
        if (want == CONTEST_UPDATE) {
            writes++;
            answer(&s, CONTEST_CONFLICT, NULL);
        } else if (want == CONTEST_READ) {
            answer(&s, CONTEST_DONE, &l);
        }
        pass(&s, MS);
    }
    assert_true(writes >= 10 && writes <= 25);
}

static void who_is_told_to_wait_waits(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    assert_int_equal(next(&s), CONTEST_READ);
    answer(&s, CONTEST_FAILED, NULL);
    contest_wait(&s.contest, 5 * SECOND, s.now);
    pass(&s, 5 * SECOND - MS);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, SECOND);
    assert_int_equal(next(&s), CONTEST_READ);
}

static void a_conflict_is_read_and_the_renewal_repeated(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    answer(&s, CONTEST_CONFLICT, NULL);
    assert_true(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = s.contest.lease;
    snprintf(l.version, sizeof l.version, "12"); /* somebody annotated it */
    answer(&s, CONTEST_DONE, &l);
    assert_true(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_UPDATE);
}

static void a_renewal_of_unknown_outcome_extends_only_if_it_is_there(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    struct mono valid_until = s.contest.valid_until;
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    answer(&s, CONTEST_UNKNOWN, NULL);
    pass(&s, SECOND);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = s.contest.lease;
    snprintf(l.version, sizeof l.version, "12"); /* changed by another, not renewed */
    answer(&s, CONTEST_DONE, &l);
    assert_int_equal(s.contest.valid_until.us, valid_until.us);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    struct mono sent = s.now;
    answer(&s, CONTEST_UNKNOWN, NULL);
    pass(&s, SECOND);
    assert_int_equal(next(&s), CONTEST_READ);
    l = written(&s, "l1", "13");
    l.transitions = s.contest.write.transitions;
    l.acquired = s.contest.write.acquired;
    l.renewed = s.contest.write.renewed;
    snprintf(l.holder, sizeof l.holder, "me");
    answer(&s, CONTEST_DONE, &l);
    assert_int_equal(s.contest.valid_until.us, sent.us + 15 * SECOND - 152 * MS);
}

static void our_name_in_a_lease_of_a_former_process_is_waited_for(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    assert_int_equal(next(&s), CONTEST_READ);
    struct contest_lease l = lease("l1", "10", "me");
    answer(&s, CONTEST_DONE, &l);
    expect_leader(&s, "");
    assert_int_equal(next(&s), CONTEST_NOTHING);
    pass(&s, 15 * SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
}

static void a_lease_deleted_by_hand_is_waited_for_unless_it_was_ours(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    follow(&s);
    contest_see_gone(&s.contest, "l1", s.now);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    assert_true(mono_before(s.now, contest_wake(&s.contest, s.now)));
    pass(&s, 15 * SECOND);
    assert_int_equal(next(&s), CONTEST_CREATE);
    assert_int_equal(s.write.transitions, 4); /* goes on counting */

    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    contest_see_gone(&s.contest, "l1", s.now);
    assert_false(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_CREATE);
}

static void a_sick_leader_lets_go_and_stands_again_when_it_is_well(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    contest_see_health(&s.contest, false, s.now);
    expect_leader(&s, "");
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_string_equal(s.write.holder, "");
    struct contest_lease l = written(&s, "l1", "11");
    answer(&s, CONTEST_DONE, &l);
    pass(&s, 60 * SECOND);
    assert_int_equal(next(&s), CONTEST_NOTHING);
    contest_see_health(&s.contest, true, s.now);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_string_equal(s.write.holder, "me");
}

static void who_is_well_again_during_the_release_does_not_lead_on(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    contest_see_health(&s.contest, false, s.now);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    contest_see_health(&s.contest, true, s.now);
    assert_false(contest_leads(&s.contest)); /* the Lease may be free already */
    answer(&s, CONTEST_FAILED, NULL);
    assert_false(contest_leads(&s.contest));
    pass(&s, SECOND);
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_int_equal(s.write.transitions, 2);
}

static void a_stopped_leader_releases_and_is_over(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    win_by_renewing(&s);
    contest_stop(&s.contest, s.now);
    expect_leader(&s, "");
    assert_false(contest_is_over(&s.contest));
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_string_equal(s.write.holder, "");
    struct contest_lease l = written(&s, "l1", "11");
    answer(&s, CONTEST_DONE, &l);
    assert_true(contest_is_over(&s.contest));
    assert_int_equal(next(&s), CONTEST_NOTHING);
}

static void a_win_that_is_answered_after_the_stop_is_released(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    find_nothing(&s);
    assert_int_equal(next(&s), CONTEST_CREATE);
    contest_stop(&s.contest, s.now);
    assert_false(contest_is_over(&s.contest));
    struct contest_lease l = written(&s, "l1", "10");
    answer(&s, CONTEST_DONE, &l);
    assert_false(contest_leads(&s.contest));
    assert_int_equal(next(&s), CONTEST_UPDATE);
    assert_string_equal(s.write.holder, "");
}

static void a_stopped_owner_and_a_follower_have_nothing_to_release(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_OWNER);
    win_as_owner(&s);
    contest_stop(&s.contest, s.now);
    assert_true(contest_is_over(&s.contest));
    scene_init(&s, CONTEST_RENEW);
    follow(&s);
    contest_stop(&s.contest, s.now);
    assert_true(contest_is_over(&s.contest));
}

static void failures_are_retried_with_growing_pauses(void **state)
{
    struct scene s;
    scene_init(&s, CONTEST_RENEW);
    int64_t pauses[8];
    for (size_t i = 0; i < ARRAY_LENGTH(pauses); i++) {
        assert_int_equal(next(&s), CONTEST_READ);
        answer(&s, CONTEST_FAILED, NULL);
        assert_int_equal(next(&s), CONTEST_NOTHING);
        pauses[i] = mono_sub(contest_wake(&s.contest, s.now), s.now);
        assert_in_range(pauses[i], 50 * MS, 2 * SECOND);
        pass(&s, pauses[i]);
    }
    assert_true(pauses[0] <= 100 * MS && pauses[7] >= SECOND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_table_of_states_makes_sense),
        cmocka_unit_test(what_is_read_is_true_though_it_is_older),
        cmocka_unit_test(what_was_read_before_the_news_is_old),
        cmocka_unit_test(who_led_before_the_restore_is_given_time_to_hear_of_it),
        cmocka_unit_test(conflicts_without_end_are_no_storm),
        cmocka_unit_test(who_is_told_to_wait_waits),
        cmocka_unit_test(a_renewer_leads_until_its_validity_is_over_and_no_longer),
        cmocka_unit_test(validity_counts_from_the_sending),
        cmocka_unit_test(an_answer_that_comes_too_late_does_not_make_a_leader),
        cmocka_unit_test(a_follower_takes_a_lease_that_it_saw_unchanged_for_its_duration),
        cmocka_unit_test(the_same_version_again_is_no_change),
        cmocka_unit_test(who_writes_annotations_does_not_renew),
        cmocka_unit_test(a_released_lease_is_taken_at_once),
        cmocka_unit_test(a_lease_without_duration_is_its_owners_until_it_is_deleted),
        cmocka_unit_test(a_conflict_is_read_and_the_renewal_repeated),
        cmocka_unit_test(a_renewal_of_unknown_outcome_extends_only_if_it_is_there),
        cmocka_unit_test(our_name_in_a_lease_of_a_former_process_is_waited_for),
        cmocka_unit_test(a_lease_deleted_by_hand_is_waited_for_unless_it_was_ours),
        cmocka_unit_test(a_sick_leader_lets_go_and_stands_again_when_it_is_well),
        cmocka_unit_test(who_is_well_again_during_the_release_does_not_lead_on),
        cmocka_unit_test(a_stopped_leader_releases_and_is_over),
        cmocka_unit_test(a_win_that_is_answered_after_the_stop_is_released),
        cmocka_unit_test(a_stopped_owner_and_a_follower_have_nothing_to_release),
        cmocka_unit_test(failures_are_retried_with_growing_pauses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
