/*
 * The state machine for an election on one Kubernetes Lease. It tracks the Lease and the leader, and chooses
 * the next request to the API server. At most one request is pending. Pure logic: backend_kubernetes.c owns
 * the struct, performs the I/O and calls it on the loop's thread.
 *
 * With --strategy=owner, the pod that owns the Lease leads. It leads until Kubernetes deletes the Lease
 * together with the pod, the pod terminates (holder.h), or the application becomes unhealthy. There are no
 * renewals, so neither clocks nor API server outages matter.
 *
 * With --strategy=renew, the Lease expires one duration after its last renewal. The holder counts from when
 * it sent the write, minus a margin for clock drift. Other candidates count from when they saw the write, so
 * the holder always stops first. Every write is conditional on the resourceVersion. leaseTransitions
 * increases with each acquisition and is the fencing token.
 *
 * Both strategies acquire a Lease that has no holder, has expired, or has no duration and a terminated
 * holder.
 *
 * A Lease with this pod's name can come from an earlier pod of that name or, with renew, from before a
 * restart. Such a Lease grants no leadership, and no leader is reported.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/sm.h"
#include "elector/holder.h"

#define LEASE_ELECTION_NAME_BYTES 254
#define LEASE_ELECTION_UID_BYTES  64

enum lease_election_strategy { LEASE_ELECTION_OWNER, LEASE_ELECTION_RENEW };

/* The fields of a Lease that the election uses. */
struct lease_snapshot {
    char uid[LEASE_ELECTION_UID_BYTES];
    /* The resourceVersion. Older and newer can be told apart only if both versions are numeric. */
    char version[LEASE_ELECTION_UID_BYTES];
    char holder[LEASE_ELECTION_NAME_BYTES]; /* Empty if the Lease has no holder. */
    char owner[LEASE_ELECTION_UID_BYTES];   /* The UID of the pod that owns the Lease, or empty. */
    int64_t duration_us;                    /* 0 means that the Lease does not expire. */
    int64_t transitions;
    /* These timestamps only identify a write. They are compared for equality, never with a clock. */
    struct wall acquired;
    struct wall renewed;
};

/*
 * The states:
 *
 *   STARTING  The Lease has not been read yet.
 *   FREE      The Lease does not exist.
 *   HELD      The Lease exists, but does not make this pod the leader.
 *   LEADING   The Lease is this pod's and is valid.
 *   STOPPED   The sidecar is shutting down. This can follow any state.
 */
enum lease_election_state {
    LEASE_ELECTION_STARTING,
    LEASE_ELECTION_FREE,
    LEASE_ELECTION_HELD,
    LEASE_ELECTION_LEADING,
    LEASE_ELECTION_STOPPED,
    LEASE_ELECTION_STATES
};

extern const struct sm_state lease_election_states[LEASE_ELECTION_STATES];

struct lease_election_settings {
    enum lease_election_strategy strategy;
    const char *candidate; /* The pod's name. Must outlive the election. */
    int64_t duration_us;   /* For --strategy=renew: the Lease's duration, a whole number of seconds. */
    int64_t interval_us;   /* For --strategy=renew: the time between renewals. */
    uint64_t seed;         /* Seeds the jitter of retries and polls. */
};

enum lease_election_action {
    LEASE_ELECTION_NOTHING,
    LEASE_ELECTION_GET_POD,    /* Read this sidecar's own pod. Precedes every campaign. */
    LEASE_ELECTION_GET_HOLDER, /* Read the pod of the Lease's holder. */
    LEASE_ELECTION_READ,
    LEASE_ELECTION_CREATE, /* Create the Lease from `write`. */
    LEASE_ELECTION_UPDATE  /* Apply `write` to the newest known version of the Lease. */
};

struct lease_write {
    char holder[LEASE_ELECTION_NAME_BYTES]; /* Empty to release the Lease. */
    int64_t transitions;
    struct wall acquired;
    struct wall renewed; /* Unique for each write, so that the write can be recognized later. */
};

enum lease_election_outcome {
    LEASE_ELECTION_DONE,
    LEASE_ELECTION_CONFLICT, /* The write was rejected because the Lease already exists or has changed. */
    LEASE_ELECTION_MISSING,  /* The object does not exist. */
    LEASE_ELECTION_FAILED,   /* The request was not applied. */
    LEASE_ELECTION_UNKNOWN   /* The write may have been applied. */
};

struct lease_election {
    struct lease_election_settings settings;
    struct sm state;
    struct rng rng;

    /* The newest known version of the Lease. Its uid is empty if there is no Lease. */
    struct lease_snapshot lease;
    /*
     * When this process saw the Lease's last renewal or change of holder. The Lease's duration counts from
     * this time.
     */
    struct mono observed;
    struct mono confirmed_at; /* When a read or the watch last confirmed `lease`. */
    struct holder holder;     /* The state of the holder's pod, for a Lease without a duration. */
    uint64_t rollbacks;       /* How often a read returned an older version, as after an etcd restore. */
    /* The UID of the last deleted Lease. Late events for it are ignored. */
    char deleted_uid[LEASE_ELECTION_UID_BYTES];
    int64_t transitions_max; /* The highest leaseTransitions seen. A new Lease counts on from there. */
    /*
     * The earliest time to acquire a Lease after one was deleted, because the deleted Lease's holder may lead
     * until then.
     */
    struct mono free_at;

    /* For --strategy=owner: the UID of this pod. Empty until the pod has been read. */
    char pod[LEASE_ELECTION_UID_BYTES];

