/*
 * The commands and replies that prepare a new connection: authenticate, identify the server, terminate the
 * previous connection and load the scripts. conn.c does the I/O.
 */
#pragma once

#include "store/redis/conn/conn.h"

/* Each writes commands and returns how many replies they have. */
unsigned handshake_write_hello(const struct redis_conn *conn, struct buf *out);
unsigned handshake_write_preparation(const struct redis_conn *conn, struct buf *out);
unsigned handshake_write_scripts(enum redis_edition edition, struct buf *out);

/* A reply, `remaining` more follow. An error says what is wrong with the server, and the connection is of no use. */
enum err handshake_read_hello(struct redis_conn *conn, unsigned remaining, const struct resp_value *value,
                              struct error *error) EA_MUST_CHECK;
enum err handshake_read_preparation(struct redis_conn *conn, unsigned remaining,
                                    const struct resp_value *value, struct error *error) EA_MUST_CHECK;

/* The error for a process whose key layout differs from the stored one. */
enum err handshake_layout_error(bool stored_is_kind, struct error *error);

/* The value of "name:value\r\n" in what INFO answers; empty if there is none. */
struct str handshake_info_field(struct str info, const char *name);

/* Updates conn->server and conn->replicated from an INFO reply that matches conn->hello. */
void handshake_read_replication(struct redis_conn *conn, struct str info);

/* Asks whether the server still is what it said; one reply. */
void handshake_write_recheck(struct buf *out);
/* It got its first replica, or a backup, or has been without for long: its replication has another id, which is taken over. */
bool handshake_update_replication_id(struct redis_conn *conn, const struct resp_value *value);
/* What has changed, in words; NULL: nothing. So is what is no answer. */
const char *handshake_find_change(const struct redis_conn *conn, const struct resp_value *value);
