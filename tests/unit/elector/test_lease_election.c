#include "scene.h"

#include <stdio.h>
#include <string.h>

#include "../base/sm_table.h"
#include "base/mem.h"

static void the_table_of_states_makes_sense(void **state)
{
    assert_true(sm_table_is_sound(lease_election_states, LEASE_ELECTION_STATES, LEASE_ELECTION_STARTING));
}

static void a_renewer_leads_until_its_validity_is_over_and_no_longer(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    int64_t valid = 15 * SECOND - 150 * MS - 2 * MS;
    pass(&s, valid - 1);
    assert_true(lease_election_leads(&s.election));
    assert_int_equal(lease_election_next_wakeup(&s.election, s.now).us, s.now.us + 1);
    pass(&s, 1);
    assert_false(lease_election_leads(&s.election));
    expect_leader(&s, "");
    assert_int_equal(s.election.lost, 1);
}

static void validity_counts_from_the_sending(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    struct mono sent = s.now;
    pass(&s, 8 * SECOND);
    struct lease_snapshot l = written(&s, "l1", "11");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_int_equal(s.election.valid_until.us, sent.us + 15 * SECOND - 152 * MS);
    assert_int_equal(s.election.acquired_transitions, 1);
}

static void an_answer_that_comes_too_late_does_not_make_a_leader(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    find_nothing(&s);
    assert_int_equal(next(&s), LEASE_ELECTION_CREATE);
    pass(&s, 20 * SECOND);
    struct lease_snapshot l = written(&s, "l1", "10");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_false(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_int_equal(s.write.transitions, 2); /* a new tenure, a new token */
}

static void a_follower_takes_a_lease_that_it_saw_unchanged_for_its_duration(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    follow(&s);
    pass(&s, 14 * SECOND);
    see(&s, lease("l1", "11", "other"));
    pass(&s, 15 * SECOND - 1);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 1);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.write.holder, "me");
    assert_int_equal(s.write.transitions, 4);
    assert_int_equal(s.write.acquired.us, s.wall.us);
}

static void the_same_version_again_is_no_change(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    follow(&s);
    pass(&s, 10 * SECOND);
    see(&s, lease("l1", "10", "other"));
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
}

/* Options of an election, a label, what `kubectl annotate` writes. */
static void who_writes_annotations_does_not_renew(void **state)
{
    struct scene s;
    struct lease_snapshot l = lease("l1", "11", "other");
    scene_init(&s, LEASE_ELECTION_RENEW);
    follow(&s);
    l.renewed = s.wall;
    see(&s, l);
    pass(&s, 10 * SECOND);
    (void)snprintf(l.version, sizeof l.version, "12");
    see(&s, l);
    pass(&s, 5 * SECOND - 1);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 1);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
}

static void a_released_lease_is_taken_at_once(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    follow(&s);
    see(&s, lease("l1", "11", ""));
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
}