    /*
     * The Lease's UID, leaseTransitions and acquireTime when this process last acquired it. If they are
     * unchanged, no other process has acquired the Lease since.
     */
    char acquired_uid[LEASE_ELECTION_UID_BYTES];
    int64_t acquired_transitions;
    struct wall acquire_time;
    struct mono valid_until; /* For --strategy=renew: the lease deadline. */
    struct mono renew_at;
    /*
     * For --strategy=owner: the resourceVersion in a request to release the Lease, if that request's outcome
     * is unknown. It may still be applied, so this pod must not lead while the Lease has this version.
     */
    char releasing_version[LEASE_ELECTION_UID_BYTES];

    char polled_holder[LEASE_ELECTION_NAME_BYTES]; /* The holder whose pod is being read. */
    struct mono sent;                              /* When the pending request was sent. */
    struct lease_write write;
    struct wall last_written;
    struct mono unconfirmed_sent;
    struct mono retry_at;
    unsigned failures;  /* Consecutive failures, for the backoff. */
    unsigned conflicts; /* Consecutive write conflicts, for the backoff. */
    enum lease_election_action pending;
    bool pod_checked;       /* True if this pod has just been read and may campaign. */
    bool has_acquired;      /* True if acquired_uid, acquired_transitions and acquire_time are valid. */
    bool write_unconfirmed; /* True if the outcome of `write`, sent at unconfirmed_sent, is unknown. */
    bool read_needed;
    /* True if the application is unhealthy. The pod then releases the Lease and does not campaign. */
    bool unhealthy;
    bool released;

    /* --- the state reported to the application --- */
    char leader[LEASE_ELECTION_NAME_BYTES]; /* Empty if no leader is known. */
    bool known;                             /* True once `leader` has been nonempty. */
    uint64_t changes;                       /* How often `leader` has changed. */
    struct mono vacant_since; /* The start of a vacancy that is not reported yet, or MONO_NEVER. */
    uint64_t won;             /* How often this pod has become the leader. */
    uint64_t lost;            /* How often this pod has stopped leading. */
};

/* Copies `settings`. The first action is a read of the Lease. Nothing needs to be freed. */
void lease_election_init(struct lease_election *election, const struct lease_election_settings *settings);

/* --- events --- */

/*
 * Records a Lease from the watch. Returns false, and ignores the Lease, if it is older than the known one or
 * was deleted.
 */
bool lease_election_observe(struct lease_election *election, const struct lease_snapshot *lease,
                            struct mono now);
/* Records that the Lease with this UID was deleted. */
void lease_election_observe_deleted(struct lease_election *election, const char *uid, struct mono now);
/*
 * Schedules a read of the Lease. Call it when the watch's list contradicts the known Lease. The list may be
 * stale, whereas a read is authoritative.
 */
void lease_election_request_read(struct lease_election *election, struct mono now);
/*
 * Records the application's health. An unhealthy candidate stops leading immediately, then releases the
 * Lease.
 */
void lease_election_set_health(struct lease_election *election, bool healthy, struct mono now);
/* Stops campaigning. With --strategy=renew, a Lease that this pod holds is then released. */
void lease_election_stop(struct lease_election *election, struct mono now);
/* Updates the reported state for the current time. Call it before reading that state. */
void lease_election_tick(struct lease_election *election, struct mono now);

/* --- requests --- */

/*
 * Returns the request to send now, if any, and fills *write for a create or update. No further request is
 * returned until the matching completion function below is called.
 */
enum lease_election_action lease_election_next_action(struct lease_election *election,
                                                      struct lease_write *write, struct mono now,
                                                      struct wall wall);
void lease_election_complete(struct lease_election *election, enum lease_election_outcome outcome,
                             const struct lease_snapshot *lease, struct mono now);
/*
 * Completes LEASE_ELECTION_GET_POD. On success, `uid` is the pod's UID, or NULL if the pod is terminating.
 * With --strategy=renew, a pod that cannot be read still campaigns.
 */
void lease_election_complete_pod(struct lease_election *election, enum lease_election_outcome outcome,
                                 const char *uid, struct mono now);

/* Completes LEASE_ELECTION_GET_HOLDER. `pod` is used only on success. */
void lease_election_complete_holder(struct lease_election *election, enum lease_election_outcome outcome,
                                    const struct holder_pod *pod, struct mono now);
/*
 * Delays the next request by `us` plus jitter, for example after a Retry-After header. For a leader with
 * --strategy=renew, `us` is limited to one renewal interval.
 */
void lease_election_back_off(struct lease_election *election, int64_t us, struct mono now);

/*
 * Returns when to call lease_election_next_action() again if no event occurs first. The result is after
 * `now`.
 */
struct mono lease_election_next_wakeup(const struct lease_election *election, struct mono now);

static inline bool lease_election_leads(const struct lease_election *election)
{
    return sm_now(&election->state) == LEASE_ELECTION_LEADING;
}

/* Returns true if this candidate holds the Lease, even if it does not lead at the moment. */
bool lease_election_holds(const struct lease_election *election);

/* Returns true if the election has stopped and has nothing left to release or wait for. */
bool lease_election_is_finished(const struct lease_election *election);

/* Returns true if this pod's UID is known. Always true for --strategy=renew, which does not need it. */
static inline bool lease_election_knows_pod(const struct lease_election *election)
{
    return election->settings.strategy == LEASE_ELECTION_RENEW || election->pod[0] != '\0';
}
