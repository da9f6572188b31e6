/* When a pod whose application has not started leaves a vacancy to other pods, in virtual time. */
#include "scene.h"

#include "base/log.h"
#include "base/mem.h"
#include "elector/deferral.h"

static const struct kube_pod_call starting = {.application = {.starting = true}};

/* `holder` has a Lease without a duration, and its pod has terminated. An empty name is a released Lease. */
static void find_vacancy(struct scene *s, const char *holder, bool knew_leader)
{
    log_set_level(LOG_FATAL);
    scene_init(s, LEASE_ELECTION_RENEW);
    if (knew_leader) {
        follow(s);
    }
    see(s, owned("l1", "11", holder, "pod-0"));
    if (holder[0] != '\0') {
        s->election.read_needed = false;
        find_holder(s, LEASE_ELECTION_DONE, &(struct holder_pod){.uid = "pod-0", .terminated = true});
    }
}

static void only_a_starting_pod_that_may_have_followers_waits(void **state)
{
    static const struct {
        const char *holder;
        struct kube_pod_call call;
        bool knew_leader, waits;
    } rows[] = {
        {"", {.application = {.starting = true}}, true, true},
        {"", {.application = {.starting = true, .restarts = 1, .runs_to_completion = true}}, true, true},
        {"", {.application = {.starting = false}}, true, false},
        {"", {.application = {.starting = true}, .terminating = true}, true, false},
        {"", {.application = {.starting = true}, .err = EA_DENIED}, true, false},
        {"", {.application = {.starting = true}}, false, false},
        {"other", {.application = {.starting = true}}, false, true},
        {"me", {.application = {.starting = true}}, false, false},
        {"other", {.application = {.starting = true, .restarts = 1}}, false, false},
        {"other", {.application = {.starting = true, .runs_to_completion = true}}, false, false},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct scene s;
        struct deferral deferral = {.has_begun = false};
        find_vacancy(&s, rows[i].holder, rows[i].knew_leader);
        if (deferral_delays_campaign(&deferral, &s.election, &rows[i].call, s.now) != rows[i].waits) {
            fail_msg("row %zu", i);
        }
    }
}

static void a_job_or_restarted_pod_does_not_wait_for_a_lease_that_was_never_renewed(void **state)
{
    static const struct {
        int restarts;
        unsigned failed_writes;
        bool is_job, is_renewed, waits;
    } rows[] = {
        {.waits = true},
        {.restarts = 1, .waits = false},
        {.is_job = true, .waits = false},
        {.restarts = 1, .is_renewed = true, .waits = true},
        {.is_job = true, .is_renewed = true, .waits = true},
        {.restarts = 1, .failed_writes = 1, .waits = true},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        struct scene s;
        struct deferral deferral = {.has_begun = false};
        struct kube_pod_call call = starting;
        call.application.restarts = rows[i].restarts;
        call.application.runs_to_completion = rows[i].is_job;
        scene_init(&s, LEASE_ELECTION_RENEW);
        follow(&s);
        struct lease_snapshot last = lease("l1", rows[i].is_renewed ? "11" : "10", "other");
        see(&s, last);
        pass(&s, 16 * SECOND);
        see(&s, last);
        s.election.failed_writes = rows[i].failed_writes;
        if (deferral_delays_campaign(&deferral, &s.election, &call, s.now) != rows[i].waits) {
            fail_msg("row %zu", i);
        }
    }
}

static bool waits_after(struct scene *s, struct deferral *deferral, int64_t us,
                        const struct kube_pod_call *call)
{
    pass(s, us);
    deferral_follow(deferral, &s->election);
    return deferral_delays_campaign(deferral, &s->election, call, s->now);
}

static void the_wait_ends_after_15_s_or_when_the_application_starts(void **state)
{
    const struct kube_pod_call running = {.err = EA_OK};
    const struct kube_pod_call unavailable = {.err = EA_UNAVAILABLE};
    struct scene s;
    struct deferral deferral = {.has_begun = false};
    find_vacancy(&s, "", true);
    assert_true(waits_after(&s, &deferral, 0, &starting));
    assert_false(waits_after(&s, &deferral, SECOND, &running));
    assert_true(waits_after(&s, &deferral, SECOND, &unavailable));
    assert_true(waits_after(&s, &deferral, 13 * SECOND - 1, &starting));
    assert_false(waits_after(&s, &deferral, 1, &unavailable));
    assert_false(waits_after(&s, &deferral, 0, &starting));
    assert_false(waits_after(&s, &deferral, SECOND, &starting));
}

static void each_vacancy_has_its_own_wait(void **state)
{
    struct scene s;
    struct deferral deferral = {.has_begun = false};
    find_vacancy(&s, "", true);
    assert_true(waits_after(&s, &deferral, 0, &starting));
    see(&s, lease("l1", "12", "other")); /* the same leader returns before the vacancy is reported */
    assert_false(waits_after(&s, &deferral, 0, &starting));
    assert_true(waits_after(&s, &deferral, 20 * SECOND, &starting));
}

static void an_owner_does_not_wait_for_its_own_lease(void **state)
{
    struct scene s;
    struct deferral deferral = {.has_begun = false};
    scene_init(&s, LEASE_ELECTION_OWNER);
    win_as_owner(&s);
    lease_election_set_health(&s.election, false, s.now);
    lease_election_set_health(&s.election, true, s.now);
    s.election.inherited = true;
    assert_false(waits_after(&s, &deferral, 0, &starting));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_starting_pod_that_may_have_followers_waits),
        cmocka_unit_test(a_job_or_restarted_pod_does_not_wait_for_a_lease_that_was_never_renewed),
        cmocka_unit_test(the_wait_ends_after_15_s_or_when_the_application_starts),
        cmocka_unit_test(each_vacancy_has_its_own_wait),
        cmocka_unit_test(an_owner_does_not_wait_for_its_own_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
