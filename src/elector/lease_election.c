#include "elector/lease_election.h"

#include <assert.h>
#include <string.h>

#include "base/str.h"

/*
 * How long a follower waits before it reports that there is no leader, so that a quick failover appears as
 * one change instead of two.
 */
#define VACANCY_DELAY_US  INT64_C(1000000)
#define RETRY_FIRST_US    INT64_C(100000)
#define RETRY_MAX_US      INT64_C(2000000)
#define POD_RETRY_US      INT64_C(2000000)
#define IMMEDIATE_RETRIES 3 /* After this many consecutive conflicts, retries use backoff. */
#define RELEASE_TRIES     3

const struct sm_state lease_election_states[LEASE_ELECTION_STATES] = {
    [LEASE_ELECTION_STARTING] = {"looking",
                                 SM_TO(LEASE_ELECTION_FREE) | SM_TO(LEASE_ELECTION_HELD) |
                                     SM_TO(LEASE_ELECTION_LEADING) | SM_TO(LEASE_ELECTION_STOPPED),
                                 false},
    [LEASE_ELECTION_FREE] = {"free",
                             SM_TO(LEASE_ELECTION_HELD) | SM_TO(LEASE_ELECTION_LEADING) |
                                 SM_TO(LEASE_ELECTION_STOPPED),
                             false},
    [LEASE_ELECTION_HELD] = {"held",
                             SM_TO(LEASE_ELECTION_FREE) | SM_TO(LEASE_ELECTION_LEADING) |
                                 SM_TO(LEASE_ELECTION_STOPPED),
                             false},
    [LEASE_ELECTION_LEADING] = {"leading",
                                SM_TO(LEASE_ELECTION_FREE) | SM_TO(LEASE_ELECTION_HELD) |
                                    SM_TO(LEASE_ELECTION_STOPPED),
                                false},
    [LEASE_ELECTION_STOPPED] = {"over", 0, true},
};

static void copy_text(char *to, size_t cap, const char *from)
{
    size_t n = strlen(from);
    assert(n < cap);
    memcpy(to, from, n + 1);
}

#define COPY(to, from) copy_text((to), sizeof(to), (from))

static bool is_renew(const struct lease_election *c)
{
    return c->settings.strategy == LEASE_ELECTION_RENEW;
}

static bool lease_exists(const struct lease_election *c)
{
    return c->lease.uid[0] != '\0';
}

void lease_election_init(struct lease_election *c, const struct lease_election_settings *settings)
{
    *c = (struct lease_election){
        .settings = *settings,
        .vacant_since = MONO_NEVER,
        .valid_until = {INT64_MIN},
        .retry_at = {INT64_MIN},
        .free_at = {INT64_MIN},
        .confirmed_at = {INT64_MIN},
        .read_needed = true,
    };
    holder_init(&c->holder);
    sm_init(&c->state, lease_election_states, LEASE_ELECTION_STATES, LEASE_ELECTION_STARTING);
    rng_seed(&c->rng, settings->seed);
}

/* --- the leader --- */

static bool lease_has_our_name(const struct lease_election *c)
{
    return lease_exists(c) && strcmp(c->lease.holder, c->settings.candidate) == 0;
}

/*
 * Returns true if this pod holds the Lease. With --strategy=owner, the Lease's owner must be this pod's UID.
 * With --strategy=renew, the current process must have acquired the Lease.
 */
static bool lease_is_ours(const struct lease_election *c)
{
    if (!lease_has_our_name(c)) {
        return false;
    }
    if (!is_renew(c)) {
        return c->pod[0] != '\0' && strcmp(c->lease.owner, c->pod) == 0;
    }
    return c->has_acquired && strcmp(c->lease.uid, c->acquired_uid) == 0 &&
           c->lease.transitions == c->acquired_transitions && c->lease.acquired.us == c->acquire_time.us;
}

bool lease_election_holds(const struct lease_election *c)
{
    return lease_is_ours(c);
}

static bool release_may_be_applied(const struct lease_election *c)
{
    return (c->pending == LEASE_ELECTION_UPDATE && c->write.holder[0] == '\0') ||
           strcmp(c->releasing_version, c->lease.version) == 0;
}

