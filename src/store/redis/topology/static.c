/*
 * The topology for redis.mode "single" and "sharding", in which the servers are fixed. Each node has one
 * configured address per shard.
 */
#include "base/mem.h"
#include "store/redis/topology/topology.h"

static void open_worker(struct redis_worker *worker)
{
    struct redis_store *store = worker->store;
    worker->servers =
        mem_zalloc(store->deployment.n_nodes * store->deployment.shards * sizeof(struct redis_server *));
    for (unsigned shard = 0; shard < store->deployment.shards; shard++) {
        worker->groups[shard] = group_new(worker, shard);
    }
    for (unsigned i = 0; i < store->deployment.n_nodes * store->deployment.shards; i++) {
        unsigned node = i / store->deployment.shards;
        unsigned shard = i % store->deployment.shards;
        worker->servers[i] = server_new(worker, node, shard, &store->deployment.urls[node].servers[shard]);
        member_move(&worker->groups[shard]->members[node], worker->servers[i]);
    }
    if (worker->index == 0) {
        identity_probes_open(worker);
    }
}

static void close_worker(struct redis_worker *worker)
{
    identity_probes_free(worker);
    mem_free(worker->servers);
}

static struct redis_server *server_for(const struct redis_worker *worker, unsigned node, unsigned group)
{
    return worker->servers[node * worker->store->deployment.shards + group];
}

static struct redis_server *next_server(const struct redis_worker *worker, const struct redis_server *server)
{
    const struct redis_store *store = worker->store;
    unsigned next = server == NULL ? 0 : server->node * store->deployment.shards + server->position + 1;
    return next < store->deployment.n_nodes * store->deployment.shards ? worker->servers[next] : NULL;
}

static bool is_up(const struct redis_worker *worker)
{
    for (unsigned i = 0; i < worker->store->groups; i++) {
        if (worker->groups[i] == NULL || !worker->groups[i]->is_up) {
            return false;
        }
    }
    return true;
}

static bool is_needed(const struct redis_server *server)
{
    return true;
}

static void ignore(struct redis_server *server) {}

static void on_error(struct redis_server *server, const struct redis_error *error) {}

const struct redis_topology_ops redis_topology_static = {
    .open = open_worker,
    .close = close_worker,
    .server_for = server_for,
    .next_server = next_server,
    .is_up = is_up,
    .is_needed = is_needed,
    .on_up = ignore,
    .on_down = ignore,
    .on_error = on_error,
    .on_use = ignore,
};
