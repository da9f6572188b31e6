/* The Sentinel protocol and the majority rule, without I/O or state. resolver.c applies them. */
#pragma once

#include "store/redis/conn/resp.h"
#include "store/redis/conn/url.h"

/*
 * The latest result from one Sentinel. Neither `primary` nor `error` is set until the first result arrives.
 */
struct sentinel_vote {
    const char *sentinel; /* the Sentinel's address */
    struct redis_address *primary;
    /* why the Sentinel could not be queried; the code is EA_CONFIG if retrying cannot help */
    struct error error;
};

/*
 * Appends the query for the primary's address, preceded by AUTH if needed, and returns the number of replies.
 * Pass the last reply to sentinel_read_primary().
 */
unsigned sentinel_write_query(const struct redis_url *url, bool authenticate, struct buf *out);

/*
 * Parses a Sentinel's reply with the primary's address. The caller frees *primary. Returns EA_CONFIG if
 * retrying cannot help.
 */
enum err sentinel_read_primary(const struct resp_value *value, struct redis_address **primary,
                               struct error *error);

/*
 * Returns the address that more than half of the Sentinels report. Exactly half is enough if all the others
 * have failed.
 *
 * Returns NULL if there is no such address. In that case `error` is set only if every Sentinel has replied or
 * failed.
 */
const struct redis_address *sentinel_majority(const struct sentinel_vote *votes, size_t n,
                                              struct error *error);