static enum lease_election_state derive_state(const struct lease_election *c, struct mono now)
{
    if (sm_now(&c->state) == LEASE_ELECTION_STOPPED) {
        return LEASE_ELECTION_STOPPED;
    }
    if (!lease_exists(c)) {
        return sm_now(&c->state) == LEASE_ELECTION_STARTING && c->read_needed ? LEASE_ELECTION_STARTING
                                                                              : LEASE_ELECTION_FREE;
    }
    bool valid =
        !c->unhealthy && (is_renew(c) ? mono_before(now, c->valid_until) : !release_may_be_applied(c));
    return lease_is_ours(c) && valid ? LEASE_ELECTION_LEADING : LEASE_ELECTION_HELD;
}

/*
 * Returns true if the Lease can be acquired: it has no holder, it has expired, or its holder's pod is gone.
 */
static bool lease_is_free(const struct lease_election *c, struct mono now)
{
    if (c->lease.holder[0] == '\0') {
        return true;
    }
    return c->lease.duration_us == 0 ? holder_is_gone(&c->holder, now)
                                     : !mono_before(now, mono_add_us(c->observed, c->lease.duration_us));
}

/*
 * Returns true if the Lease's holder can be reported as the leader.
 *
 * A Lease without a duration never expires. At startup, its holder may therefore be a pod that terminated
 * long ago. Such a holder is reported only after the sidecar has tried to read the holder's pod.
 */
static bool holder_is_reportable(const struct lease_election *c)
{
    return c->known || c->lease.duration_us > 0 || c->holder.was_polled;
}

static void report_leader(struct lease_election *c, const char *leader)
{
    c->vacant_since = MONO_NEVER;
    if (strcmp(c->leader, leader) != 0) {
        COPY(c->leader, leader);
        c->changes++;
    }
    c->known = c->known || leader[0] != '\0';
}

static void report_vacancy(struct lease_election *c, struct mono now)
{
    if (strcmp(c->leader, c->settings.candidate) == 0) {
        /* This pod must stop reporting itself as the leader now, so skip VACANCY_DELAY_US. */
        report_leader(c, "");
        return;
    }
    if (c->leader[0] == '\0') {
        return;
    }
    if (c->vacant_since.us == INT64_MAX) {
        c->vacant_since = now;
    }
    if (mono_sub(now, c->vacant_since) >= VACANCY_DELAY_US) {
        report_leader(c, "");
    }
}

/* Derives the state and the reported leader from the known facts. Runs after every event. */
static void update_state(struct lease_election *c, struct mono now)
{
    enum lease_election_state state = derive_state(c, now);
    enum lease_election_state previous = (enum lease_election_state)sm_now(&c->state);
    if (state != previous) {
        sm_move(&c->state, state);
        c->won += state == LEASE_ELECTION_LEADING;
        c->lost += previous == LEASE_ELECTION_LEADING;
    }
    bool held_by_other = lease_exists(c) && !lease_has_our_name(c) && !lease_is_free(c, now);
    if (state == LEASE_ELECTION_LEADING) {
        report_leader(c, c->settings.candidate);
    } else if (held_by_other && holder_is_reportable(c)) {
        report_leader(c, c->lease.holder);
    } else {
        report_vacancy(c, now);
    }
}

void lease_election_tick(struct lease_election *c, struct mono now)
{
    update_state(c, now);
}

/* --- events --- */

static bool is_older(const char *version, const char *than)
{
    uint64_t a;
    uint64_t b;
    return str_to_u64(str_of(version), &a) && str_to_u64(str_of(than), &b) && a < b;
}

static bool has_same_holder(const struct lease_snapshot *a, const struct lease_snapshot *b)
{
    return strcmp(a->uid, b->uid) == 0 && strcmp(a->holder, b->holder) == 0 &&
           strcmp(a->owner, b->owner) == 0 && a->transitions == b->transitions;
}

