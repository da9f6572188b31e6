/*
 * Detects data loss on the primaries of several Redis Clusters, even if none of their slots is in use.
 *
 * Worker 0 keeps a group for each primary's last slot, called its witness. That group recovers like any other,
 * and rejoins only after all of the primary's data has been copied (worker/copy.c). A cluster is not reported
 * as ready before its witnesses are.
 */
#include "store/redis/topology/topology.h"
#include "store/redis/worker/health.h"

static bool has_witnesses(const struct redis_worker *worker)
{
    return worker->index == 0 && worker->store->deployment.n_nodes > 1 && !worker->store->closing;
}

static bool needs_witness(const struct redis_server *server)
{
    return server->owns_slots && server->worker->store->topology->is_needed(server);
}

static bool is_ready(const struct redis_group *group, unsigned node)
{
    return group != NULL && group->members[node].state == QUORUM_NODE_READY;
}

void witnesses_check(struct redis_worker *worker, unsigned node)
{
    if (!has_witnesses(worker)) {
        return;
    }
    struct redis_server *primary = NULL;
    bool all_ready = worker->own_group == NULL || is_ready(worker->own_group, node);
    for (struct redis_server *server = worker_next_server(worker, NULL); server != NULL;
         server = worker_next_server(worker, server)) {
        if (server->node == node && needs_witness(server)) {
            primary = server;
            all_ready = all_ready && is_ready(worker->groups[server->last_slot], node);
        }
    }
    if (primary != NULL) {
        health_set_incomplete(primary, !all_ready);
    }
}

void witnesses_keep(struct redis_worker *worker, unsigned node)
{
    if (!has_witnesses(worker)) {
        return;
    }
    for (struct redis_server *server = worker_next_server(worker, NULL); server != NULL;
         server = worker_next_server(worker, server)) {
        if (server->node == node && needs_witness(server)) {
            (void)group_of_slot(worker, server->last_slot);
        }
    }
    witnesses_check(worker, node);
}
