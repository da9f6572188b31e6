#include "elector/candidacy.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "agent_client/encode.h"
#include "core/lease.h"

#define VACANCY_DELAY_US INT64_C(1000000)
/*
 * How long the sidecar keeps reporting the last known leader after the stream of leader events fails.
 *
 * The response to a lost campaign also contains the current leader, so it restarts this period. Such a
 * response can take CANDIDACY_WAIT_US, so this period must be longer than that.
 */
#define STALE_AFTER_US INT64_C(15000000)
#define RETRY_FIRST_US INT64_C(100000)
#define RETRY_MAX_US   INT64_C(2000000)

/* The range of a request's timeout. A campaign's wait adds to it. */
#define TIMEOUT_MIN_US  INT64_C(3000000)
#define TIMEOUT_MAX_US  INT64_C(7500000)
#define STOP_TIMEOUT_US INT64_C(1000000)

const struct sm_state candidacy_states[CANDIDACY_STATES] = {
    [CANDIDACY_CAMPAIGNING] =
        {"standing", SM_TO(CANDIDACY_HOLDING) | SM_TO(CANDIDACY_RESIGNING) | SM_TO(CANDIDACY_STOPPED), false},
    [CANDIDACY_HOLDING] = {"holding",
                           SM_TO(CANDIDACY_CAMPAIGNING) | SM_TO(CANDIDACY_DRAINING) |
                               SM_TO(CANDIDACY_RESIGNING),
                           false},
    [CANDIDACY_DRAINING] = {"draining", SM_TO(CANDIDACY_RESIGNING), false},
    [CANDIDACY_RESIGNING] = {"leaving", SM_TO(CANDIDACY_CAMPAIGNING), false},
    [CANDIDACY_STOPPED] = {"over", 0, true},
};

/* --- names --- */

static void generate_name(struct candidacy *c)
{
    size_t n = strlen(c->pod);
    assert(n + CANDIDACY_SUFFIX_BYTES < sizeof c->name);
    memcpy(c->name, c->pod, n);
    (void)snprintf(c->name + n, sizeof c->name - n, ".%016llx", (unsigned long long)rng_next(&c->rng));
    c->campaign_id = agent_new_campaign_id(&c->rng);
}

/* Removes the random suffix that generate_name() adds, if the name has one. */
static struct str strip_suffix(struct str name)
{
    if (name.n <= CANDIDACY_SUFFIX_BYTES || name.p[name.n - CANDIDACY_SUFFIX_BYTES] != '.') {
        return name;
    }
    for (size_t i = name.n - CANDIDACY_SUFFIX_BYTES + 1; i < name.n; i++) {
        if (strchr("0123456789abcdef", name.p[i]) == NULL || name.p[i] == '\0') {
            return name;
        }
    }
    return str_from(name.p, name.n - CANDIDACY_SUFFIX_BYTES);
}

/*
 * Returns the leader name that the application sees while this pod does not lead. The random suffix is
 * normally removed.
 *
 * The suffix is kept if the leader is another process with the same pod name. Otherwise the application would
 * see its own pod's name and conclude that it leads.
 */
static struct str reported_name(const struct candidacy *c)
{
    struct str name = str_of(c->observed_leader);
    struct str pod = strip_suffix(name);
    if (str_eq(name, str_of(c->name)) || str_eq(name, str_of(c->pod))) {
        /*
         * This pod does not lead, so its name must not be reported. There are two ways to get here. The agent
         * may still report a lease that this candidate no longer uses. Or another client may have been
         * elected under this pod's exact name.
         */
        return STR("");
    }
    return str_eq(pod, str_of(c->pod)) ? name : pod;
}

/* --- the reported state --- */

static void report_leader(struct candidacy *c, struct str name)
{
    if (!str_eq(str_of(c->leader), name)) {
        memcpy(c->leader, name.p, name.n);
        c->leader[name.n] = '\0';
        c->changes++;
    }
    c->known = c->known || name.n > 0;
}

static void update_state(struct candidacy *c, struct mono now)
{
    bool leads = sm_now(&c->state) == CANDIDACY_HOLDING && mono_before(now, c->valid_until);
    bool was_leader = c->leads;
    c->won += leads && !was_leader;
    c->lost += was_leader && !leads;
    c->leads = leads;
    c->has_led = c->has_led || leads;
    bool expired = sm_now(&c->state) == CANDIDACY_HOLDING && c->has_led;
    bool is_stale = c->disconnected_since.us != MONO_NEVER.us &&
                    !mono_before(now, mono_add_us(c->disconnected_since, STALE_AFTER_US));
    c->leader_unknown = !leads && (expired || is_stale);
    if (leads) {
        report_leader(c, str_of(c->pod));
    } else if (c->leader_unknown || was_leader) {
        /*
         * This pod has stopped leading, or the leader cannot be determined. Clear the reported name
         * immediately, without the usual vacancy delay.
         */
        report_leader(c, STR(""));
    }
    if (!leads && !c->leader_unknown) {
        struct str name = reported_name(c);
        if (name.n > 0 || !mono_before(now, c->vacant_from)) {
            report_leader(c, name);
        }
    }
}

