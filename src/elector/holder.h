/*
 * Decides when another pod can acquire a Lease that has no duration. The decision depends on the state of the
 * pod that holds the Lease:
 *
 *   Holder's pod         The Lease can be acquired
 *   running              Never.
 *   stalled              After polls have shown that for 30 s, and only until the next poll.
 *   failed or succeeded  Immediately. Kubernetes may keep such a pod and its Lease indefinitely.
 *   terminating          30 s after the pod's grace period. Its node is then assumed to be down.
 *   deleted              After 30 s. Kubernetes normally garbage-collects the Lease before that.
 *
 * Foreground deletion removes the Lease at the start of the pod's grace period. After a Lease is deleted, other
 * pods therefore still wait for a holder that is terminating, but not for one in any other state.
 *
 * This module performs no I/O. The struct is part of struct lease_election and is used on the loop's thread.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"

/*
 * The average interval between reads of the holder's pod. It varies by up to 25%, so that followers do not
 * all poll at once.
 */
#define HOLDER_POLL_US INT64_C(10000000)
/* How long a pod may be stalled. If its sidecar does run, it steps down within half of this time. */
#define HOLDER_STALLED_US INT64_C(30000000)
/* How long an owner leads without reaching the API server. It is less than each wait in the table. */
#define HOLDER_VERIFIED_US INT64_C(28000000)

/* If a pod is still terminating this long after its grace period ended, its node is assumed to be down. */
#define HOLDER_NODE_LOST_US INT64_C(30000000)

struct holder {
    bool was_polled; /* True once a read of the pod has completed, successfully or not. */
    bool lease_deleted;
    bool is_terminating;       /* As of the last successful poll. */
    struct mono stalled_since; /* MONO_NEVER unless the last poll showed a stalled pod. */
    struct mono poll_at;       /* When to read the pod next. */
    struct mono free_from;     /* When the Lease becomes available. MONO_NEVER while the pod seems alive. */
};

struct holder_pod {
    const char *uid; /* NULL if no pod has this name. */
    bool terminated;
    bool terminating;
    bool stalled; /* See kube_pod_is_stalled(). */
    int64_t grace_us;
};

/* Resets the state. Call it whenever the Lease has a new holder. */
void holder_init(struct holder *holder);

/* Records the result of a poll. `owner` is the UID of the pod that owns the Lease, or empty. */
void holder_observe(struct holder *holder, const struct holder_pod *pod, const char *owner, struct mono now);

/* Records a failed poll. `is_denied` means that the sidecar has no permission to read the pod. */
void holder_note_poll_failed(struct holder *holder, bool is_denied, struct mono now);

/* Schedules the next poll. Call it after each poll, including a failed one. */
void holder_schedule_poll(struct holder *holder, struct mono now, struct rng *rng);

/* Records that the Lease was deleted, and schedules an immediate poll. */
void holder_note_lease_deleted(struct holder *holder);

static inline bool holder_is_stalled(const struct holder *holder)
{
    return mono_before(holder->stalled_since, MONO_NEVER);
}

static inline bool holder_is_gone(const struct holder *holder, struct mono now)
{
    return !mono_before(now, holder->free_from);
}