static void a_lease_without_duration_is_its_owners_until_it_is_deleted(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = owned("l1", "10", "other", "pod-2");
    answer(&s, LEASE_ELECTION_DONE, &l);
    for (int i = 0; i < 100; i++) {
        find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2"});
        assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
        expect_leader(&s, "other");
        pass(&s, 13 * SECOND);
    }
    find_holder(&s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-2", .terminated = true});
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
}

/* --- an API server that has forgotten --- */

static void what_is_read_is_true_though_it_is_older(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    struct lease_snapshot past = s.election.lease;
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    struct lease_snapshot l = written(&s, "l1", "500");
    answer(&s, LEASE_ELECTION_DONE, &l);
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    answer(&s, LEASE_ELECTION_CONFLICT, NULL); /* etcd was restored from a copy */
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    answer(&s, LEASE_ELECTION_DONE, &past);
    assert_int_equal(s.election.rollbacks, 1);
    assert_true(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.election.lease.version, past.version);
}

static void what_was_read_before_the_news_is_old(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    pass(&s, MS);
    see(&s, lease("l1", "11", "new"));
    struct lease_snapshot l = lease("l1", "10", "old");
    answer(&s, LEASE_ELECTION_DONE, &l);
    expect_leader(&s, "new");
    assert_int_equal(s.election.rollbacks, 0);
}

static void who_led_before_the_restore_is_given_time_to_hear_of_it(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = lease("l1", "100", "other");
    answer(&s, LEASE_ELECTION_DONE, &l);
    pass(&s, SECOND);
    lease_election_request_read(&s.election, s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    l = lease("l1", "50", "");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 13 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
}

static void conflicts_without_end_are_no_storm(void **state)
{
    struct scene s;
    unsigned writes = 0;
    scene_init(&s, LEASE_ELECTION_RENEW);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = lease("l1", "10", "");
    answer(&s, LEASE_ELECTION_DONE, &l);
    for (int i = 0; i < 20000; i++) {
        enum lease_election_action want = next(&s);
        if (want == LEASE_ELECTION_UPDATE) {
            writes++;
            answer(&s, LEASE_ELECTION_CONFLICT, NULL);
        } else if (want == LEASE_ELECTION_READ) {
            answer(&s, LEASE_ELECTION_DONE, &l);
        }
        pass(&s, MS);
    }
    assert_true(writes >= 10 && writes <= 25);
}

static void who_is_told_to_wait_waits(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    answer(&s, LEASE_ELECTION_FAILED, NULL);
    lease_election_back_off(&s.election, 5 * SECOND, s.now);
    pass(&s, 5 * SECOND - MS);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
}

static void a_conflict_is_read_and_the_renewal_repeated(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    answer(&s, LEASE_ELECTION_CONFLICT, NULL);
    assert_true(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = s.election.lease;
    snprintf(l.version, sizeof l.version, "12"); /* somebody annotated it */
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
}

static void a_renewal_of_unknown_outcome_extends_only_if_it_is_there(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    struct mono valid_until = s.election.valid_until;
    pass(&s, 5 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    answer(&s, LEASE_ELECTION_UNKNOWN, NULL);
    pass(&s, SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = s.election.lease;
    snprintf(l.version, sizeof l.version, "12"); /* changed by another, not renewed */
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_int_equal(s.election.valid_until.us, valid_until.us);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    struct mono sent = s.now;
    answer(&s, LEASE_ELECTION_UNKNOWN, NULL);
    pass(&s, SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    l = written(&s, "l1", "13");
    l.transitions = s.election.write.transitions;
    l.acquired = s.election.write.acquired;
    l.renewed = s.election.write.renewed;
    snprintf(l.holder, sizeof l.holder, "me");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_int_equal(s.election.valid_until.us, sent.us + 15 * SECOND - 152 * MS);
}

static void our_name_in_a_lease_of_a_former_process_is_waited_for(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    assert_int_equal(next(&s), LEASE_ELECTION_READ);
    struct lease_snapshot l = lease("l1", "10", "me");
    answer(&s, LEASE_ELECTION_DONE, &l);
    expect_leader(&s, "");
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    pass(&s, 15 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
}

static void a_lease_deleted_by_hand_is_waited_for_unless_it_was_ours(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    follow(&s);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    assert_true(mono_before(s.now, lease_election_next_wakeup(&s.election, s.now)));
    pass(&s, 15 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_CREATE);
    assert_int_equal(s.write.transitions, 4); /* goes on counting */

    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    lease_election_observe_deleted(&s.election, "l1", s.now);
    assert_false(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_CREATE);
}

static void a_sick_leader_lets_go_and_stands_again_when_it_is_well(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    lease_election_set_health(&s.election, false, s.now);
    expect_leader(&s, "");
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.write.holder, "");
    struct lease_snapshot l = written(&s, "l1", "11");
    answer(&s, LEASE_ELECTION_DONE, &l);
    pass(&s, 60 * SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
    lease_election_set_health(&s.election, true, s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.write.holder, "me");
}

static void who_is_well_again_during_the_release_does_not_lead_on(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    lease_election_set_health(&s.election, false, s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    lease_election_set_health(&s.election, true, s.now);
    assert_false(lease_election_leads(&s.election)); /* the Lease may be free already */
    answer(&s, LEASE_ELECTION_FAILED, NULL);
    assert_false(lease_election_leads(&s.election));
    pass(&s, SECOND);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_int_equal(s.write.transitions, 2);
}

static void a_stopped_leader_releases_and_is_over(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    lease_election_stop(&s.election, s.now);
    expect_leader(&s, "");
    assert_false(lease_election_is_finished(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.write.holder, "");
    struct lease_snapshot l = written(&s, "l1", "11");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_is_finished(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
}

static void a_win_that_is_answered_after_the_stop_is_released(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    find_nothing(&s);
    assert_int_equal(next(&s), LEASE_ELECTION_CREATE);
    lease_election_stop(&s.election, s.now);
    assert_false(lease_election_is_finished(&s.election));
    struct lease_snapshot l = written(&s, "l1", "10");
    answer(&s, LEASE_ELECTION_DONE, &l);
    assert_false(lease_election_leads(&s.election));
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.write.holder, "");
}

static void a_stopped_owner_and_a_follower_have_nothing_to_release(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_stop(&s.election, s.now);
    pass(&s, SECOND);
    assert_true(lease_election_is_finished(&s.election));
    scene_init(&s, LEASE_ELECTION_RENEW);
    follow(&s);
    lease_election_stop(&s.election, s.now);
    assert_true(lease_election_is_finished(&s.election));
}

static void failures_are_retried_with_growing_pauses(void **state)
{
    struct scene s;
    scene_init(&s, LEASE_ELECTION_RENEW);
    int64_t pauses[8];
    for (size_t i = 0; i < ARRAY_LENGTH(pauses); i++) {
        assert_int_equal(next(&s), LEASE_ELECTION_READ);
        answer(&s, LEASE_ELECTION_FAILED, NULL);
        assert_int_equal(next(&s), LEASE_ELECTION_NOTHING);
        pauses[i] = mono_sub(lease_election_next_wakeup(&s.election, s.now), s.now);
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
