/*
 * Lists elections, kinds and checkpoints. The catalog is the set of elections on the servers. It is built by one
 * key scan and then maintained from pub/sub, so the cost of a list does not depend on the size of the database.
 *
 * The store owns the catalog, and worker 0 maintains it. Each worker serves its own list requests and owns its
 * checkpoint scan.
 */
#pragma once

#include "store/redis/catalog/names.h"
#include "store/redis/events/merge.h"
#include "store/redis/worker/group.h"

/* --- List requests (list.c) --- */

typedef void redis_submit_fn(struct redis_worker *worker, struct election_request *request);

/* Executes OP_LIST, OP_KINDS or OP_LIST_CHECKPOINTS. It reads each election on the page by calling `submit`. */
void redis_list_submit(struct redis_worker *worker, struct election_request *request,
                       redis_submit_fn *submit);

/* Fails the list requests that are still waiting. */
void redis_lists_close(struct redis_worker *worker);

/* --- The catalog (catalog.c) --- */

/* Returns NULL if a mutex cannot be created. */
struct redis_catalog *catalog_new(struct redis_store *store);

/* Returns true if no message from the catalog to worker 0 is in flight. */
bool catalog_is_idle(const struct redis_catalog *catalog);

/* The catalog must be idle, and the store's connections must be closed. */
void catalog_free(struct redis_catalog *catalog);

struct redis_names *catalog_names(struct redis_catalog *catalog);

/*
 * Returns true if the catalog contains every lease that was granted before `requested_at`. Otherwise it starts an
 * update, and the caller should retry shortly. Any thread may call it.
 */
bool catalog_is_current(struct redis_catalog *catalog, struct mono requested_at);

/* Returns the error message for a list that timed out while waiting for the catalog. Any thread may call it. */
const char *catalog_reason(const struct redis_catalog *catalog);

/* Called by a feed for each notice that it receives. */
void catalog_on_notice(struct redis_catalog *catalog, const struct merge_notice *notice);

/* Called when a feed connects (`subscribed` is true), disconnects or receives the reply to a PING. */
void catalog_on_feed_changed(struct redis_catalog *catalog, bool subscribed);

/* --- The subscription to each server's notices (feed.c) --- */

/* Subscribes to the server if necessary, and sends a PING to confirm that all earlier notices have arrived. */
void feed_sync(struct redis_server *server);

bool feed_is_subscribed(const struct redis_server *server);

/*
 * Returns the time up to which all of the server's notices after `since` have arrived. Returns `since` itself if
 * the subscription has had a gap since then.
 */
struct mono feed_complete_until(const struct redis_server *server, struct mono since);

/* --- The names of checkpoints (checkpoint_scan.c) --- */

/*
 * Sets request->list to the next page of names, without checkpoints or leaders. If a scan is needed first, this
 * starts it and returns false, and the caller retries. `requested_at` is the time of the caller's first attempt.
 */
bool checkpoint_scan_page(struct redis_worker *worker, struct mono requested_at,
                          struct election_request *request);

/* Call this after the worker's connections have closed. `scan` may be NULL. */
void checkpoint_scan_free(struct checkpoint_scan *scan);
