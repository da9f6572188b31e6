#include "elector/deferral.h"

#include <assert.h>
#include <string.h>

#include "base/log.h"

#define WAIT_US INT64_C(15000000)
static_assert(WAIT_US > HOLDER_POLL_US * 5 / 4, "every follower must see the vacancy before the wait ends");

static bool has_leader(const struct lease_election *election)
{
    return election->leader[0] != '\0' && election->vacant_since.us == MONO_NEVER.us;
}

/*
 * A sidecar that has never known a leader normally does not wait, because followers would already have taken
 * a released Lease. They find a terminated holder only at their next poll, so it waits in that case, with two
 * exceptions. A Job may check its leadership only once, and a startup probe on /readyz may be restarting this
 * sidecar before the wait ends.
 */
static bool may_have_followers(const struct lease_election *election,
                               const struct kube_application *application)
{
    const char *holder = election->lease.holder;
    if (application->runs_to_completion || application->restarts > 0) {
        /*
         * If the Lease was last renewed before this sidecar started, it has expired earlier for every older
         * follower. That follower would have taken it, unless writes are failing.
         */
        bool was_stale = election->lease.duration_us > 0 && !election->saw_renewal;
        return election->known && (!was_stale || election->failed_writes > 0);
    }
    return election->known || (holder[0] != '\0' && strcmp(holder, election->settings.candidate) != 0);
}

bool deferral_delays_campaign(struct deferral *deferral, const struct lease_election *election,
                              const struct kube_pod_call *call, struct mono now)
{
    const struct kube_application *application = &call->application;
    if (call->err != EA_OK) {
        /* With --strategy=renew, a failed read would otherwise end the wait. */
        return deferral->has_begun && mono_before(now, deferral->until);
    }
    if (!application->starting || call->terminating || has_leader(election) ||
        !lease_election_knows_pod(election) || lease_election_holds(election) ||
        !may_have_followers(election, application)) {
        return false;
    }
    if (!deferral->has_begun) {
        *deferral = (struct deferral){.has_begun = true, .until = mono_add_us(now, WAIT_US)};
        log_info("election", "application has not started; leaving the lease to other pods",
                 LOG_INT("wait_ms", WAIT_US / 1000));
    } else if (!deferral->has_expired && !mono_before(now, deferral->until)) {
        deferral->has_expired = true;
        log_info("election", "no other pod took the lease; campaigning before the application has started");
    }
    return !deferral->has_expired;
}

void deferral_follow(struct deferral *deferral, const struct lease_election *election)
{
    if (has_leader(election)) {
        deferral_reset(deferral);
    }
}

void deferral_reset(struct deferral *deferral)
{
    *deferral = (struct deferral){.has_begun = false};
}