/*
 * Returns true if the change from `before` to `now` counts as a renewal, which postpones the Lease's expiry.
 * An unrelated change, such as a new annotation, does not count. If the Lease has no renewTime, every change
 * counts.
 */
static bool is_renewed(const struct lease_snapshot *now, const struct lease_snapshot *before)
{
    return now->renewed.us == 0 || now->renewed.us != before->renewed.us ||
           now->duration_us != before->duration_us || !has_same_holder(now, before);
}

static bool accept_if_current(struct lease_election *c, const struct lease_snapshot *lease, struct mono now)
{
    if (strcmp(lease->uid, c->deleted_uid) == 0 ||
        (lease_exists(c) && is_older(lease->version, c->lease.version))) {
        return false;
    }
    c->confirmed_at = now;
    if (lease_exists(c) && strcmp(lease->uid, c->lease.uid) == 0 &&
        strcmp(lease->version, c->lease.version) == 0) {
        return true; /* This version was seen before. Seeing it again must not postpone the Lease's expiry. */
    }
    if (!has_same_holder(lease, &c->lease)) {
        holder_init(&c->holder);
        c->conflicts = 0;
    }
    if (is_renewed(lease, &c->lease)) {
        c->observed = now;
    }
    c->lease = *lease;
    if (lease->transitions > c->transitions_max) {
        c->transitions_max = lease->transitions;
    }
    return true;
}

bool lease_election_observe(struct lease_election *c, const struct lease_snapshot *lease, struct mono now)
{
    bool accepted = accept_if_current(c, lease, now);
    update_state(c, now);
    return accepted;
}

/*
 * Called when the Lease was deleted or rolled back. Its holder might be unaware of that and still lead. This
 * pod therefore must not acquire a new Lease until the old Lease would have expired.
 */
static void delay_until_holder_expires(struct lease_election *c)
{
    if (lease_exists(c) && !lease_is_ours(c) && c->lease.holder[0] != '\0') {
        c->free_at = mono_max(c->free_at, mono_add_us(c->observed, c->lease.duration_us));
    }
}

/*
 * Records the Lease that a read returned. Returns false if the result is stale and was ignored.
 *
 * An older version than the known one is stale if the read was sent before c->confirmed_at. If the read was
 * sent later, etcd must have been restored from a backup, and the older version is accepted.
 */
static bool accept_read(struct lease_election *c, const struct lease_snapshot *lease, struct mono sent,
                        struct mono now)
{
    if (accept_if_current(c, lease, now)) {
        return true;
    }
    if (mono_before(sent, c->confirmed_at)) {
        return false;
    }
    delay_until_holder_expires(c);
    c->rollbacks++;
    c->deleted_uid[0] = '\0';
    c->lease.version[0] = '\0'; /* Makes accept_if_current() accept any version. */
    return accept_if_current(c, lease, now);
}

static void forget_lease(struct lease_election *c, struct mono now)
{
    delay_until_holder_expires(c);
    COPY(c->deleted_uid, c->lease.uid);
    c->lease = (struct lease_snapshot){.uid = ""};
    c->confirmed_at = now;
    c->has_acquired = false;
}

void lease_election_observe_deleted(struct lease_election *c, const char *uid, struct mono now)
{
    if (lease_exists(c) && strcmp(uid, c->lease.uid) == 0) {
        forget_lease(c, now);
    }
    COPY(c->deleted_uid, uid);
    c->confirmed_at = now;
    update_state(c, now);
}

void lease_election_request_read(struct lease_election *c, struct mono now)
{
    c->read_needed = true;
    update_state(c, now);
}

void lease_election_set_health(struct lease_election *c, bool healthy, struct mono now)
{
    c->unhealthy = !healthy;
    if (c->unhealthy) {
        /*
         * Invalidate the lease deadline. Even if the application recovers quickly, the pod must acquire the
         * Lease again before it leads.
         */
        c->valid_until = (struct mono){INT64_MIN};
    }
    update_state(c, now);
}

void lease_election_stop(struct lease_election *c, struct mono now)
{
    if (sm_now(&c->state) != LEASE_ELECTION_STOPPED) {
        c->lost += sm_now(&c->state) == LEASE_ELECTION_LEADING;
        sm_move(&c->state, LEASE_ELECTION_STOPPED);
        c->failures = 0;
        c->retry_at = (struct mono){INT64_MIN};
        update_state(c, now);
    }
}

