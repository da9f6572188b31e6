/*
 * Finds the primary of a Sentinel URL. The resolver stays connected to every listed Sentinel, polls them, and
 * publishes the address that a majority reports. Without a majority it keeps the last address.
 *
 * All data connections of a node share one resolver. It runs on one loop; resolver_primary() and
 * resolver_version() may be called from any thread.
 */
#pragma once

#include "store/redis/conn/conn.h"
#include "store/redis/conn/sentinel.h"

/* Returns NULL unless `url` is a Sentinel URL. The arguments must outlive the resolver. */
struct redis_resolver *resolver_new(struct loop *loop, const struct redis_url *url, struct identity *tls,
                                    struct str server_name);

/* Like the functions of a connection. They accept NULL. */
void resolver_close(struct redis_resolver *resolver);
bool resolver_is_closed(const struct redis_resolver *resolver);
void resolver_free(struct redis_resolver *resolver);

/* Changes whenever the primary does. 0 until one is known. */
unsigned resolver_version(const struct redis_resolver *resolver);

/*
 * Returns a copy of the primary's address and its version, or NULL if no majority has reported one yet. `error` is set while
 * there is no majority, except during the first attempt to reach the Sentinels.
 */
struct redis_address *resolver_primary(struct redis_resolver *resolver, unsigned *version,
                                       struct error *error);

/* For diagnostics, on the resolver's loop. `index` is the Sentinel's position in the URL. */
void resolver_disable_logging(struct redis_resolver *resolver);
struct redis_conn *resolver_conn(struct redis_resolver *resolver, size_t index);
const struct sentinel_vote *resolver_votes(const struct redis_resolver *resolver);
