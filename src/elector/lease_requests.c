/* Chooses the next request of a struct lease_election, and records its outcome. */
#include <assert.h>
#include <string.h>

#include "elector/lease_election_internal.h"

#define RETRY_FIRST_US    INT64_C(100000)
#define RETRY_MAX_US      INT64_C(2000000)
#define POD_RETRY_US      INT64_C(2000000)
#define VERIFY_US         INT64_C(5000000) /* How often an owner reads its Lease. */
#define IMMEDIATE_RETRIES 3 /* After this many consecutive unsuccessful writes, retries use backoff. */
#define RELEASE_TRIES     3

static struct lease_write make_write(const struct lease_election *election, const char *holder,
                                     bool is_acquisition, struct wall wall)
{
    /*
     * Give each write a unique renewTime. If the response is lost, a later read can then tell whether the
     * write was applied.
     */
    struct wall timestamp =
        wall.us > election->last_written.us ? wall : (struct wall){election->last_written.us + 1};
    struct lease_write write = {.renewed = timestamp};
    COPY(write.holder, holder);
    write.transitions = is_acquisition ? election->transitions_max + 1 : election->lease.transitions;
    write.acquired = is_acquisition ? timestamp : election->lease.acquired;
    return write;
}

/*
 * Returns true if this pod must release the Lease.
 *
 * With --strategy=renew, the pod releases the Lease when it is unhealthy or stopping. It gives up after
 * RELEASE_TRIES failures, because the Lease expires anyway.
 *
 * With --strategy=owner, the pod releases the Lease only when it is unhealthy. It retries until the release
 * succeeds.
 */
static bool release_is_due(const struct lease_election *election)
{
    bool stopped = sm_now(&election->state) == LEASE_ELECTION_STOPPED;
    bool due = is_renew(election) ? (election->unhealthy || stopped) && !election->released
                                  : election->unhealthy && !stopped;
    return due && lease_is_ours(election);
}

/* Returns true while the owner of the deleted Lease may be terminating, and its application still working. */
static bool awaits_deleted_holder(const struct lease_election *election, struct mono now)
{
    return election->deleted.holder[0] != '\0' && !holder_is_gone(&election->holder, now);
}

static bool must_wait_to_acquire(const struct lease_election *election, struct mono now)
{
    return mono_before(now, election->free_at) || awaits_deleted_holder(election, now);
}

/* A stopped sidecar gives up after RELEASE_TRIES failures, so that it does not delay the end of its pod. */
static bool restore_is_due(const struct lease_election *election)
{
    bool has_given_up = sm_now(&election->state) == LEASE_ELECTION_STOPPED &&
                        (election->failures >= RELEASE_TRIES || election->failed_writes >= RELEASE_TRIES);
    return election->is_restoring && !has_given_up;
}

static enum lease_election_action acquire_as_owner(const struct lease_election *election,
                                                   struct lease_write *write, struct wall wall)
{
    if (!election->pod_checked) {
        return LEASE_ELECTION_GET_POD;
    }
    *write = make_write(election, election->settings.candidate, true, wall);
    if (!lease_exists(election)) {
        write->transitions = 0; /* A new Lease has had no transitions. */
    }
    write->renewed = (struct wall){0}; /* --strategy=owner never renews. */
    return lease_exists(election) ? LEASE_ELECTION_UPDATE : LEASE_ELECTION_CREATE;
}

static enum lease_election_action owner_action(struct lease_election *election, struct lease_write *write,
                                               struct mono now, struct wall wall)
{
    bool exists = sm_now(&election->state) == LEASE_ELECTION_HELD;
    if (election->pod[0] == '\0') {
        /* The pod's UID is needed to own a Lease, and to recognize one that this pod already owns. */
        return LEASE_ELECTION_GET_POD;
    }
    if (holds_securely(election) && !was_verified_within(election, VERIFY_US, now)) {
        return LEASE_ELECTION_READ;
    }
    /*
     * This pod can own the Lease without leading, for example after it sent a release and got no response. It
     * then acquires the Lease again. That write changes the resourceVersion, so the API server rejects the
     * release if it arrives late.
     */
    bool available = exists ? lease_is_free(election, now) || lease_is_ours(election)
                            : sm_now(&election->state) == LEASE_ELECTION_FREE;
    if (election->unhealthy || election->is_leaving || !available || must_wait_to_acquire(election, now)) {
        return LEASE_ELECTION_NOTHING;
    }
    return acquire_as_owner(election, write, wall);
}

