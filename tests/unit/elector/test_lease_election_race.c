/*
 * Electors race on a simulated API server, in simulated time: requests are late, lost on either way, or told to conflict;
 * watches are late, break, and come back with a list; the server is away for a while; electors pause, fall sick, stop;
 * pods and Leases are deleted. After every step: at most one elector believes that it leads.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "elector/lease_election.h"

#define ELECTORS 5
#define STEP_US  INT64_C(5000)
#define SECOND   INT64_C(1000000)
#define EVENTS   4096

static uint64_t seeds = 6; /* the first argument overrides it */

struct event {
    uint64_t version;
    bool deleted;
    struct lease_snapshot lease;
};

struct server {
    bool exists;
    struct lease_snapshot lease;
    uint64_t version;
    unsigned uids;
    struct mono away_until;
    struct event events[EVENTS]; /* what watches tell; the ring keeps them all, as a run has fewer */
    size_t n_events;
};

struct elector {
    struct lease_election election;
    char name[8];
    char uid[32]; /* of its pod */
    bool pod_gone;
    bool pod_over; /* evicted: the object stays */
    enum lease_election_action want;
    struct lease_write write;
    char base[LEASE_ELECTION_UID_BYTES]; /* version that an update is based on */
    struct mono arrives;                 /* the request, at the server */
    struct mono answers;                 /* the answer, at the elector */
    bool arrived;
    enum lease_election_outcome outcome;
    struct lease_snapshot answer;
    char polled_holder[8];
    char holder_uid[32]; /* the pod that was asked for */
    bool holder_over;
    size_t told; /* events */
    struct mono hears;
    struct mono paused_until;
    int64_t drift_ppm; /* its clock runs so much faster */
};

struct race {
    enum lease_election_strategy strategy;
    struct rng rng;
    struct mono now;
    struct server server;
    struct elector electors[ELECTORS];
    uint64_t tenures;
};

static bool chance(struct race *r, unsigned percent)
{
    return rng_below(&r->rng, 100) < percent;
}

/* What the elector's clock shows. All clocks run within 0.4 % of each other; where they began does not matter. */
static struct mono clock_of(const struct race *r, const struct elector *e)
{
    return (struct mono){r->now.us + r->now.us / 1000000 * e->drift_ppm};
}

/* --- the server --- */

static void commit(struct race *r, bool deleted)
{
    struct server *s = &r->server;
    assert_true(s->n_events < EVENTS);
    s->version++;
    snprintf(s->lease.version, sizeof s->lease.version, "%llu", (unsigned long long)s->version);
    s->exists = !deleted;
    s->events[s->n_events++] = (struct event){s->version, deleted, s->lease};
}

static void write_lease(struct race *r, const struct elector *e)
{
    struct lease_snapshot *l = &r->server.lease;
    snprintf(l->holder, sizeof l->holder, "%s", e->write.holder);
    l->transitions = e->write.transitions;
    l->acquired = e->write.acquired;
    l->renewed = e->write.renewed;
    l->duration_us = r->strategy == LEASE_ELECTION_RENEW ? e->election.settings.duration_us : 0;
    if (r->strategy == LEASE_ELECTION_OWNER) {
        snprintf(l->owner, sizeof l->owner, "%s", e->write.holder[0] != '\0' ? e->uid : "");
    }
    commit(r, false);
}

static enum lease_election_outcome serve_holder(struct race *r, struct elector *e)
{
    const struct elector *holder = r->electors;
    while (strcmp(holder->name, e->polled_holder) != 0) {
        holder++;
    }
    memcpy(e->holder_uid, holder->uid, sizeof e->holder_uid);
    e->holder_over = holder->pod_over;
    return holder->pod_gone ? LEASE_ELECTION_MISSING : LEASE_ELECTION_DONE;
}