void candidacy_tick(struct candidacy *c, struct mono now)
{
    update_state(c, now);
}

/* --- events from the agent --- */

static void set_observed_leader(struct candidacy *c, struct str leader, uint64_t token, struct mono now)
{
    if (leader.n >= sizeof c->observed_leader || str_has_control(leader)) {
        leader = STR("");
    }
    if (c->observed_leader[0] != '\0' && !str_eq(leader, str_of(c->observed_leader))) {
        c->vacant_from = mono_add_us(now, VACANCY_DELAY_US);
    }
    memcpy(c->observed_leader, leader.n > 0 ? leader.p : "", leader.n);
    c->observed_leader[leader.n] = '\0';
    c->observed_token = token;
}

/*
 * Makes the next renewal due immediately. Called when the agent's stream of leader events suggests that this
 * candidate's lease has ended. That stream can lag, so a renewal is used to check whether the lease still
 * exists.
 */
static void renew_now(struct candidacy *c, struct mono now)
{
    if (sm_now(&c->state) == CANDIDACY_HOLDING) {
        c->renew_at = mono_min(c->renew_at, now);
    }
}

static void observe_if_newer(struct candidacy *c, struct str leader, uint64_t token, struct mono now)
{
    if (token >= c->observed_token && token > c->ended_token) {
        set_observed_leader(c, leader, token, now);
    }
}

void candidacy_observe_state(struct candidacy *c, struct str leader, uint64_t token, struct mono now)
{
    c->disconnected_since = MONO_NEVER;
    c->ended_token = 0;
    set_observed_leader(c, leader, token, now);
    if (token != c->token) {
        renew_now(c, now);
    }
    update_state(c, now);
}

void candidacy_observe_elected(struct candidacy *c, struct str leader, uint64_t token, struct mono now)
{
    c->disconnected_since = MONO_NEVER;
    observe_if_newer(c, leader, token, now);
    if (token > c->token) {
        renew_now(c, now);
    }
    update_state(c, now);
}

void candidacy_observe_ended(struct candidacy *c, uint64_t token, struct mono now)
{
    c->disconnected_since = MONO_NEVER;
    if (token > c->ended_token) {
        c->ended_token = token;
    }
    if (c->observed_token <= c->ended_token) {
        set_observed_leader(c, STR(""), c->observed_token, now);
    }
    if (token == c->token) {
        renew_now(c, now);
    }
    update_state(c, now);
}

void candidacy_observe_disconnect(struct candidacy *c, struct mono now)
{
    c->disconnected_since = mono_min(c->disconnected_since, now);
    update_state(c, now);
}

/* --- this candidate's lease --- */

static void end_lease(struct candidacy *c, struct mono now)
{
    sm_move(&c->state, CANDIDACY_CAMPAIGNING);
    /*
     * If observed_leader is still this candidate, record the end of the lease now, without waiting for the
     * agent's event.
     */
    if (str_eq(str_of(c->observed_leader), str_of(c->name))) {
        if (c->token > c->ended_token) {
            c->ended_token = c->token;
        }
        set_observed_leader(c, STR(""), c->observed_token, now);
    }
    c->token = 0;
    c->has_led = false;
    generate_name(c);
    if (c->stopped) {
        sm_move(&c->state, CANDIDACY_STOPPED);
    }
}

/*
 * Starts to resign. The pod stops leading now, before the request is sent, because the resignation may take
 * effect even if no response arrives.
 */
static void begin_resign(struct candidacy *c, struct mono now)
{
    sm_move(&c->state, CANDIDACY_RESIGNING);
    c->resign_deadline = mono_add_us(now, c->term_us);
    c->retry_at = now;
    c->failures = 0;
}

/*
 * Starts to resign if the pod holds a lease and is unhealthy or stopping. A stopping pod that has no lease
 * and no pending request moves to CANDIDACY_STOPPED.
 */
