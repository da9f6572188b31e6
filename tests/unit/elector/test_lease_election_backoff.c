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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_kind_of_write_backs_off),
        cmocka_unit_test(a_leader_retries_until_just_before_its_deadline),
        cmocka_unit_test(earlier_failures_do_not_delay_the_release_at_shutdown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