static enum lease_election_outcome serve(struct race *r, struct elector *e)
{
    struct server *s = &r->server;
    switch (e->want) {
    case LEASE_ELECTION_GET_POD:
        return e->pod_gone ? LEASE_ELECTION_MISSING : LEASE_ELECTION_DONE;
    case LEASE_ELECTION_GET_HOLDER:
        return serve_holder(r, e);
    case LEASE_ELECTION_READ:
        return s->exists ? LEASE_ELECTION_DONE : LEASE_ELECTION_MISSING;
    case LEASE_ELECTION_CREATE:
        if (s->exists) {
            return LEASE_ELECTION_CONFLICT;
        }
        s->lease = (struct lease_snapshot){.uid = ""};
        snprintf(s->lease.uid, sizeof s->lease.uid, "lease-%u", s->uids++);
        write_lease(r, e);
        return LEASE_ELECTION_DONE;
    case LEASE_ELECTION_UPDATE:
        if (!s->exists) {
            return LEASE_ELECTION_MISSING;
        }
        if (strcmp(e->base, s->lease.version) != 0 || chance(r, 20)) {
            return LEASE_ELECTION_CONFLICT;
        }
        write_lease(r, e);
        return LEASE_ELECTION_DONE;
    case LEASE_ELECTION_NOTHING:
        break;
    }
    abort();
}

static void collect_garbage(struct race *r)
{
    struct server *s = &r->server;
    for (int i = 0; s->exists && i < ELECTORS; i++) {
        if (r->electors[i].pod_gone && strcmp(s->lease.owner, r->electors[i].uid) == 0) {
            commit(r, true);
        }
    }
}

/* --- an elector and its requests --- */

static void send_request(struct race *r, struct elector *e)
{
    e->want = lease_election_next_action(&e->election, &e->write, clock_of(r, e), (struct wall){r->now.us});
    if (e->want == LEASE_ELECTION_NOTHING) {
        return;
    }
    memcpy(e->base, e->election.lease.version, sizeof e->base);
    memcpy(e->polled_holder, e->election.polled_holder, sizeof e->polled_holder);
    int64_t slow = chance(r, 3) ? 20 * SECOND : 40000;
    e->arrives = mono_add_us(r->now, rng_range(&r->rng, 1000, slow));
    e->answers = mono_add_us(e->arrives, rng_range(&r->rng, 1000, slow));
    e->arrived = false;
}

static void move_request(struct race *r, struct elector *e)
{
    bool away = mono_before(r->now, r->server.away_until);
    if (!e->arrived && !mono_before(r->now, e->arrives)) {
        e->arrived = true;
        if (away || chance(r, 3)) {
            e->outcome =
                chance(r, 50) ? LEASE_ELECTION_FAILED : LEASE_ELECTION_UNKNOWN; /* lost on the way there */
        } else {
            e->outcome = serve(r, e);
            e->answer = r->server.lease;
            bool lost = e->want != LEASE_ELECTION_GET_POD && e->want != LEASE_ELECTION_GET_HOLDER &&
                        chance(r, 5); /* on the way back */
            e->outcome = lost ? LEASE_ELECTION_UNKNOWN : e->outcome;
        }
    }
    if (e->arrived && !mono_before(r->now, e->answers)) {
        enum lease_election_action want = e->want;
        e->want = LEASE_ELECTION_NOTHING;
        if (want == LEASE_ELECTION_GET_HOLDER) {
            struct holder_pod pod = {.uid = e->holder_uid, .terminated = e->holder_over};
            lease_election_complete_holder(&e->election, e->outcome, &pod, clock_of(r, e));
        } else if (want == LEASE_ELECTION_GET_POD) {
            lease_election_complete_pod(&e->election, e->outcome, e->uid, clock_of(r, e));
        } else {
            lease_election_complete(&e->election, e->outcome, &e->answer, clock_of(r, e));
        }
    }
}

static void hear(struct race *r, struct elector *e)
{
    if (mono_before(r->now, e->hears) || mono_before(r->now, r->server.away_until)) {
        return;
    }
    while (e->told < r->server.n_events) {
        const struct event *event = &r->server.events[e->told++];
        if (event->deleted) {
            lease_election_observe_deleted(&e->election, event->lease.uid, clock_of(r, e));
        } else {
            lease_election_observe(&e->election, &event->lease, clock_of(r, e));
        }
    }
    if (chance(r, 1)) {
        lease_election_request_read(&e->election, clock_of(r, e)); /* a list that did not name it */
    }
    e->hears = mono_add_us(r->now, rng_range(&r->rng, 1000, chance(r, 1) ? 5 * SECOND : 50000));
}

