/*
 * Copies everything besides leases to a recovering server: checkpoints, options, history, leader metadata, the
 * standby state and the store ID. A member owns its copy. Use it only on the thread of the member's worker.
 */
#pragma once

#include "store/redis/worker/group.h"

/* Implements quorum_hooks.copy_data. */
bool copy_advance(struct redis_member *member, uint64_t nonce, uint32_t sources);

/* Returns true while the copy waits for replies. It must not be freed until then. `copy` may be NULL. */
bool copy_is_running(const struct redis_copy *copy);
