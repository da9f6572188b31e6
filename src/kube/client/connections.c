/*
 * Retires connections after a timeout. An API server that loses power, or hangs behind a proxy, leaves its
 * connections open. libcurl would reuse them one by one, at the cost of one timeout each, and a watch would
 * wait for events that never arrive.
 *
 * An overloaded server also causes timeouts, and TLS handshakes add to its load. Connections that were
 * recently in use therefore stay open, and the rate of retirements is limited. Pure logic.
 */
#include "kube/client/internal.h"

/* A shorter wait shows only that the caller's deadline was near. */
#define WAIT_MIN_US INT64_C(500000)
/* After this many retirements in quick succession, one is allowed per interval. */
#define RETIRE_BURST       3
#define RETIRE_INTERVAL_MS INT64_C(10000)
#define IDLE_MAX_S         118 /* libcurl's default */

bool kube_retire_connections(struct kube_retirement *retirement, struct mono waiting_since, struct mono now)
{
    /* Requests that were already waiting at the last retirement belong to the same failure. */
    if (mono_sub(now, waiting_since) < WAIT_MIN_US || mono_before(waiting_since, retirement->last_at) ||
        mono_before(mono_add_ms(now, (RETIRE_BURST - 1) * RETIRE_INTERVAL_MS), retirement->refilled_at)) {
        return false;
    }
    retirement->last_at = now;
    retirement->refilled_at = mono_add_ms(mono_max(retirement->refilled_at, now), RETIRE_INTERVAL_MS);
    /* The server may have sent other responses just after it received the request that timed out. */
    retirement->silent_since = mono_add_us(waiting_since, mono_sub(now, waiting_since) / 2);
    return true;
}

long kube_connection_idle_max_s(const struct kube_retirement *retirement, struct mono now)
{
    /* libcurl rounds the idle time down before it compares, and its versions disagree on the meaning of 0. */
    int64_t s = mono_sub(now, retirement->silent_since) / 1000000 - 1;
    return retirement->last_at.us == 0 || s > IDLE_MAX_S ? IDLE_MAX_S : s < 1 ? 1 : (long)s;
}
