/*
 * Lists the jobs in the store in the background, so that a scrape never waits for the store. On a store that cannot count the
 * elections of other agents, it counts them too. It starts with the first scrape: an agent that nobody monitors sends no queries.
 */
#pragma once

#include "metrics/metrics.h"
#include "net/loop.h"
#include "store/store.h"

struct inventory;

/* `loop` is the store's lane 0. */
struct inventory *inventory_new(struct store *store, struct loop *loop, struct metrics *metrics,
                                bool counts_elections);
/* When the loops have stopped, before store_close(). */
void inventory_stop(struct inventory *inventory);
/* After the loop is freed. NULL is allowed. */
void inventory_free(struct inventory *inventory);

/* These may be called on any thread. */

void inventory_start(struct inventory *inventory);
/* Whether listing keeps failing although the store is available. */
bool inventory_is_failing(const struct inventory *inventory);
/* Like store_count(), for the elections of all agents. */
void inventory_count(struct inventory *inventory, void (*row)(void *arg, struct str kind, uint64_t elections),
                     void *arg);
