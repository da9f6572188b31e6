/* The retries of a sidecar whose reads succeed while all of its writes fail, in virtual time. */
#include "scene.h"

#include "base/mem.h"

static const enum lease_election_outcome failures[] = {LEASE_ELECTION_FAILED, LEASE_ELECTION_UNKNOWN,
                                                       LEASE_ELECTION_CONFLICT, LEASE_ELECTION_MISSING};

/* Returns the number of writes. Stores the time of the last one in *last. */
static unsigned fail_writes(struct scene *s, enum lease_election_outcome outcome, int64_t us,
                            struct mono *last)
{
    const struct lease_snapshot stored = s->election.lease;
    unsigned writes = 0;
    for (struct mono end = mono_add_us(s->now, us); mono_before(s->now, end); pass(s, 10 * MS)) {
        enum lease_election_action action = next(s);
        if (action == LEASE_ELECTION_GET_POD) {
            lease_election_complete_pod(&s->election, LEASE_ELECTION_DONE, "pod-1", s->now);
        } else if (action == LEASE_ELECTION_READ) {
            answer(s, stored.uid[0] != '\0' ? LEASE_ELECTION_DONE : LEASE_ELECTION_MISSING, &stored);
        } else if (action != LEASE_ELECTION_NOTHING) {
            answer(s, outcome, NULL);
            *last = s->now;
            writes++;
        }
    }
    return writes;
}

static void find_released_lease(struct scene *s)
{
    see(s, lease("l1", "10", ""));
}

static void inherit_lease(struct scene *s)
{
    see(s, owned("l1", "10", "me", "pod-1"));
}

static void become_unhealthy(struct scene *s)
{
    win_as_owner(s);
    lease_election_set_health(&s->election, false, s->now);
}

static void every_kind_of_write_backs_off(void **state)
{
    static const struct {
        enum lease_election_strategy strategy;
        void (*prepare)(struct scene *s);
    } rows[] = {
        {LEASE_ELECTION_OWNER, find_nothing},        {LEASE_ELECTION_RENEW, find_nothing},
        {LEASE_ELECTION_OWNER, find_released_lease}, {LEASE_ELECTION_RENEW, find_released_lease},
        {LEASE_ELECTION_OWNER, inherit_lease},       {LEASE_ELECTION_RENEW, win_by_renewing},
        {LEASE_ELECTION_OWNER, become_unhealthy},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        for (size_t k = 0; k < ARRAY_LENGTH(failures); k++) {
            struct scene s;
            struct mono last;
            scene_init(&s, rows[i].strategy);
            rows[i].prepare(&s);
            (void)fail_writes(&s, failures[k], 20 * SECOND, &last);
            unsigned writes = fail_writes(&s, failures[k], 20 * SECOND, &last);
            if (writes < 9 || writes > 20) {
                fail_msg("row %zu, failure %zu: %u writes in 20 s", i, k, writes);
            }
        }
    }
}

static void a_leader_retries_until_just_before_its_deadline(void **state)
{
    for (size_t k = 0; k < ARRAY_LENGTH(failures); k++) {
        struct scene s;
        struct mono last = {0};
        scene_init(&s, LEASE_ELECTION_RENEW);
        win_by_renewing(&s);
        struct mono deadline = s.election.valid_until;
        assert_in_range(fail_writes(&s, failures[k], mono_sub(deadline, s.now), &last), 5, 25);
        assert_in_range(mono_sub(deadline, last), 0, 150 * MS);
    }
}

static void earlier_failures_do_not_delay_the_release_at_shutdown(void **state)
{
    struct scene s;
    struct mono last;
    scene_init(&s, LEASE_ELECTION_RENEW);
    win_by_renewing(&s);
    (void)fail_writes(&s, LEASE_ELECTION_FAILED, 12 * SECOND, &last);
    lease_election_stop(&s.election, s.now);
    assert_int_equal(fail_writes(&s, LEASE_ELECTION_FAILED, 400 * MS, &last), 3);
}

/* The leader becomes unhealthy during a request, which then fails. */
static void win_and_delay_release(struct scene *s, enum lease_election_strategy strategy)
{
    scene_init(s, strategy);
    if (strategy == LEASE_ELECTION_OWNER) {
        win_as_owner(s);
    } else {
        win_by_renewing(s);
    }
    pass(s, 5 * SECOND);
    assert_int_not_equal(next(s), LEASE_ELECTION_NOTHING);
    lease_election_delay_release(&s->election, mono_add_us(s->now, 10 * SECOND));
    lease_election_set_health(&s->election, false, s->now);
    expect_leader(s, "");
    answer(s, LEASE_ELECTION_FAILED, NULL);
}

static void the_retry_of_a_pending_request_does_not_shorten_the_delay_of_a_release(void **state)
{
    static const enum lease_election_strategy strategies[] = {LEASE_ELECTION_OWNER, LEASE_ELECTION_RENEW};
    for (size_t i = 0; i < ARRAY_LENGTH(strategies); i++) {
        struct scene s;
        struct mono last;
        win_and_delay_release(&s, strategies[i]);
        assert_int_equal(fail_writes(&s, LEASE_ELECTION_FAILED, 10 * SECOND - 10 * MS, &last), 0);
        assert_int_equal(lease_election_next_wakeup(&s.election, s.now).us, s.now.us + 10 * MS);
        pass(&s, 10 * MS);
        assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
        assert_string_equal(s.write.holder, "");
    }
}

static void a_recovery_or_a_shutdown_does_not_wait_for_a_delayed_release(void **state)
{
    struct scene s;
    win_and_delay_release(&s, LEASE_ELECTION_RENEW);
    pass(&s, SECOND);
    lease_election_set_health(&s.election, true, s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.write.holder, "me");

    win_and_delay_release(&s, LEASE_ELECTION_RENEW);
    lease_election_stop(&s.election, s.now);
    assert_int_equal(next(&s), LEASE_ELECTION_UPDATE);
    assert_string_equal(s.write.holder, "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_retry_of_a_pending_request_does_not_shorten_the_delay_of_a_release),
        cmocka_unit_test(a_recovery_or_a_shutdown_does_not_wait_for_a_delayed_release),
        cmocka_unit_test(every_kind_of_write_backs_off),
        cmocka_unit_test(a_leader_retries_until_just_before_its_deadline),
        cmocka_unit_test(earlier_failures_do_not_delay_the_release_at_shutdown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
