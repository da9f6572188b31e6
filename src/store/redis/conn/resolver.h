/*
 * Finds the primary of a Sentinel URL. The resolver stays connected to every listed Sentinel, polls them, and
 * publishes the address that a majority reports. Without a majority it keeps the last address.
 *
 * All data connections of a node share one resolver, which its creator frees. It runs on one loop, but any
 * thread may call resolver_primary() and resolver_version().
 */
#pragma once

#include "store/redis/conn/conn.h"
#include "store/redis/conn/sentinel.h"

/*
 * Creates a resolver for a Sentinel URL. Returns NULL for any other URL. The arguments must outlive the
 * resolver.
 */
struct redis_resolver *resolver_new(struct loop *loop, const struct redis_url *url, struct tls_identity *tls,
                                    struct str server_name);

/*
 * Closing takes several loop iterations. Call resolver_free() only once resolver_is_closed() returns true.
 * All three functions accept NULL.
 */
void resolver_close(struct redis_resolver *resolver);
bool resolver_is_closed(const struct redis_resolver *resolver);
void resolver_free(struct redis_resolver *resolver);

/* Returns a number that changes whenever the primary does. It is 0 until a primary is known. */
unsigned resolver_version(const struct redis_resolver *resolver);

/*
 * Returns a copy of the primary's address, or NULL if no primary is known yet. The caller frees the copy.
 * Sets *version to resolver_version().
 *
 * Sets `error` if every Sentinel has replied or failed, and no majority agrees on a primary.
 */
struct redis_address *resolver_primary(struct redis_resolver *resolver, unsigned *version,
                                       struct error *error);

/*
 * Accessors for `electctl doctor`. Call them only on the resolver's loop. `index` is the Sentinel's position
 * in the URL.
 */
void resolver_disable_logging(struct redis_resolver *resolver);
struct redis_conn *resolver_conn(struct redis_resolver *resolver, size_t index);
const struct sentinel_vote *resolver_votes(const struct redis_resolver *resolver);