static void run_elector(struct race *r, struct elector *e)
{
    if (mono_before(r->now, e->paused_until)) {
        return; /* believes what it believed; shows it to nobody */
    }
    lease_election_tick(&e->election, clock_of(r, e));
    hear(r, e);
    if (e->want == LEASE_ELECTION_NOTHING) {
        send_request(r, e);
    } else {
        move_request(r, e);
    }
    lease_election_tick(&e->election, clock_of(r, e));
}

/* --- what goes wrong --- */

static void start(struct race *r, struct elector *e, unsigned incarnation)
{
    bool stable = e->uid[0] != '\0' && !e->pod_gone && !e->pod_over; /* only the process is new */
    if (!stable) {
        snprintf(e->uid, sizeof e->uid, "pod-%d-%u", (int)(e - r->electors), incarnation);
    }
    e->pod_gone = e->pod_over = false;
    r->tenures += e->election.won; /* of the process before */
    e->want = LEASE_ELECTION_NOTHING;
    e->told = r->server.n_events;
    e->hears = r->now;
    lease_election_init(&e->election, &(struct lease_election_settings){.strategy = r->strategy,
                                                                        .candidate = e->name,
                                                                        .duration_us = 6 * SECOND,
                                                                        .interval_us = 2 * SECOND,
                                                                        .seed = rng_next(&r->rng)});
}

static void trouble(struct race *r, unsigned step)
{
    struct elector *e = &r->electors[rng_below(&r->rng, ELECTORS)];
    switch (rng_below(&r->rng, 7)) {
    case 0:
        e->paused_until = mono_add_us(r->now, rng_range(&r->rng, 0, 10 * SECOND));
        break;
    case 1:
        r->server.away_until = mono_add_us(r->now, rng_range(&r->rng, 0, 20 * SECOND));
        break;
    case 2:
        lease_election_set_health(&e->election, chance(r, 70), clock_of(r, e));
        break;
    case 3:
        /* Not while it waits for an answer: of two processes with one name only tokens protect. */
        if (e->want == LEASE_ELECTION_NOTHING) {
            start(r, e, step);
        }
        break;
    case 4:
    case 5:
        if (r->strategy == LEASE_ELECTION_OWNER) {
            /* A pod goes, and with it its process, before its object does, if that does. */
            lease_election_stop(&e->election, clock_of(r, e));
            e->pod_gone = chance(r, 50);
            e->pod_over = !e->pod_gone;
        }
        break;
    default:
        lease_election_stop(&e->election, clock_of(r, e));
        break;
    }
}

static void revive(struct race *r, unsigned step)
{
    struct elector *e = &r->electors[rng_below(&r->rng, ELECTORS)];
    if (sm_now(&e->election.state) == LEASE_ELECTION_STOPPED && lease_election_is_finished(&e->election) &&
        e->want == LEASE_ELECTION_NOTHING) {
        start(r, e, step);
    }
    lease_election_set_health(&e->election, true, clock_of(r, e));
}

/* Who would be shown as the leader by its elector, were it asked now. */
static bool shows_itself(const struct race *r, struct elector *e)
{
    if (mono_before(r->now, e->paused_until)) {
        return false;
    }
    lease_election_tick(&e->election, clock_of(r, e));
    bool shown = strcmp(e->election.leader, e->name) == 0;
    assert_int_equal(shown, lease_election_leads(&e->election));
    return shown;
}

static void check(struct race *r, uint64_t seed)
{
    unsigned leaders = 0;
    for (int i = 0; i < ELECTORS; i++) {
        leaders += shows_itself(r, &r->electors[i]);
    }
    if (leaders > 1) {
        fail_msg("seed %llu: %u leaders at %lld us", (unsigned long long)seed, leaders, (long long)r->now.us);
    }
}

