/*
 * The commands and replies that prepare a new connection: authenticate, identify the server, terminate the
 * previous connection and load the scripts. conn.c does the I/O and owns all state. Call these functions on
 * the connection's thread.
 */
#pragma once

#include "store/redis/conn/conn.h"

/* Each of these appends commands to `out` and returns the number of replies to expect. */
unsigned handshake_write_hello(const struct redis_conn *conn, struct buf *out);
unsigned handshake_write_preparation(const struct redis_conn *conn, struct buf *out);
unsigned handshake_write_scripts(enum redis_edition edition, struct buf *out);

/*
 * Each of these processes one handshake reply. `remaining` is the number of replies still to come. They
 * return an error if the server cannot be used.
 */
enum err handshake_read_hello(struct redis_conn *conn, unsigned remaining, const struct resp_value *value,
                              struct error *error);
enum err handshake_read_preparation(struct redis_conn *conn, unsigned remaining,
                                    const struct resp_value *value, struct error *error);

/*
 * Fills in `error` to report that this process is configured with a different key layout than Redis stores.
 */
enum err handshake_layout_error(bool stored_is_kind, struct error *error);

/* Returns the value of a "name:value" line in an INFO reply, or an empty string if there is none. */
struct str handshake_info_field(struct str info, const char *name);

/*
 * Updates conn->server and conn->replicated from an INFO reply. conn->hello must already hold the run ID and
 * replication ID of that reply.
 */
void handshake_read_replication(struct redis_conn *conn, struct str info);

/* Appends the INFO command with which a ready connection checks whether the server has changed. */
void handshake_write_recheck(struct buf *out);
/*
 * Returns true, and updates conn->hello, if the INFO reply shows a new replication ID that involves no data
 * loss. A primary gets such an ID in two cases:
 *  - Its first replica or a backup tool connects.
 *  - It has had no replica for a long time.
 */
bool handshake_update_replication_id(struct redis_conn *conn, const struct resp_value *value);
/*
 * Checks whether an INFO reply shows a different role, replication ID or eviction policy than conn->hello.
 * Returns a message that describes the change, or NULL if nothing has changed or the reply is an error.
 */
const char *handshake_find_change(const struct redis_conn *conn, const struct resp_value *value);
