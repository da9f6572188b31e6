/* Every store on the bench: a row each. */
#include <string.h>

#include "base/mem.h"
#include "bench.h"
#include "model_store.h"
#include "store/embedded/options.h"

#define STORE(name) extern const struct store_ops store_##name##_ops;
#include "store/stores.def"
#undef STORE

static const struct store_ops *const stores[] = {
#define STORE(name) &store_##name##_ops,
#include "store/stores.def"
#undef STORE
};

/* Stores that are alone with their elections. */
static const struct exclusion kept_alone[] = {
    {"a_tenure_that_servers_keep_goes_on_as_if_nothing_had_happened",
     "after a restart a tenure runs for its full term, since its last extension may not be written (S3)"},
    {NULL, NULL},
};

static const struct exclusion kept_by_servers[] = {
    {"a_tenure_is_back_with_its_full_term",
     "the restart of an agent is nothing to a tenure that servers keep"},
    {NULL, NULL},
};

static const void *file(struct bench *bench)
{
    struct embedded_options *own = arena_zalloc(&bench->arena, sizeof *own);
    own->path = bench->directory;
    return own;
}

static const void *durable_file(struct bench *bench)
{
    struct embedded_options *own = arena_zalloc(&bench->arena, sizeof *own);
    *own = (struct embedded_options){.path = bench->directory, .sync_power = true};
    return own;
}

static const void *no_file(struct bench *bench)
{
    static const struct embedded_options own = {.path = ":memory:"};
    return &own;
}

static const void *api_server(struct bench *bench)
{
    return apiserver_options(bench->apiserver);
}

static const void *database(struct bench *bench)
{
    return test_database_options();
}

static const void *redis_servers(struct bench *bench)
{
    return servers_options(bench->servers);
}

#define FILE_KEPT(open)                                                                    \
    .ops = &store_embedded_ops, .driver_options = (open), .loops = true, .survives = true, \
    .excluded = kept_alone
#define KUBERNETES                                                                                 \
    .ops = &store_kubernetes_ops, .driver_options = api_server, .loops = true, .api_server = true, \
    .survives = true, .excluded = kept_alone
#define POSTGRES                                                                             \
    .ops = &store_postgres_ops, .driver_options = database, .loops = true, .survives = true, \
    .excluded = kept_by_servers
#define PLAN(...) (&(const struct servers_plan){__VA_ARGS__})
#define REDIS(n)                                                                             \
    .ops = &store_redis_ops, .driver_options = redis_servers, .workers = (n), .loops = true, \
    .survives = true, .lean = true, .late_us = 1000, .excluded = kept_by_servers

static const struct row rows[] = {
    {.name = "model", .ops = &model_store_ops, .workers = 1},
    {.name = "model-3-lanes", .ops = &model_store_ops, .workers = 3},
    {.name = "memory", .ops = &store_memory_ops, .workers = 3, .loops = true},
    {.name = "embedded", FILE_KEPT(file), .workers = 1},
    {.name = "embedded-3-lanes", FILE_KEPT(file), .workers = 3},
    {.name = "embedded-power", FILE_KEPT(durable_file), .workers = 2},
    {.name = "embedded-no-file",
     .ops = &store_embedded_ops,
     .driver_options = no_file,
     .workers = 2,
     .loops = true},
    {.name = "kubernetes", KUBERNETES, .workers = 1},
    {.name = "kubernetes-3-lanes", KUBERNETES, .workers = 3},
    {.name = "postgres", POSTGRES, .workers = 1, .database = "direct"},
    {.name = "postgres-pooled", POSTGRES, .workers = 3, .database = "pooled"},
    {.name = "redis", REDIS(1), .plan = PLAN(.mode = REDIS_SINGLE, .nodes = 3, .each = 1)},
    {.name = "redis-1-node", REDIS(1), .plan = PLAN(.mode = REDIS_SINGLE, .nodes = 1, .each = 1)},
    {.name = "redis-3-lanes", REDIS(3), .plan = PLAN(.mode = REDIS_SINGLE, .nodes = 3, .each = 1)},
    {.name = "redis-before-7",
     REDIS(2),
     .plan = PLAN(.mode = REDIS_SINGLE, .old = true, .nodes = 3, .each = 1)},
    {.name = "redis-kind",
     REDIS(1),
     .plan = PLAN(.mode = REDIS_SINGLE, .layout = REDIS_KIND, .nodes = 3, .each = 1)},
    {.name = "redis-sharding", REDIS(1), .plan = PLAN(.mode = REDIS_SHARDING, .each = 2, .nodes = 3)},
    {.name = "redis-sentinel",
     REDIS(1),
     .plan = PLAN(.mode = REDIS_SINGLE, .sentinel = true, .nodes = 1, .each = 1)},
    {.name = "redis-cluster", REDIS(1), .plan = PLAN(.mode = REDIS_CLUSTER, .each = 3, .nodes = 3)},
};

const struct row *row_find(const char *name)
{
    for (size_t i = 0; i < ARRAY_LENGTH(rows); i++) {
        if (strcmp(rows[i].name, name) == 0) {
            return &rows[i];
        }
    }
    return NULL;
}

const char *row_missing(void)
{
    for (size_t i = 0; i < ARRAY_LENGTH(stores); i++) {
        bool found = false;
        for (size_t j = 0; j < ARRAY_LENGTH(rows); j++) {
            found = found || rows[j].ops == stores[i];
        }
        if (!found) {
            return stores[i]->name;
        }
    }
    return NULL;
}