static struct race *race_new(enum lease_election_strategy strategy, uint64_t seed)
{
    struct race *r = calloc(1, sizeof *r);
    assert_non_null(r);
    r->strategy = strategy;
    r->now = (struct mono){SECOND};
    rng_seed(&r->rng, seed);
    for (int i = 0; i < ELECTORS; i++) {
        struct elector *e = &r->electors[i];
        snprintf(e->name, sizeof e->name, "e%d", i);
        e->drift_ppm = rng_range(&r->rng, -2000, 2000);
        start(r, e, 0);
    }
    return r;
}

static void run_step(struct race *r, uint64_t seed)
{
    for (int i = 0; i < ELECTORS; i++) {
        run_elector(r, &r->electors[i]);
        check(r, seed);
    }
}

static void run(enum lease_election_strategy strategy, uint64_t seed, uint64_t *won)
{
    struct race *r = race_new(strategy, seed);
    for (unsigned step = 1; step < 120 * SECOND / STEP_US; step++) {
        r->now = mono_add_us(r->now, STEP_US);
        if (rng_below(&r->rng, 300) == 0) {
            trouble(r, step);
        }
        if (rng_below(&r->rng, 300) == 0) {
            revive(r, step);
        }
        if (rng_below(&r->rng, 40) == 0) {
            collect_garbage(r);
        }
        run_step(r, seed);
    }
    for (int i = 0; i < ELECTORS; i++) {
        r->tenures += r->electors[i].election.won;
    }
    *won += r->tenures;
    free(r);
}

/* -1: nobody. */
static int leader_of(struct race *r)
{
    for (int i = 0; i < ELECTORS; i++) {
        if (shows_itself(r, &r->electors[i])) {
            return i;
        }
    }
    return -1;
}

static int await_leader(struct race *r, uint64_t seed)
{
    struct mono end = mono_add_us(r->now, 300 * SECOND);
    while (leader_of(r) < 0) {
        assert_true(mono_before(r->now, end));
        r->now = mono_add_us(r->now, STEP_US);
        run_step(r, seed);
    }
    return leader_of(r);
}

/*
 * The server goes away for ten minutes. What was written last is at most as old as that moment, so everybody who watches
 * the Lease may take it a duration later: then the renewer has stopped. An owner stops too, and leads again afterward.
 */
static void be_gone_for_minutes(enum lease_election_strategy strategy, uint64_t seed)
{
    struct race *r = race_new(strategy, seed);
    int leader = await_leader(r, seed);
    struct mono lapsed =
        mono_add_us(r->now, strategy == LEASE_ELECTION_OWNER ? HOLDER_VERIFIED_US : 6 * SECOND);
    r->server.away_until = mono_add_us(r->now, 600 * SECOND);
    while (mono_before(r->now, r->server.away_until)) {
        r->now = mono_add_us(r->now, STEP_US);
        run_step(r, seed);
        if (!mono_before(r->now, lapsed)) {
            assert_int_equal(leader_of(r), -1);
        }
    }
    uint64_t before = r->server.version;
    int next_leader = await_leader(r, seed); /* it is back */
    assert_true(strategy == LEASE_ELECTION_OWNER ? next_leader == leader : r->server.version > before);
    free(r);
}

static void leaders_stop_when_the_api_server_is_gone_for_minutes(void **state)
{
    for (uint64_t seed = 1; seed <= 1 + seeds / 16; seed++) {
        be_gone_for_minutes(LEASE_ELECTION_RENEW, seed);
        be_gone_for_minutes(LEASE_ELECTION_OWNER, seed);
    }
}

static void race(enum lease_election_strategy strategy)
{
    uint64_t won = 0;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        run(strategy, seed, &won);
    }
    assert_true(won > UINT64_C(2) * seeds); /* there was something to break */
}

static void at_most_one_renewer_leads_whatever_goes_wrong(void **state)
{
    race(LEASE_ELECTION_RENEW);
}

static void at_most_one_owner_leads_whatever_goes_wrong(void **state)
{
    race(LEASE_ELECTION_OWNER);
}

int main(int argc, char **argv)
{
    if (argc > 1) {
        seeds = strtoull(argv[1], NULL, 10);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(at_most_one_renewer_leads_whatever_goes_wrong),
        cmocka_unit_test(at_most_one_owner_leads_whatever_goes_wrong),
        cmocka_unit_test(leaders_stop_when_the_api_server_is_gone_for_minutes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
