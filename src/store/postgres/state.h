/*
 * The availability of the PostgreSQL store. The caller owns the state machine, and uses it on one thread.
 *
 *   STARTING ------------> UP <--------> RECONNECTING
 *      |                  ^  ^                |
 *      v                  |  |                v
 *   START_FAILED ---------+  +-------------- DOWN
 *
 * A connection that has completed its test write and a poll makes the store UP. Requests wait for a connection
 * while it is STARTING or RECONNECTING. They fail immediately once a failure has been reported, in the two lower
 * states. The store is UP also while it repeats its inspection after an error that only changes how it works,
 * such as the discovery of a pooler.
 */
#pragma once

#include "base/sm.h"

enum pg_state { PG_STARTING, PG_START_FAILED, PG_UP, PG_RECONNECTING, PG_DOWN };

enum pg_state_event {
    PG_CONNECTION_VERIFIED,
    PG_CONNECTION_LOST,  /* or it must be verified again */
    PG_FAILURE_REPORTED, /* only after PG_CONNECTION_LOST, if the store was up */
};

void pg_state_init(struct sm *state);
void pg_state_record(struct sm *state, enum pg_state_event event);

static inline bool pg_is_up(const struct sm *state)
{
    return sm_now(state) == PG_UP;
}

static inline bool pg_was_ever_up(const struct sm *state)
{
    return sm_now(state) != PG_STARTING && sm_now(state) != PG_START_FAILED;
}

static inline bool pg_has_failed(const struct sm *state)
{
    return sm_now(state) == PG_START_FAILED || sm_now(state) == PG_DOWN;
}
