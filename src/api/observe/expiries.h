/*
 * The elections whose last lease has recently expired. No store can list them, so this is built from change
 * events. The caller owns the struct, which owns its entries. Pure logic, and not thread-safe.
 */
#pragma once

#include "base/list.h"
#include "core/election_map.h"
#include "core/event.h"

/* api/election_agent.proto states both limits. */
#define EXPIRIES_MAX     1000
#define EXPIRIES_KEPT_US INT64_C(3600000000)

struct expiries {
    struct election_map elections;
    struct list entries; /* Oldest first. */
};

void expiries_init(struct expiries *expiries, uint64_t seed);
void expiries_fini(struct expiries *expiries);

/* Records an expiry, or forgets it after a later change of its election. Markers are meant to expire, and are omitted. */
void expiries_apply(struct expiries *expiries, const struct election_event *event);

/* Calls `visit` with each `expired` event that is recent at `now`, oldest first. */
void expiries_for_each(const struct expiries *expiries, struct wall now,
                       void (*visit)(void *arg, const struct election_event *event), void *arg);
