/*
 * Decides when a pod whose application has not started leaves a vacant Lease to other pods. The wait is
 * limited, because there may be no other pod, and an init container may itself be waiting for a leader.
 *
 * This module performs no I/O other than logging. The caller owns the struct, and uses it on the loop's thread.
 */
#pragma once

#include "elector/lease_election.h"
#include "kube/pod.h"

/* A zeroed struct has no wait in progress. */
struct deferral {
    bool has_begun;
    bool has_expired;
    struct mono until;
};

/* Returns true if this pod must not campaign yet. `call` is the read of the pod that precedes a campaign. */
bool deferral_delays_campaign(struct deferral *deferral, const struct lease_election *election,
                              const struct kube_pod_call *call, struct mono now);

/* Call this after every input to `election`. Each vacancy has its own wait. */
void deferral_follow(struct deferral *deferral, const struct lease_election *election);

/* Call this after a failed write. The other pods' writes may fail too, so the next campaign waits again. */
void deferral_reset(struct deferral *deferral);
