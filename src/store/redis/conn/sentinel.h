/* The Sentinel protocol and the majority rule, without I/O. resolver.c applies them. */
#pragma once

#include "store/redis/conn/resp.h"
#include "store/redis/conn/url.h"

/* The latest result from one Sentinel. Neither `primary` nor `error` is set before the first. */
struct sentinel_vote {
    const char *sentinel; /* its address */
    struct redis_address *primary;
    struct error error; /* EA_CONFIG if retrying cannot help */
};

/* Returns the number of replies. Only the last one matters. */
unsigned sentinel_write_query(const struct redis_url *url, bool authenticate, struct buf *out);

/* The caller frees *primary. EA_CONFIG if retrying cannot help. */
enum err sentinel_read_primary(const struct resp_value *value, struct redis_address **primary,
                               struct error *error) EA_MUST_CHECK;

/*
 * Returns the address that more than half of the Sentinels report, or exactly half if all others have failed.
 * Otherwise returns NULL, and sets `error` unless a first result is still outstanding.
 */
const struct redis_address *sentinel_majority(const struct sentinel_vote *votes, size_t n,
                                              struct error *error);