static enum lease_election_action renew_action(struct lease_election *election, struct lease_write *write,
                                               struct mono now, struct wall wall)
{
    if (election->unhealthy) {
        return LEASE_ELECTION_NOTHING;
    }
    bool may_acquire = !must_wait_to_acquire(election, now);
    switch ((enum lease_election_state)sm_now(&election->state)) {
    case LEASE_ELECTION_FREE:
        *write = make_write(election, election->settings.candidate, true, wall);
        return !may_acquire            ? LEASE_ELECTION_NOTHING
               : election->pod_checked ? LEASE_ELECTION_CREATE
                                       : LEASE_ELECTION_GET_POD;
    case LEASE_ELECTION_LEADING:
        *write = make_write(election, election->settings.candidate, false, wall);
        return mono_before(now, election->renew_at) ? LEASE_ELECTION_NOTHING : LEASE_ELECTION_UPDATE;
    case LEASE_ELECTION_HELD:
        *write = make_write(election, election->settings.candidate, true, wall);
        /*
         * This pod can reacquire its own expired Lease immediately. The update is conditional on the
         * resourceVersion, so it fails if another candidate has acquired the Lease meanwhile.
         */
        if (lease_is_ours(election)) {
            return LEASE_ELECTION_UPDATE;
        }
        may_acquire = may_acquire && lease_is_free(election, now);
        return !may_acquire            ? LEASE_ELECTION_NOTHING
               : election->pod_checked ? LEASE_ELECTION_UPDATE
                                       : LEASE_ELECTION_GET_POD;
    case LEASE_ELECTION_STARTING:
    case LEASE_ELECTION_STOPPED:
    case LEASE_ELECTION_STATES:
        break;
    }
    return LEASE_ELECTION_NOTHING;
}

/* Returns the Lease whose holder's pod is polled. */
static const struct lease_snapshot *polled_lease(const struct lease_election *election)
{
    return lease_exists(election) ? &election->lease : &election->deleted;
}

static bool needs_holder_poll(const struct lease_election *election, struct mono now)
{
    if (sm_now(&election->state) == LEASE_ELECTION_FREE) {
        return awaits_deleted_holder(election, now);
    }
    return sm_now(&election->state) == LEASE_ELECTION_HELD && election->lease.holder[0] != '\0' &&
           election->lease.duration_us == 0 && !lease_is_ours(election);
}

static bool holder_poll_is_due(const struct lease_election *election, struct mono now)
{
    return needs_holder_poll(election, now) && !mono_before(now, election->holder.poll_at);
}

static enum lease_election_action choose_action(struct lease_election *election, struct lease_write *write,
                                                struct mono now, struct wall wall)
{
    if (mono_before(now, election->retry_at)) {
        return LEASE_ELECTION_NOTHING;
    }
    bool stopped = sm_now(&election->state) == LEASE_ELECTION_STOPPED;
    if (election->read_needed && (!stopped || (election->write_unconfirmed && is_renew(election)))) {
        return LEASE_ELECTION_READ;
    }
    if (release_is_due(election) && (stopped || !mono_before(now, election->release_at))) {
        *write = make_write(election, "", false, wall);
        if (!is_renew(election)) {
            write->renewed = (struct wall){0};
        }
        return LEASE_ELECTION_UPDATE;
    }
    if (restore_is_due(election)) {
        /* Health does not matter, because an unhealthy application may be finishing a unit of work. */
        return acquire_as_owner(election, write, wall);
    }
    if (stopped) {
        return LEASE_ELECTION_NOTHING;
    }
    enum lease_election_action action = is_renew(election) ? renew_action(election, write, now, wall)
                                                           : owner_action(election, write, now, wall);
    /* A stalled pod may start while the takeover is being retried. */
    bool may_poll = action == LEASE_ELECTION_NOTHING || holder_is_stalled(&election->holder);
    return may_poll && holder_poll_is_due(election, now) ? LEASE_ELECTION_GET_HOLDER : action;
}