/* --- requests --- */

static struct lease_write make_write(const struct lease_election *c, const char *holder, bool is_acquisition,
                                     struct wall wall)
{
    /*
     * Give each write a unique renewTime. If the response is lost, a later read can then tell whether the
     * write was applied.
     */
    struct wall timestamp = wall.us > c->last_written.us ? wall : (struct wall){c->last_written.us + 1};
    struct lease_write write = {.renewed = timestamp};
    COPY(write.holder, holder);
    write.transitions = is_acquisition ? c->transitions_max + 1 : c->lease.transitions;
    write.acquired = is_acquisition ? timestamp : c->lease.acquired;
    return write;
}

/*
 * Returns true if this pod must release the Lease now.
 *
 * With --strategy=renew, the pod releases the Lease when it is unhealthy or stopping. It gives up after
 * RELEASE_TRIES failures, because the Lease expires anyway.
 *
 * With --strategy=owner, the pod releases the Lease only when it is unhealthy. It retries until the release
 * succeeds.
 */
static bool release_is_due(const struct lease_election *c)
{
    bool stopped = sm_now(&c->state) == LEASE_ELECTION_STOPPED;
    bool due = is_renew(c) ? (c->unhealthy || stopped) && !c->released : c->unhealthy && !stopped;
    return due && lease_is_ours(c);
}

static enum lease_election_action owner_action(struct lease_election *c, struct lease_write *write,
                                               struct mono now, struct wall wall)
{
    bool exists = sm_now(&c->state) == LEASE_ELECTION_HELD;
    if (c->pod[0] == '\0') {
        /* The pod's UID is needed to own a Lease, and to recognize one that this pod already owns. */
        return LEASE_ELECTION_GET_POD;
    }
    /*
     * This pod can own the Lease without leading, for example after it sent a release and got no response. It
     * then acquires the Lease again. That write changes the resourceVersion, so the API server rejects the
     * release if it arrives late.
     */
    bool available =
        exists ? lease_is_free(c, now) || lease_is_ours(c) : sm_now(&c->state) == LEASE_ELECTION_FREE;
    if (c->unhealthy || !available || mono_before(now, c->free_at)) {
        return LEASE_ELECTION_NOTHING;
    }
    if (!c->pod_checked) {
        return LEASE_ELECTION_GET_POD;
    }
    *write = make_write(c, c->settings.candidate, true, wall);
    if (!exists) {
        write->transitions = 0; /* A new Lease has had no transitions. */
    }
    write->renewed = (struct wall){0}; /* --strategy=owner never renews. */
    return exists ? LEASE_ELECTION_UPDATE : LEASE_ELECTION_CREATE;
}

static enum lease_election_action renew_action(struct lease_election *c, struct lease_write *write,
                                               struct mono now, struct wall wall)
{
    if (c->unhealthy) {
        return LEASE_ELECTION_NOTHING;
    }
    bool may_acquire = !mono_before(now, c->free_at);
    switch ((enum lease_election_state)sm_now(&c->state)) {
    case LEASE_ELECTION_FREE:
        *write = make_write(c, c->settings.candidate, true, wall);
        return !may_acquire     ? LEASE_ELECTION_NOTHING
               : c->pod_checked ? LEASE_ELECTION_CREATE
                                : LEASE_ELECTION_GET_POD;
    case LEASE_ELECTION_LEADING:
        *write = make_write(c, c->settings.candidate, false, wall);
        return mono_before(now, c->renew_at) ? LEASE_ELECTION_NOTHING : LEASE_ELECTION_UPDATE;
    case LEASE_ELECTION_HELD:
        *write = make_write(c, c->settings.candidate, true, wall);
        /*
         * This pod can reacquire its own expired Lease immediately. The update is conditional on the
         * resourceVersion, so it fails if another candidate has acquired the Lease meanwhile.
         */
        if (lease_is_ours(c)) {
            return LEASE_ELECTION_UPDATE;
        }
        may_acquire = may_acquire && lease_is_free(c, now);
        return !may_acquire     ? LEASE_ELECTION_NOTHING
               : c->pod_checked ? LEASE_ELECTION_UPDATE
                                : LEASE_ELECTION_GET_POD;
    case LEASE_ELECTION_STARTING:
    case LEASE_ELECTION_STOPPED:
    case LEASE_ELECTION_STATES:
        break;
    }
    return LEASE_ELECTION_NOTHING;
}

