/*
 * A store driver around the reference model, for tests. Open it with store_open_driver(). It needs no event
 * loops, keeps nothing across a restart, and completes every request inside store_submit(). One mutex guards it.
 *
 * on_event is called with that mutex held, so it must not submit a request.
 */
#pragma once

#include "store/driver.h"

/* Elections without a leader whose history is remembered. */
#define MEMORY_VACANT_KEPT 1000

extern const struct store_ops model_store_ops;

/* Emits the events of all expired leases on worker 0. The model has no timers, so it otherwise notices an
 * expiry only at the next request for that election. */
void model_store_sweep(struct store *store);
