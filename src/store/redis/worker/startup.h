/*
 * Tracks a worker's first connections, for store_status.connecting. A write skips a node that has not been checked
 * yet, and nothing repairs that node once a short-lived process has exited.
 *
 * The state is part of the worker. Call these functions only on its thread, or while that is not running.
 */
#pragma once

#include "store/redis/worker/state.h"

/* Call this once the worker has its servers and groups. */
void redis_startup_begin(struct redis_worker *worker);
void redis_startup_stop(struct redis_worker *worker);

/*
 * Returns true if a resignation or handover should wait for the first check of its slot, in a quorum of clusters.
 * That check starts with the slot's first use, and not with the worker.
 */
bool redis_startup_delays(struct redis_worker *worker, const struct election_request *request);

/*
 * Returns true if some shard's servers store another position than the URL gives them. An added, empty server
 * accepts any position, so only the other shards can show that its elections belong elsewhere.
 */
bool redis_startup_found_other_shards(const struct redis_worker *worker);
