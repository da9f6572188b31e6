/*
 * Lists elections, kinds and checkpoints. The catalog is an in-memory set of the names of the elections in
 * Redis. It is built by one key scan and then maintained from pub/sub, so the cost of a list request does not
 * depend on the size of the database.
 *
 * The store owns the catalog, and worker 0 maintains it. Each worker serves its own list requests and scans
 * for checkpoints separately.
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

/* Fails the worker's list requests that are still waiting for a scan. Call this at shutdown. */
void redis_lists_close(struct redis_worker *worker);

/* --- The catalog (catalog.c) --- */

/* Creates an empty catalog. Returns NULL if its mutex cannot be created. */
struct redis_catalog *catalog_new(struct redis_store *store);

/* Returns false while a message from catalog_is_current() is waiting in worker 0's queue. */
bool catalog_is_idle(const struct redis_catalog *catalog);

/* Call this only when catalog_is_idle() returns true and the store's connections are closed. */
void catalog_free(struct redis_catalog *catalog);

struct redis_names *catalog_names(struct redis_catalog *catalog);

/*
 * Returns true if the catalog contains every lease that was granted before `requested_at`. Otherwise it starts an
 * update, and the caller should retry shortly. Any thread may call it.
 */
bool catalog_is_current(struct redis_catalog *catalog, struct mono requested_at);

/*
 * Returns the error message for a list request that timed out while waiting for the catalog. Any thread may
 * call it.
 */
const char *catalog_reason(const struct redis_catalog *catalog);

/* Called by feed.c for each leader change that a server publishes. */
void catalog_on_notice(struct redis_catalog *catalog, const struct merge_notice *notice);

/*
 * Called by feed.c when a pub/sub connection is established, is lost, or receives the reply to a PING.
 * `subscribed` is true only in the first case.
 */
void catalog_on_feed_changed(struct redis_catalog *catalog, bool subscribed);

/* --- Feeds: one pub/sub connection per server, for its leader changes (feed.c) --- */

/*
 * Subscribes to the server's leader changes if necessary, and sends a PING. The reply proves that all changes
 * published earlier have arrived.
 */
void feed_sync(struct redis_server *server);

bool feed_is_subscribed(const struct redis_server *server);

/*
 * Returns a time T such that all leader changes that the server published between `since` and T have arrived.
 * Returns `since` if the pub/sub connection has been down at any point after `since`.
 */
struct mono feed_complete_until(const struct redis_server *server, struct mono since);

/* --- The names of checkpoints (checkpoint_scan.c) --- */

/*
 * Sets request->list to the next page of elections that have a checkpoint. Only their names are filled in.
 *
 * If a key scan is needed first, the function starts the scan and returns false. The caller should then
 * retry. `requested_at` is the time of the caller's first try.
 */
bool checkpoint_scan_page(struct redis_worker *worker, struct mono requested_at,
                          struct election_request *request);

/* Returns the error message for a request that checkpoint_scan_page() has kept waiting until its deadline. */
struct str checkpoint_scan_explain(const struct checkpoint_scan *scan, struct mono requested_at,
                                   const struct election_request *request);

/* Call this after the worker's connections have closed. `scan` may be NULL. */
void checkpoint_scan_free(struct checkpoint_scan *scan);
