/*
 * Periodically lists the scheduled jobs in the store for /metrics, so that a scrape never waits for the
 * store. If the store cannot count the elections of all agents itself, the inventory lists and counts those
 * too. Listing starts with the first scrape, so an unmonitored agent sends no queries. The agent owns the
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

/*
 * Starts the periodic listing if it is not running yet. Any thread can call this, inventory_is_failing() and
 * inventory_count().
 */

void inventory_start(struct inventory *inventory);
/* Returns true if listing keeps failing although the store is available. */
bool inventory_is_failing(const struct inventory *inventory);
/*
 * Calls row() with each kind and its number of elections across all agents. Falls back to store_count() if
 * the inventory has not counted them.
 */
void inventory_count(struct inventory *inventory, void (*row)(void *arg, struct str kind, uint64_t elections),
                     void *arg);
