/* The topology of the single and sharding modes: one configured address per node and shard. */
#include "base/mem.h"
#include "store/redis/internal.h"

static void open_lane(struct redis_lane *lane)
{
    struct redis_store *store = lane->store;
    lane->servers = mem_zalloc(store->n_nodes * store->shards * sizeof(struct redis_server *));
    for (unsigned shard = 0; shard < store->shards; shard++) {
        lane->groups[shard] = group_new(lane, shard);
    }
    for (unsigned i = 0; i < store->n_nodes * store->shards; i++) {
        unsigned node = i / store->shards;
        unsigned shard = i % store->shards;
        lane->servers[i] = server_new(lane, node, shard, &store->urls[node].servers[shard]);
        seat_move(&lane->groups[shard]->seats[node], lane->servers[i]);
    }
    if (lane->index == 0) {
        redis_identity_scouts_open(lane);
    }
}

static void close_lane(struct redis_lane *lane)
{
    redis_identity_scouts_free(lane);
    mem_free(lane->servers);
}

static struct redis_server *server_for(const struct redis_lane *lane, unsigned node, unsigned group)
{
    return lane->servers[node * lane->store->shards + group];
}

static struct redis_server *next_server(const struct redis_lane *lane, const struct redis_server *server)
{
    const struct redis_store *store = lane->store;
    unsigned next = server == NULL ? 0 : server->node * store->shards + server->position + 1;
    return next < store->n_nodes * store->shards ? lane->servers[next] : NULL;
}

static bool is_up(const struct redis_lane *lane)
{
    for (unsigned i = 0; i < lane->store->groups; i++) {
        if (lane->groups[i] == NULL || !lane->groups[i]->is_up) {
            return false;
        }
    }
    return true;
}

static bool is_needed(const struct redis_server *server)
{
    return true;
}

static void on_up(struct redis_server *server) {}

static void on_error(struct redis_server *server, const struct redis_error *error) {}

const struct redis_topology_ops redis_topology_static = {
    .open = open_lane,
    .close = close_lane,
    .server_for = server_for,
    .next_server = next_server,
    .is_up = is_up,
    .is_needed = is_needed,
    .on_up = on_up,
    .on_error = on_error,
};