static void withdraw_if_needed(struct candidacy *c, struct mono now)
{
    if (!c->unhealthy && !c->stopped) {
        return;
    }
    if (sm_now(&c->state) == CANDIDACY_HOLDING) {
        begin_resign(c, now);
    } else if (sm_now(&c->state) == CANDIDACY_CAMPAIGNING && c->pending == CANDIDACY_NOTHING && c->stopped) {
        sm_move(&c->state, CANDIDACY_STOPPED);
    }
}

void candidacy_set_health(struct candidacy *c, bool healthy, struct mono now)
{
    c->unhealthy = !healthy;
    withdraw_if_needed(c, now);
    update_state(c, now);
}

void candidacy_stop(struct candidacy *c, struct mono now)
{
    c->stopped = true;
    withdraw_if_needed(c, now);
    update_state(c, now);
}

bool candidacy_should_cancel(const struct candidacy *c)
{
    return (c->pending == CANDIDACY_CAMPAIGN && (c->unhealthy || c->stopped)) ||
           (c->pending == CANDIDACY_RENEW && sm_now(&c->state) != CANDIDACY_HOLDING);
}

/* --- requests --- */

static bool is_drained(const struct candidacy *c, struct mono now)
{
    bool has_ended = c->observed_token > c->token || c->ended_token >= c->token;
    return has_ended || c->stopped || !c->has_led || !mono_before(now, c->valid_until);
}

static enum candidacy_action choose_action(struct candidacy *c, struct mono now)
{
    if (sm_now(&c->state) == CANDIDACY_DRAINING && is_drained(c, now)) {
        begin_resign(c, now);
    }
    if (sm_now(&c->state) == CANDIDACY_RESIGNING && !mono_before(now, c->resign_deadline)) {
        end_lease(c, now);
    }
    if (mono_before(now, c->retry_at)) {
        return CANDIDACY_NOTHING;
    }
    switch ((enum candidacy_state)sm_now(&c->state)) {
    case CANDIDACY_CAMPAIGNING:
        return c->unhealthy ? CANDIDACY_NOTHING : CANDIDACY_CAMPAIGN;
    case CANDIDACY_HOLDING:
        return mono_before(now, c->renew_at) ? CANDIDACY_NOTHING : CANDIDACY_RENEW;
    case CANDIDACY_RESIGNING:
        return CANDIDACY_RESIGN;
    case CANDIDACY_DRAINING:
    case CANDIDACY_STOPPED:
    case CANDIDACY_STATES:
        break;
    }
    return CANDIDACY_NOTHING;
}

enum candidacy_action candidacy_next_action(struct candidacy *c, struct mono now)
{
    if (c->pending == CANDIDACY_NOTHING) {
        c->pending = choose_action(c, now);
        c->sent = now;
        update_state(c, now);
        return c->pending;
    }
    update_state(c, now);
    return CANDIDACY_NOTHING;
}

int64_t candidacy_timeout_us(const struct candidacy *c)
{
    if (c->stopped && c->failures == 0) {
        return STOP_TIMEOUT_US; /* Shutdown is short, and must leave time for another connection. */
    }
    /*
     * Half of the term covers the third that an agent allows a slow store. A renewal gets half of what is left
     * of its lease, so that it can be repeated if the connection is silent.
     */
    bool renews = c->pending == CANDIDACY_RENEW;
    int64_t us =
        (renews && mono_before(c->sent, c->valid_until) ? mono_sub(c->valid_until, c->sent) : c->term_us) / 2;
    int64_t min_us =
        c->pending != CANDIDACY_CAMPAIGN && c->term_us / 3 < TIMEOUT_MIN_US ? c->term_us / 3 : TIMEOUT_MIN_US;
    us = us < min_us ? min_us : us;
    /* The limit of a campaign includes the longest wait, so a short wait leaves more time for a slow store. */
    bool campaigns = c->pending == CANDIDACY_CAMPAIGN;
    int64_t max_us = TIMEOUT_MAX_US + (campaigns ? CANDIDACY_WAIT_US : 0);
    us += campaigns ? candidacy_campaign_wait_us(c) : 0;
    return us < max_us ? us : max_us;
}

static void schedule_retry(struct candidacy *c, struct mono now)
{
    int64_t limit_us = sm_now(&c->state) == CANDIDACY_HOLDING ? LEASE_RETRY_MAX_MS * 1000 : RETRY_MAX_US;
    int64_t max_us = c->term_us / 10 < limit_us ? c->term_us / 10 : limit_us;
    c->retry_at = mono_add_us(now, rng_backoff(&c->rng, RETRY_FIRST_US, max_us, c->failures++));
}

