/* Private to lease_election.c and lease_requests.c. See lease_election.h for ownership and threading. */
#pragma once

#include <assert.h>
#include <string.h>

#include "elector/lease_election.h"

/*
 * How long a follower waits before it reports that there is no leader, so that a quick failover appears as
 * one change instead of two.
 */
#define VACANCY_DELAY_US INT64_C(1000000)

static inline void copy_text(char *to, size_t cap, const char *from)
{
    size_t n = strlen(from);
    assert(n < cap);
    memcpy(to, from, n + 1);
}

#define COPY(to, from) copy_text((to), sizeof(to), (from))

static inline bool is_renew(const struct lease_election *election)
{
    return election->settings.strategy == LEASE_ELECTION_RENEW;
}

static inline bool lease_exists(const struct lease_election *election)
{
    return election->lease.uid[0] != '\0';
}

static inline bool lease_has_our_name(const struct lease_election *election)
{
    return lease_exists(election) && strcmp(election->lease.holder, election->settings.candidate) == 0;
}

/*
 * Returns true if this pod holds the Lease. With --strategy=owner, the Lease's owner must be this pod's UID.
 * With --strategy=renew, the current process must have acquired the Lease.
 */
static inline bool lease_is_ours(const struct lease_election *election)
{
    if (!lease_has_our_name(election)) {
        return false;
    }
    if (!is_renew(election)) {
        return election->pod[0] != '\0' && strcmp(election->lease.owner, election->pod) == 0;
    }
    return election->has_acquired && strcmp(election->lease.uid, election->acquired_uid) == 0 &&
           election->lease.transitions == election->acquired_transitions &&
           election->lease.acquired.us == election->acquire_time.us;
}

static inline bool release_may_be_applied(const struct lease_election *election)
{
    return (election->pending == LEASE_ELECTION_UPDATE && election->write.holder[0] == '\0') ||
           strcmp(election->releasing_version, election->lease.version) == 0;
}

static inline bool was_verified_within(const struct lease_election *election, int64_t us, struct mono now)
{
    return mono_before(now, mono_add_us(election->verified_at, us));
}

/* Returns true if this pod holds the Lease, and need not acquire it again before it leads. */
static inline bool holds_securely(const struct lease_election *election)
{
    return lease_is_ours(election) && !election->inherited &&
           (is_renew(election) || !release_may_be_applied(election));
}

/*
 * Returns true if the Lease can be acquired: it has no holder, it has expired, or its holder's pod is gone.
 */
static inline bool lease_is_free(const struct lease_election *election, struct mono now)
{
    if (election->lease.holder[0] == '\0') {
        return true;
    }
    return election->lease.duration_us == 0
               ? holder_is_gone(&election->holder, now)
               : !mono_before(now, mono_add_us(election->observed, election->lease.duration_us));
}

/* Records `lease` and returns true, unless it is older than the known version or is known to be deleted. */
bool lease_election_accept_if_current(struct lease_election *election, const struct lease_snapshot *lease,
                                      struct mono now);

/*
 * Records the Lease that a read returned. Returns false if the result is stale and was ignored.
 *
 * An older version than the known one is stale if the read was sent before confirmed_at. If the read was
 * sent later, etcd must have been restored from a backup, and the older version is accepted.
 */
bool lease_election_accept_read(struct lease_election *election, const struct lease_snapshot *lease,
                                struct mono sent, struct mono now);

/* Records that the known Lease no longer exists. */
void lease_election_forget_lease(struct lease_election *election, struct mono now);
