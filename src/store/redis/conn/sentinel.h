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
    struct error error; /* EA_CONFIG if retrying cannot help */
};

/*
 * Appends the query for the primary's address, and returns the number of replies. Only the last reply
 * matters.
 */
unsigned sentinel_write_query(const struct redis_url *url, bool authenticate, struct buf *out);

/* Parses the reply to that query. The caller frees *primary. Returns EA_CONFIG if retrying cannot help. */
enum err sentinel_read_primary(const struct resp_value *value, struct redis_address **primary,
                               struct error *error) EA_MUST_CHECK;

/*
 * Returns the address that more than half of the Sentinels report, or exactly half if all others have failed.
 * Otherwise returns NULL, and sets `error` unless a first result is still outstanding.
 */
const struct redis_address *sentinel_majority(const struct sentinel_vote *votes, size_t n,
                                              struct error *error);
