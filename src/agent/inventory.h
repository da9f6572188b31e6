/*
 * The inventory periodically lists the scheduled jobs in the store and keeps the result for /metrics. A
 * scrape therefore never waits for the store. On Redis, the inventory also lists and counts the elections,
 * because that store has no count across all agents.
 *
 * Listing starts with the first scrape, so an unmonitored agent sends no queries. The agent owns the
 * inventory, which runs on worker 0.
 */
#pragma once

#include "metrics/metrics.h"
#include "net/loop.h"
#include "store/store.h"

struct inventory;

/* `loop` must be the loop of worker 0. */
struct inventory *inventory_new(struct store *store, struct loop *loop, struct metrics *metrics,
                                bool counts_elections);
/* Call this after the workers have stopped and before store_close(). */
void inventory_stop(struct inventory *inventory);
/* Call this after the loop has been freed. Accepts NULL. */
void inventory_free(struct inventory *inventory);

/* Starts the periodic listing if it is not running yet. Thread-safe. */

void inventory_start(struct inventory *inventory);
/* Returns true if listing keeps failing although the store is available. Thread-safe. */
bool inventory_is_failing(const struct inventory *inventory);
/*
 * Calls row() with each kind and its number of elections across all agents. Falls back to store_count() if
 * the inventory has not counted the elections. Thread-safe.
 */
void inventory_count(struct inventory *inventory, void (*row)(void *arg, struct str kind, uint64_t elections),
                     void *arg);
