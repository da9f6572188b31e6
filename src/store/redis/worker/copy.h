/*
 * Copies everything besides leases to a server that may have lost data: checkpoints, options, history, leader
 * metadata, the standby state and the store ID. The server owns its copy. Use it only on the server's thread.
 */
#pragma once

#include "store/redis/worker/server.h"

/* Starts or continues the copy to `target`, and returns true once it is complete. Call it repeatedly. */
bool copy_advance(struct redis_server *target, const struct quorum_copy *request);

/* Returns true while the copy waits for replies. The server must not be freed until then. */
bool copy_is_running(const struct redis_server *target);