/* Sets the lease deadline and the next renewal, both counted from when the request was sent. */
static void record_grant(struct candidacy *c, const struct candidacy_result *result)
{
    int64_t granted_us = result->granted_us < c->term_us ? result->granted_us : c->term_us;
    c->valid_until = mono_add_us(c->sent, granted_us);
    c->renew_at = mono_add_us(c->sent, c->term_us / 3);
    c->token = result->token;
    c->failures = 0;
}

static void complete_campaign(struct candidacy *c, const struct candidacy_result *result, struct mono now)
{
    switch (result->outcome) {
    case CANDIDACY_DONE:
        sm_move(&c->state, CANDIDACY_HOLDING);
        record_grant(c, result);
        set_observed_leader(c, str_of(c->name), result->token, now);
        break;
    case CANDIDACY_LOST:
        observe_if_newer(c, result->leader, result->token, now);
        if (c->disconnected_since.us != MONO_NEVER.us) {
            c->disconnected_since = now;
        }
        c->failures = 0;
        /*
         * Start the next campaign at least 1 s after this one was sent. This prevents a busy loop if the
         * agent responds without waiting for a vacancy.
         */
        c->retry_at = mono_add_us(c->sent, 1000000);
        break;
    case CANDIDACY_REJECTED:
    case CANDIDACY_FAILED:
        schedule_retry(c, now);
        break;
    case CANDIDACY_UNKNOWN:
        begin_resign(c, now);
        break;
    }
}

void candidacy_complete(struct candidacy *c, const struct candidacy_result *result, struct mono now)
{
    enum candidacy_action action = c->pending;
    enum candidacy_state state = (enum candidacy_state)sm_now(&c->state);
    bool lease_ended = result->outcome == CANDIDACY_DONE || result->outcome == CANDIDACY_LOST;
    assert(action != CANDIDACY_NOTHING);
    c->pending = CANDIDACY_NOTHING;
    if (action == CANDIDACY_CAMPAIGN) {
        complete_campaign(c, result, now);
    } else if (action == CANDIDACY_RENEW && state != CANDIDACY_HOLDING) {
        /* The renewal was canceled, and a resignation follows. */
    } else if (action == CANDIDACY_RENEW && result->outcome == CANDIDACY_DONE) {
        record_grant(c, result);
    } else if (result->outcome == CANDIDACY_REJECTED) {
        sm_move(&c->state, CANDIDACY_DRAINING);
    } else if (lease_ended) {
        end_lease(c, now);
    } else {
        schedule_retry(c, now);
    }
    withdraw_if_needed(c, now);
    update_state(c, now);
}

struct mono candidacy_next_wakeup(const struct candidacy *c, struct mono now)
{
    enum candidacy_state state = (enum candidacy_state)sm_now(&c->state);
    struct mono at = MONO_NEVER;
    if (c->pending == CANDIDACY_NOTHING && state != CANDIDACY_STOPPED) {
        struct mono next = state == CANDIDACY_HOLDING    ? c->renew_at
                           : state == CANDIDACY_DRAINING ? c->valid_until
                                                         : now;
        at = state == CANDIDACY_CAMPAIGNING && c->unhealthy ? MONO_NEVER : mono_max(next, c->retry_at);
    }
    if (c->leads) {
        at = mono_min(at, c->valid_until);
    }
    if (state == CANDIDACY_RESIGNING) {
        at = mono_min(at, c->resign_deadline);
    }
    if (mono_before(now, c->vacant_from)) {
        at = mono_min(at, c->vacant_from);
    }
    struct mono stale_at = mono_add_us(c->disconnected_since, STALE_AFTER_US);
    if (mono_before(now, stale_at)) {
        at = mono_min(at, stale_at);
    }
    return mono_max(at, mono_add_us(now, 1000));
}

void candidacy_init(struct candidacy *c, const char *pod, int64_t term_us, uint64_t seed)
{
    assert(strlen(pod) + CANDIDACY_SUFFIX_BYTES < sizeof c->name);
    *c = (struct candidacy){
        .term_us = term_us,
        .valid_until = {INT64_MIN},
        .retry_at = {INT64_MIN},
        .vacant_from = {INT64_MIN},
        /* A time far in the past, because the event stream has never been connected. */
        .disconnected_since = {INT64_MIN / 2},
    };
    (void)snprintf(c->pod, sizeof c->pod, "%s", pod);
    sm_init(&c->state, candidacy_states, CANDIDACY_STATES, CANDIDACY_CAMPAIGNING);
    rng_seed(&c->rng, seed);
    generate_name(c);
}
