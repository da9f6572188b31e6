#include "elector/holder.h"

#include <assert.h>
#include <string.h>

/* The interval after the Lease was deleted, when no watch event announces that the pod is gone. */
#define POLL_DELETED_US INT64_C(1000000)
/*
 * How long to wait for Kubernetes to garbage-collect the Lease of a deleted pod. Garbage collection normally
 * takes under a second.
 */
#define GONE_US INT64_C(30000000)
/* How long to wait for a pod that cannot be read after its Lease was deleted. Assumes the default grace period. */
#define UNREADABLE_US (INT64_C(30000000) + HOLDER_NODE_LOST_US)

/* A partitioned owner must stop leading before a follower takes over. */
static_assert(HOLDER_VERIFIED_US < HOLDER_NODE_LOST_US, "the owner outlasts the wait for a lost node");
static_assert(HOLDER_VERIFIED_US < GONE_US, "the owner outlasts the wait for a deleted pod");
static_assert(HOLDER_VERIFIED_US < HOLDER_STALLED_US, "the owner outlasts the wait for a stalled pod");

void holder_init(struct holder *holder)
{
    *holder = (struct holder){.stalled_since = MONO_NEVER, .poll_at = {INT64_MIN}, .free_from = MONO_NEVER};
}

/* A stalled pod can start at any time, so each poll must confirm the stall. */
static void forget_stall(struct holder *holder)
{
    if (holder_is_stalled(holder)) {
        holder->stalled_since = holder->free_from = MONO_NEVER;
    }
}

void holder_observe(struct holder *holder, const struct holder_pod *pod, const char *owner, struct mono now)
{
    bool exists = pod->uid != NULL && (owner[0] == '\0' || strcmp(pod->uid, owner) == 0);
    struct mono stalled_since = mono_min(holder->stalled_since, now);
    forget_stall(holder);
    if (holder->lease_deleted && !holder->is_terminating) {
        holder->free_from = MONO_NEVER; /* Discard the limit that a failed poll has set. */
    }
    holder->is_terminating = exists && pod->terminating && !pod->terminated;
    if (holder->lease_deleted && !holder->is_terminating) {
        holder->free_from = now;
        return;
    }
    if (exists && !pod->terminated && !pod->terminating) {
        holder->stalled_since = pod->stalled ? stalled_since : MONO_NEVER;
        holder->free_from =
            pod->stalled && mono_sub(now, stalled_since) >= HOLDER_STALLED_US ? now : MONO_NEVER;
        return;
    }
    int64_t wait_us = !exists ? GONE_US : pod->terminated ? 0 : pod->grace_us + HOLDER_NODE_LOST_US;
    holder->free_from = mono_min(holder->free_from, mono_add_us(now, wait_us));
}

void holder_note_poll_failed(struct holder *holder, bool is_denied, struct mono now)
{
    forget_stall(holder);
    /* Without a Lease, no event would end the wait. A pod that was seen terminating already has a limit. */
    if (holder->lease_deleted && !holder->is_terminating) {
        holder->free_from = mono_min(holder->free_from, mono_add_us(now, is_denied ? 0 : UNREADABLE_US));
    }
}

void holder_schedule_poll(struct holder *holder, struct mono now, struct rng *rng)
{
    int64_t us = holder->lease_deleted ? POLL_DELETED_US : HOLDER_POLL_US;
    holder->was_polled = true;
    holder->poll_at = mono_add_us(now, rng_range(rng, us * 3 / 4, us * 5 / 4));
}

void holder_note_lease_deleted(struct holder *holder)
{
    holder->lease_deleted = true;
    holder->poll_at = (struct mono){INT64_MIN};
}
