/*
 * Copies checkpoints, options, leader metadata, the standby state and the store ID to a server that may have
 * lost data. The server owns its copy. Use it only on the server's thread.
 */
#pragma once

#include "store/redis/worker/server.h"

/* Starts or continues the copy to `target`, and returns true once it is complete. Call it repeatedly. */
bool copy_advance(struct redis_server *target, const struct quorum_copy *request);

/* Returns true while the copy waits for replies. The server must not be freed until then. */
bool copy_is_running(const struct redis_server *target);

/* The value, stored as 16 hexadecimal digits, and the key of a cluster primary's stamp (topology/copy_stamp.c). */
uint64_t copy_stamp_expected(struct redis_server *server);
struct str copy_stamp_key(const struct redis_server *server, char *out);
