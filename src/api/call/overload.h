/* The limits, messages and counters of an overloaded agent (ARCHITECTURE.md, "Overload"). Thread-safe. */
#pragma once

#include "api/call/worker.h"
#include "core/message_texts.h"

#define OVERLOAD_STORE_TEXT OVERLOAD_PREFIX "too many requests are waiting for the store; retry with backoff"
#define OVERLOAD_CPU_TEXT   OVERLOAD_PREFIX "the agent is short of CPU time; retry with backoff"

/* Per agent: the requests that wait for the store, and the calls in progress for existing leases. */
#define OVERLOAD_QUEUED_MAX 8192
#define OVERLOAD_URGENT_MAX 16384
/* The handovers that continue after their response. The scheduler remembers 16,384 handovers of all sorts. */
#define OVERLOAD_BACKGROUND_MAX 15000

/*
 * Returns one worker's share of such a limit. Connections are not spread evenly, so a share is at least a
 * quarter of the limit.
 */
static inline unsigned overload_limit(const struct api *api, unsigned per_agent)
{
    return per_agent / (api->options.n_workers < 4 ? api->options.n_workers : 4);
}

static inline bool overload_is_cause(struct str message)
{
    return str_starts(message, STR(OVERLOAD_PREFIX));
}

static inline void overload_count(struct api *api, enum metrics_overload resource)
{
    (void)atomic_fetch_add_explicit(&api->overloaded[resource], 1, memory_order_relaxed);
}

/* Returns the requests and handshakes that have failed so far for lack of a resource. */
static inline uint64_t overload_total(const struct api *api, enum metrics_overload resource)
{
    uint64_t total = atomic_load_explicit(&api->overloaded[resource], memory_order_relaxed);
    for (unsigned i = 0; resource == METRICS_OVERLOAD_TLS && i < api->options.n_workers; i++) {
        total += loop_abandoned_handshakes(api->workers[i].loop);
    }
    return total;
}