enum lease_election_action lease_election_next_action(struct lease_election *election,
                                                      struct lease_write *write, struct mono now,
                                                      struct wall wall)
{
    if (election->pending != LEASE_ELECTION_NOTHING) {
        return LEASE_ELECTION_NOTHING;
    }
    lease_election_tick(election, now);
    *write = (struct lease_write){.holder = ""};
    enum lease_election_action action = choose_action(election, write, now, wall);
    if (!mono_before(now, election->retry_at)) {
        /*
         * A check of this pod is valid for only one campaign, because the application can fail at any time.
         * The next campaign must read the pod again.
         */
        election->pod_checked = false;
    }
    if (action != LEASE_ELECTION_NOTHING) {
        election->pending = action;
        election->sent = now;
    }
    if (action == LEASE_ELECTION_GET_HOLDER) {
        COPY(election->polled_holder, polled_lease(election)->holder);
    }
    if (action == LEASE_ELECTION_CREATE || action == LEASE_ELECTION_UPDATE) {
        election->write = *write;
        if (write->renewed.us > 0) {
            election->last_written = write->renewed;
        }
        if (write->holder[0] == '\0') {
            /*
             * This write releases the Lease. Stop leading now, because the API server may apply the write
             * even if no response arrives.
             */
            election->valid_until = (struct mono){INT64_MIN};
        }
    }
    return action;
}

static void schedule_retry(struct lease_election *election, struct mono now)
{
    int64_t max_us = is_renew(election) && election->settings.interval_us < RETRY_MAX_US
                         ? election->settings.interval_us
                         : RETRY_MAX_US;
    if (is_renew(election) && lease_election_leads(election)) {
        /* The backoff must not shorten the outage that a leader survives. */
        int64_t half_left_us = mono_sub(mono_max(election->valid_until, now), now) / 2;
        max_us = half_left_us < RETRY_FIRST_US ? RETRY_FIRST_US
                 : half_left_us < max_us       ? half_left_us
                                               : max_us;
    }
    unsigned writes =
        election->failed_writes > IMMEDIATE_RETRIES ? election->failed_writes - IMMEDIATE_RETRIES : 0;
    unsigned doublings = election->failures > writes ? election->failures : writes;
    election->failures++;
    election->retry_at = mono_add_us(now, rng_backoff(&election->rng, RETRY_FIRST_US, max_us, doublings));
}

/*
 * Records that c->write, which was sent at `sent`, has been applied. The write is a release, an acquisition
 * or a renewal.
 */
static void confirm_write(struct lease_election *election, struct mono sent)
{
    election->write_unconfirmed = false;
    election->failed_writes = 0;
    if (election->write.holder[0] == '\0') {
        election->has_acquired = false;
        election->released = true;
        return;
    }
    election->has_acquired = true;
    election->verified_at = mono_max(election->verified_at, sent);
    election->released = false;
    COPY(election->acquired_uid, election->lease.uid);
    election->acquired_transitions = election->write.transitions;
    election->acquire_time = election->write.acquired;
    /* Subtract 1% plus 2 ms to allow for clock drift. */
    int64_t duration = election->settings.duration_us;
    election->valid_until = mono_add_us(sent, duration - duration / 100 - 2000);
    election->renew_at = mono_add_us(sent, election->settings.interval_us);
}

/*
 * Returns true if the Lease contains exactly what the last write sent. No other pod writes this pod's name as
 * the holder, so that write must have been applied.
 */
static bool lease_matches_last_write(const struct lease_election *election)
{
    return strcmp(election->lease.holder, election->write.holder) == 0 &&
           election->lease.transitions == election->write.transitions &&
           election->lease.acquired.us == election->write.acquired.us &&
           election->lease.renewed.us == election->write.renewed.us;
}