static bool needs_holder_poll(const struct lease_election *c)
{
    return sm_now(&c->state) == LEASE_ELECTION_HELD && c->lease.holder[0] != '\0' &&
           c->lease.duration_us == 0 && !lease_is_ours(c);
}

static bool holder_poll_is_due(const struct lease_election *c, struct mono now)
{
    return needs_holder_poll(c) && !mono_before(now, c->holder.poll_at);
}

static enum lease_election_action choose_action(struct lease_election *c, struct lease_write *write,
                                                struct mono now, struct wall wall)
{
    if (mono_before(now, c->retry_at)) {
        return LEASE_ELECTION_NOTHING;
    }
    bool stopped = sm_now(&c->state) == LEASE_ELECTION_STOPPED;
    if (c->read_needed && (!stopped || (c->write_unconfirmed && is_renew(c)))) {
        return LEASE_ELECTION_READ;
    }
    if (release_is_due(c)) {
        *write = make_write(c, "", false, wall);
        if (!is_renew(c)) {
            write->renewed = (struct wall){0};
        }
        return LEASE_ELECTION_UPDATE;
    }
    if (stopped) {
        return LEASE_ELECTION_NOTHING;
    }
    enum lease_election_action action =
        is_renew(c) ? renew_action(c, write, now, wall) : owner_action(c, write, now, wall);
    return action == LEASE_ELECTION_NOTHING && holder_poll_is_due(c, now) ? LEASE_ELECTION_GET_HOLDER
                                                                          : action;
}

enum lease_election_action lease_election_next_action(struct lease_election *c, struct lease_write *write,
                                                      struct mono now, struct wall wall)
{
    if (c->pending != LEASE_ELECTION_NOTHING) {
        return LEASE_ELECTION_NOTHING;
    }
    update_state(c, now);
    *write = (struct lease_write){.holder = ""};
    enum lease_election_action action = choose_action(c, write, now, wall);
    if (!mono_before(now, c->retry_at)) {
        /*
         * A check of this pod is valid for only one campaign, because the application can fail at any time.
         * The next campaign must read the pod again.
         */
        c->pod_checked = false;
    }
    if (action != LEASE_ELECTION_NOTHING) {
        c->pending = action;
        c->sent = now;
    }
    if (action == LEASE_ELECTION_GET_HOLDER) {
        COPY(c->polled_holder, c->lease.holder);
    }
    if (action == LEASE_ELECTION_CREATE || action == LEASE_ELECTION_UPDATE) {
        c->write = *write;
        if (write->renewed.us > 0) {
            c->last_written = write->renewed;
        }
        if (write->holder[0] == '\0') {
            /*
             * This write releases the Lease. Stop leading now, because the API server may apply the write
             * even if no response arrives.
             */
            c->valid_until = (struct mono){INT64_MIN};
        }
    }
    return action;
}

static void schedule_retry(struct lease_election *c, struct mono now)
{
    int64_t max_us =
        is_renew(c) && c->settings.interval_us < RETRY_MAX_US ? c->settings.interval_us : RETRY_MAX_US;
    unsigned conflicts = c->conflicts > IMMEDIATE_RETRIES ? c->conflicts - IMMEDIATE_RETRIES : 0;
    unsigned doublings = c->failures > conflicts ? c->failures : conflicts;
    c->failures++;
    c->retry_at = mono_add_us(now, rng_backoff(&c->rng, RETRY_FIRST_US, max_us, doublings));
}

/*
 * Records that c->write, which was sent at `sent`, has been applied. The write is a release, an acquisition
 * or a renewal.
 */
