/*
 * Sends single commands on a connection and passes each reply to a callback. The module allocates and frees
 * the state of each command. Call these functions only on the connection's loop thread.
 *
 * Lease commands do not use this module, because worker/server.c sends them in batches.
 */
#pragma once

#include "store/redis/conn/conn.h"

/*
 * Called exactly once for each command. `reply` is NULL if the connection closed first, and is otherwise valid
 * only during the call. Returning EA_PROTOCOL closes the connection.
 */
typedef enum err redis_reply_fn(void *user, const struct resp_value *reply);

/*
 * Appends a command to the output of a ready connection. The next conn_flush() sends it. If `callback` is
 * NULL, the reply is ignored. If the server replies NOSCRIPT, the Lua scripts are reloaded but the command is
 * not retried.
 */
void redis_command(struct redis_conn *conn, struct resp_argv argv, redis_reply_fn *callback, void *user);

/* Like redis_command(), but the caller encodes exactly one command into the returned buffer. */
struct buf *redis_command_begin(struct redis_conn *conn, redis_reply_fn *callback, void *user);

/* Returns the argument for EVALSHA that identifies a script on this connection. */
static inline struct str redis_script_sha(const struct redis_conn *conn, enum redis_script_name name)
{
    return redis_scripts[name].edition[conn->edition].sha;
}