static void complete_write(struct lease_election *election, enum lease_election_outcome outcome,
                           const struct lease_snapshot *lease, struct mono sent, struct mono now)
{
    election->failed_writes++;
    switch (outcome) {
    case LEASE_ELECTION_DONE:
        election->failures = election->failed_writes = 0;
        election->write_unconfirmed = false;
        if (lease_election_accept_if_current(election, lease, now)) {
            confirm_write(election, sent);
        }
        break;
    case LEASE_ELECTION_CONFLICT:
    case LEASE_ELECTION_MISSING:
        election->read_needed = true;
        if (election->failed_writes > IMMEDIATE_RETRIES) {
            schedule_retry(election, now);
        }
        break;
    case LEASE_ELECTION_UNKNOWN:
        election->write_unconfirmed = true;
        election->unconfirmed_sent = sent;
        if (election->write.holder[0] == '\0') {
            COPY(election->releasing_version, election->lease.version);
        }
        election->read_needed = true;
        schedule_retry(election, now);
        break;
    case LEASE_ELECTION_FAILED:
        schedule_retry(election, now);
        break;
    }
}

static void complete_read(struct lease_election *election, enum lease_election_outcome outcome,
                          const struct lease_snapshot *lease, struct mono now)
{
    switch (outcome) {
    case LEASE_ELECTION_DONE:
        election->failures = 0;
        election->read_needed = false;
        if (lease_election_accept_read(election, lease, election->sent, now)) {
            election->verified_at = election->sent;
            if (election->write_unconfirmed && lease_matches_last_write(election)) {
                confirm_write(election, election->unconfirmed_sent);
            }
        }
        election->write_unconfirmed = false;
        break;
    case LEASE_ELECTION_MISSING:
        election->failures = 0;
        election->read_needed = false;
        election->write_unconfirmed = false;
        if (lease_exists(election)) {
            lease_election_forget_lease(election, now);
        }
        break;
    case LEASE_ELECTION_CONFLICT:
    case LEASE_ELECTION_FAILED:
    case LEASE_ELECTION_UNKNOWN:
        schedule_retry(election, now);
        break;
    }
}

void lease_election_complete(struct lease_election *election, enum lease_election_outcome outcome,
                             const struct lease_snapshot *lease, struct mono now)
{
    enum lease_election_action action = election->pending;
    assert(action == LEASE_ELECTION_READ || action == LEASE_ELECTION_CREATE ||
           action == LEASE_ELECTION_UPDATE);
    election->pending = LEASE_ELECTION_NOTHING;
    if (action == LEASE_ELECTION_READ) {
        complete_read(election, outcome, lease, now);
    } else {
        complete_write(election, outcome, lease, election->sent, now);
        if (election->write.holder[0] == '\0' && outcome != LEASE_ELECTION_DONE &&
            election->failures >= RELEASE_TRIES) {
            election->released = true; /* Give up the release, and let the Lease expire. */
        }
    }
    lease_election_tick(election, now);
}

void lease_election_complete_pod(struct lease_election *election, enum lease_election_outcome outcome,
                                 const char *uid, struct mono now)
{
    assert(election->pending == LEASE_ELECTION_GET_POD);
    election->pending = LEASE_ELECTION_NOTHING;
    bool ours = outcome == LEASE_ELECTION_DONE && uid != NULL &&
                (election->pod[0] == '\0' || strcmp(election->pod, uid) == 0);
    if (election->is_restoring && (outcome == LEASE_ELECTION_DONE || outcome == LEASE_ELECTION_MISSING)) {
        /* A pod that is not terminating campaigns as usual. The Lease of a pod that is gone would block others. */
        election->is_restoring = ours && mono_before(election->terminating_since, MONO_NEVER);
        election->is_leaving = election->is_leaving || election->is_restoring;
    }
    if (is_renew(election) && (outcome != LEASE_ELECTION_DONE || uid != NULL)) {
        /* With --strategy=renew, campaign even if the pod does not exist or could not be read. */
        election->pod_checked = true;
    } else if (ours) {
        election->failures = 0;
        if (election->pod[0] == '\0') {
            COPY(election->pod, uid);
            election->inherited = lease_is_ours(election);
        }
        election->pod_checked = true;
    } else if (outcome == LEASE_ELECTION_FAILED || outcome == LEASE_ELECTION_UNKNOWN) {
        schedule_retry(election, now);
    } else {
        /*
         * This pod is deferring to others (deferral.h), or can be killed at any time because it is deleted,
         * terminating or replaced by another of the same name.
         */
        election->retry_at = mono_add_us(now, POD_RETRY_US);
    }
    lease_election_tick(election, now);
}