static void confirm_write(struct lease_election *c, struct mono sent)
{
    c->write_unconfirmed = false;
    if (c->write.holder[0] == '\0') {
        c->has_acquired = false;
        c->released = true;
        return;
    }
    c->has_acquired = true;
    c->released = false;
    COPY(c->acquired_uid, c->lease.uid);
    c->acquired_transitions = c->write.transitions;
    c->acquire_time = c->write.acquired;
    /* Subtract 1% plus 2 ms to allow for clock drift. */
    int64_t duration = c->settings.duration_us;
    c->valid_until = mono_add_us(sent, duration - duration / 100 - 2000);
    c->renew_at = mono_add_us(sent, c->settings.interval_us);
}

/*
 * Returns true if the Lease contains exactly what the last write sent. No other pod writes this pod's name as
 * the holder, so that write must have been applied.
 */
static bool lease_matches_last_write(const struct lease_election *c)
{
    return strcmp(c->lease.holder, c->write.holder) == 0 && c->lease.transitions == c->write.transitions &&
           c->lease.acquired.us == c->write.acquired.us && c->lease.renewed.us == c->write.renewed.us;
}

static void complete_write(struct lease_election *c, enum lease_election_outcome outcome,
                           const struct lease_snapshot *lease, struct mono sent, struct mono now)
{
    switch (outcome) {
    case LEASE_ELECTION_DONE:
        c->failures = c->conflicts = 0;
        c->write_unconfirmed = false;
        if (accept_if_current(c, lease, now)) {
            confirm_write(c, sent);
        }
        break;
    case LEASE_ELECTION_CONFLICT:
        c->read_needed = true;
        if (++c->conflicts > IMMEDIATE_RETRIES) {
            schedule_retry(c, now);
        }
        break;
    case LEASE_ELECTION_MISSING:
        c->read_needed = true;
        break;
    case LEASE_ELECTION_UNKNOWN:
        c->write_unconfirmed = true;
        c->unconfirmed_sent = sent;
        if (c->write.holder[0] == '\0') {
            COPY(c->releasing_version, c->lease.version);
        }
        c->read_needed = true;
        schedule_retry(c, now);
        break;
    case LEASE_ELECTION_FAILED:
        schedule_retry(c, now);
        break;
    }
}

static void complete_read(struct lease_election *c, enum lease_election_outcome outcome,
                          const struct lease_snapshot *lease, struct mono now)
{
    switch (outcome) {
    case LEASE_ELECTION_DONE:
        c->failures = 0;
        c->read_needed = false;
        if (accept_read(c, lease, c->sent, now) && c->write_unconfirmed && lease_matches_last_write(c)) {
            confirm_write(c, c->unconfirmed_sent);
        }
        c->write_unconfirmed = false;
        break;
    case LEASE_ELECTION_MISSING:
        c->failures = 0;
        c->read_needed = false;
        c->write_unconfirmed = false;
        if (lease_exists(c)) {
            forget_lease(c, now);
        }
        break;
    case LEASE_ELECTION_CONFLICT:
    case LEASE_ELECTION_FAILED:
    case LEASE_ELECTION_UNKNOWN:
        schedule_retry(c, now);
        break;
    }
}

void lease_election_complete(struct lease_election *c, enum lease_election_outcome outcome,
                             const struct lease_snapshot *lease, struct mono now)
{
    enum lease_election_action action = c->pending;
    assert(action == LEASE_ELECTION_READ || action == LEASE_ELECTION_CREATE ||
           action == LEASE_ELECTION_UPDATE);
    c->pending = LEASE_ELECTION_NOTHING;
    if (action == LEASE_ELECTION_READ) {
        complete_read(c, outcome, lease, now);
    } else {
        complete_write(c, outcome, lease, c->sent, now);
        if (c->write.holder[0] == '\0' && outcome != LEASE_ELECTION_DONE && c->failures >= RELEASE_TRIES) {
            c->released = true; /* Give up the release, and let the Lease expire. */
        }
    }
    update_state(c, now);
}

