/*
 * Asks a Sentinel for the primary's address. conn.c does this before every connection to a Sentinel URL, and
 * rotates through the Sentinels. A stale reply is harmless: connections to a replica or a superseded primary
 * are closed.
 */
#ifndef EA_STORE_REDIS_CONN_SENTINEL_H
#define EA_STORE_REDIS_CONN_SENTINEL_H

#include "store/redis/conn/resp.h"
#include "store/redis/conn/url.h"

/* Returns the number of replies. Only the last one matters. */
unsigned sentinel_write_query(const struct redis_url *url, struct buf *out);

/* The caller frees *primary. EA_CONFIG if retrying cannot help. */
enum err sentinel_take_primary(const struct resp_value *value, struct redis_address **primary,
                               struct error *error) EA_MUST_CHECK;

#endif
