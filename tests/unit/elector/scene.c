#include "scene.h"

#include <stdio.h>
#include <string.h>

void scene_init(struct scene *s, enum lease_election_strategy strategy)
{
    *s = (struct scene){.now = {SECOND}, .wall = {1700000000 * SECOND}};
    lease_election_init(&s->election, &(struct lease_election_settings){.strategy = strategy,
                                                                        .candidate = "me",
                                                                        .duration_us = 15 * SECOND,
                                                                        .interval_us = 5 * SECOND,
                                                                        .seed = 1});
}

void pass(struct scene *s, int64_t us)
{
    s->now = mono_add_us(s->now, us);
    s->wall.us += us;
    lease_election_tick(&s->election, s->now);
}

/* With renew, the check of the pod before a campaign succeeds without a step of its own. */
enum lease_election_action next(struct scene *s)
{
    enum lease_election_action want = lease_election_next_action(&s->election, &s->write, s->now, s->wall);
    if (want != LEASE_ELECTION_GET_POD || s->election.settings.strategy != LEASE_ELECTION_RENEW) {
        return want;
    }
    lease_election_complete_pod(&s->election, LEASE_ELECTION_DONE, "pod-1", s->now);
    return lease_election_next_action(&s->election, &s->write, s->now, s->wall);
}

struct lease_snapshot lease(const char *uid, const char *version, const char *holder)
{
    struct lease_snapshot l = {.duration_us = 15 * SECOND, .transitions = 3};
    snprintf(l.uid, sizeof l.uid, "%s", uid);
    snprintf(l.version, sizeof l.version, "%s", version);
    snprintf(l.holder, sizeof l.holder, "%s", holder);
    return l;
}

struct lease_snapshot owned(const char *uid, const char *version, const char *holder, const char *pod)
{
    struct lease_snapshot l = lease(uid, version, holder);
    l.duration_us = 0;
    snprintf(l.owner, sizeof l.owner, "%s", pod);
    return l;
}

/* As the API server would answer the write under way. */
struct lease_snapshot written(const struct scene *s, const char *uid, const char *version)
{
    struct lease_snapshot l = lease(uid, version, s->write.holder);
    l.transitions = s->write.transitions;
    l.acquired = s->write.acquired;
    l.renewed = s->write.renewed;
    if (s->election.settings.strategy == LEASE_ELECTION_OWNER) {
        l.duration_us = 0;
        snprintf(l.owner, sizeof l.owner, "%s", s->election.pod);
    }
    return l;
}

void answer(struct scene *s, enum lease_election_outcome outcome, const struct lease_snapshot *l)
{
    lease_election_complete(&s->election, outcome, l, s->now);
}

void see(struct scene *s, struct lease_snapshot l)
{
    lease_election_observe(&s->election, &l, s->now);
}

void expect_leader(const struct scene *s, const char *name)
{
    assert_string_equal(s->election.leader, name);
}

void find_nothing(struct scene *s)
{
    assert_int_equal(next(s), LEASE_ELECTION_READ);
    answer(s, LEASE_ELECTION_MISSING, NULL);
}

/* It looks at the pod of who holds the Lease. */
void find_holder(struct scene *s, enum lease_election_outcome outcome, const struct holder_pod *pod)
{
    assert_int_equal(next(s), LEASE_ELECTION_GET_HOLDER);
    assert_string_equal(s->election.polled_holder, s->election.lease.holder);
    lease_election_complete_holder(&s->election, outcome, pod, s->now);
}

void win_as_owner(struct scene *s)
{
    find_nothing(s);
    assert_int_equal(next(s), LEASE_ELECTION_GET_POD);
    lease_election_complete_pod(&s->election, LEASE_ELECTION_DONE, "pod-1", s->now);
    assert_int_equal(next(s), LEASE_ELECTION_CREATE);
    struct lease_snapshot l = written(s, "l1", "10");
    answer(s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_leads(&s->election));
}

void win_by_renewing(struct scene *s)
{
    find_nothing(s);
    assert_int_equal(next(s), LEASE_ELECTION_CREATE);
    struct lease_snapshot l = written(s, "l1", "10");
    answer(s, LEASE_ELECTION_DONE, &l);
    assert_true(lease_election_leads(&s->election));
}

void follow(struct scene *s)
{
    assert_int_equal(next(s), LEASE_ELECTION_READ);
    struct lease_snapshot l = lease("l1", "10", "other");
    answer(s, LEASE_ELECTION_DONE, &l);
    expect_leader(s, "other");
}