void lease_election_complete_pod(struct lease_election *c, enum lease_election_outcome outcome,
                                 const char *uid, struct mono now)
{
    assert(c->pending == LEASE_ELECTION_GET_POD);
    c->pending = LEASE_ELECTION_NOTHING;
    bool ours =
        outcome == LEASE_ELECTION_DONE && uid != NULL && (c->pod[0] == '\0' || strcmp(c->pod, uid) == 0);
    if (is_renew(c) && (outcome != LEASE_ELECTION_DONE || uid != NULL)) {
        /* With --strategy=renew, campaign even if the pod does not exist or could not be read. */
        c->pod_checked = true;
    } else if (ours) {
        c->failures = 0;
        COPY(c->pod, uid);
        c->pod_checked = true;
    } else if (outcome == LEASE_ELECTION_FAILED || outcome == LEASE_ELECTION_UNKNOWN) {
        schedule_retry(c, now);
    } else {
        /*
         * This pod is deleted, terminating or replaced by another of the same name. It can be killed at any
         * time, so it must not campaign.
         */
        c->retry_at = mono_add_us(now, POD_RETRY_US);
    }
    update_state(c, now);
}

void lease_election_complete_holder(struct lease_election *c, enum lease_election_outcome outcome,
                                    const struct holder_pod *pod, struct mono now)
{
    struct holder_pod seen = outcome == LEASE_ELECTION_DONE ? *pod : (struct holder_pod){.uid = NULL};
    assert(c->pending == LEASE_ELECTION_GET_HOLDER);
    c->pending = LEASE_ELECTION_NOTHING;
    /* Ignore the result if the Lease has changed holders since the request. */
    if (needs_holder_poll(c) && strcmp(c->polled_holder, c->lease.holder) == 0) {
        /*
         * This process does not hold the Lease. So if the holder has this pod's name, the holder is an
         * earlier pod of the same name. Treat that pod as terminated.
         */
        seen.terminated = seen.terminated || lease_has_our_name(c);
        if (outcome == LEASE_ELECTION_DONE || outcome == LEASE_ELECTION_MISSING) {
            holder_observe(&c->holder, &seen, c->lease.owner, now);
        }
        holder_schedule_poll(&c->holder, now, &c->rng);
    }
    update_state(c, now);
}

void lease_election_back_off(struct lease_election *c, int64_t us, struct mono now)
{
    if (is_renew(c) && lease_election_leads(c) && us > c->settings.interval_us) {
        us = c->settings.interval_us; /* A leader must retry in time to renew its Lease. */
    }
    c->retry_at = mono_max(c->retry_at, mono_add_us(now, us + rng_range(&c->rng, 0, us / 8)));
}

/* Lowers *wake to `at`. Does nothing if `at` has passed, because past deadlines were already handled. */
static void wake_at(struct mono *wake, struct mono at, struct mono now)
{
    if (mono_before(now, at)) {
        *wake = mono_min(*wake, at);
    }
}

struct mono lease_election_next_wakeup(const struct lease_election *c, struct mono now)
{
    struct mono wake = MONO_NEVER;
    if (c->vacant_since.us != INT64_MAX) {
        wake_at(&wake, mono_add_us(c->vacant_since, VACANCY_DELAY_US), now);
    }
    if (is_renew(c)) {
        wake_at(&wake, c->valid_until, now);
        wake_at(&wake, c->renew_at, now);
    }
    wake_at(&wake, c->free_at, now);
    if (needs_holder_poll(c)) {
        wake_at(&wake, c->holder.poll_at, now);
        wake_at(&wake, c->holder.free_from, now);
    } else if (lease_exists(c)) {
        wake_at(&wake, mono_add_us(c->observed, c->lease.duration_us), now);
    }
    wake_at(&wake, c->retry_at, now);
    return wake;
}

bool lease_election_is_finished(const struct lease_election *c)
{
    return sm_now(&c->state) == LEASE_ELECTION_STOPPED && c->pending == LEASE_ELECTION_NOTHING &&
           !release_is_due(c) && !(c->write_unconfirmed && is_renew(c) && c->failures < RELEASE_TRIES);
}
