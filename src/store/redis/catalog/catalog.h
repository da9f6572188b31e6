/*
 * The set of elections on the servers, used for listing. It is built by one key scan and then maintained
 * from pub/sub, so the cost of a list does not depend on the size of the database.
 */
#pragma once

#include <stdbool.h>

#include "base/clock.h"
#include "store/redis/catalog/names.h"
#include "store/redis/events/merge.h"

struct redis_store;
struct redis_catalog;

struct redis_catalog *catalog_new(struct redis_store *store);
/* Nothing of it is on its way to lane 0. */
bool catalog_is_idle(const struct redis_catalog *catalog);
void catalog_free(struct redis_catalog *catalog); /* quiet, and the connections are closed */
struct redis_names *catalog_names(struct redis_catalog *catalog);

/* Any thread. True: what was granted before `requested_at` is in the roster. Else that comes about: ask again in a moment. */
bool catalog_is_current(struct redis_catalog *catalog, struct mono requested_at);

/* Any thread, and only when it does not. Why that takes so long. */
const char *catalog_reason(const struct redis_catalog *catalog);

/* --- from feed.c, on lane 0 --- */

void catalog_on_notice(struct redis_catalog *catalog, const struct merge_notice *notice);
/* One of the ears knows more, or less. */
void catalog_on_feed_changed(struct redis_catalog *catalog, bool subscribed);
