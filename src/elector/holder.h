/*
 * Whether who holds a Lease without a duration can still lead: its pod tells. Deciding code.
 *
 * The pod lives: it leads. It has failed or succeeded: it never runs again, though Kubernetes keeps it, and the Lease that
 * it owns, for as long as it likes. It terminates: its node ends it within its grace period; if it is still there long
 * after, the node is lost. It is gone: the garbage collector removes the Lease that it owned; one that stays is free.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/random.h"

struct holder {
    bool was_polled;       /* at least once, whatever came of it */
    struct mono poll_at;   /* the next time */
    struct mono free_from; /* MONO_NEVER: it lives, as far as we know */
};

struct holder_pod {
    const char *uid; /* NULL: there is no pod of that name */
    bool terminated;
    bool terminating;
    int64_t grace_us;
};

/* Somebody else holds it: nothing is known. */
void holder_init(struct holder *holder);

/* The pod was looked at. `owner` is the uid of the pod that owns the Lease, empty if none does. */
void holder_observe(struct holder *holder, const struct holder_pod *pod, const char *owner, struct mono now);

/* It was looked at, or it was tried: not again for some seconds. */
void holder_schedule_poll(struct holder *holder, struct mono now, struct rng *rng);

static inline bool holder_is_gone(const struct holder *holder, struct mono now)
{
    return !mono_before(now, holder->free_from);
}