void lease_election_complete_holder(struct lease_election *election, enum lease_election_outcome outcome,
                                    const struct holder_pod *pod, struct mono now)
{
    struct holder_pod seen = outcome == LEASE_ELECTION_DONE ? *pod : (struct holder_pod){.uid = NULL};
    assert(election->pending == LEASE_ELECTION_GET_HOLDER);
    election->pending = LEASE_ELECTION_NOTHING;
    /* Ignore the result if the Lease has changed holders since the request. */
    const struct lease_snapshot *lease = polled_lease(election);
    if (needs_holder_poll(election, now) && strcmp(election->polled_holder, lease->holder) == 0) {
        /*
         * This process does not hold the Lease. So if the holder has this pod's name, the holder is an
         * earlier pod of the same name. Treat that pod as terminated.
         */
        seen.terminated = seen.terminated || lease_has_our_name(election);
        if (outcome == LEASE_ELECTION_DONE || outcome == LEASE_ELECTION_MISSING) {
            holder_observe(&election->holder, &seen, lease->owner, now);
        } else {
            holder_note_poll_failed(&election->holder, outcome == LEASE_ELECTION_FAILED, now);
        }
        holder_schedule_poll(&election->holder, now, &election->rng);
    }
    lease_election_tick(election, now);
}

void lease_election_back_off(struct lease_election *election, int64_t us, struct mono now)
{
    int64_t interval_us = is_renew(election) ? election->settings.interval_us : VERIFY_US;
    if (lease_election_leads(election) && us > interval_us) {
        us = interval_us; /* A leader must retry before its deadline. */
    }
    election->retry_at =
        mono_max(election->retry_at, mono_add_us(now, us + rng_range(&election->rng, 0, us / 8)));
}

/* Lowers *wake to `at`. Does nothing if `at` has passed, because past deadlines were already handled. */
static void wake_at(struct mono *wake, struct mono at, struct mono now)
{
    if (mono_before(now, at)) {
        *wake = mono_min(*wake, at);
    }
}

struct mono lease_election_next_wakeup(const struct lease_election *election, struct mono now)
{
    struct mono wake = MONO_NEVER;
    if (election->vacant_since.us != INT64_MAX) {
        wake_at(&wake, mono_add_us(election->vacant_since, VACANCY_DELAY_US), now);
    }
    if (is_renew(election)) {
        wake_at(&wake, election->valid_until, now);
        wake_at(&wake, election->renew_at, now);
    } else if (lease_is_ours(election)) {
        wake_at(&wake, mono_add_us(election->verified_at, VERIFY_US), now);
        wake_at(&wake, mono_add_us(election->verified_at, HOLDER_VERIFIED_US), now);
    }
    wake_at(&wake, election->release_at, now);
    wake_at(&wake, election->lingers_until, now);
    wake_at(&wake, election->free_at, now);
    if (needs_holder_poll(election, now)) {
        wake_at(&wake, election->holder.poll_at, now);
        wake_at(&wake, election->holder.free_from, now);
    } else if (lease_exists(election)) {
        wake_at(&wake, mono_add_us(election->observed, election->lease.duration_us), now);
    }
    wake_at(&wake, election->retry_at, now);
    return wake;
}

bool lease_election_is_finished(const struct lease_election *election)
{
    return sm_now(&election->state) == LEASE_ELECTION_STOPPED &&
           election->pending == LEASE_ELECTION_NOTHING && !release_is_due(election) &&
           !restore_is_due(election) && !mono_before(election->lingers_until, MONO_NEVER) &&
           !(election->write_unconfirmed && is_renew(election) && election->failures < RELEASE_TRIES);
}
