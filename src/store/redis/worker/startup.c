#include "store/redis/worker/startup.h"

#include "base/mem.h"
#include "store/redis/worker/group.h"
#include "store/redis/worker/health.h"

/* This is all that a silent server can cost. A healthy one needs about six round trips with TLS. */
#define STARTUP_MAX_MS  1000
#define STARTUP_POLL_MS 2

/*
 * The nodes of a new deployment or slot recover together, and a distant one is ready one round trip after the others.
 * A minority that has lost data takes too long to wait for.
 */
static bool is_joining(const struct redis_member *member)
{
    return member->state == QUORUM_NODE_CHECKING ||
           (member->state == QUORUM_NODE_RECOVERING && member->group->had_joint_recovery);
}

static bool is_connecting(const struct redis_server *server)
{
    if (server->down_reason[0] != '\0') {
        return false;
    }
    if (!conn_is_ready(&server->conn)) {
        return server->worker->store->topology->is_needed(server);
    }
    if (worker_server(server->worker, server->node, 0) == NULL) {
        return true; /* the cluster's slot map has not arrived yet */
    }
    for (const struct redis_member *member = server->members; member != NULL; member = member->next) {
        if (is_joining(member)) {
            return true;
        }
    }
    return false;
}

static void poll_servers(struct loop *loop, struct loop_timer *timer)
{
    struct redis_worker *worker = CONTAINER_OF(timer, struct redis_worker, startup_timer);
    const struct redis_server *server = worker_next_server(worker, NULL);
    while (server != NULL && !is_connecting(server)) {
        server = worker_next_server(worker, server);
    }
    if (server != NULL && mono_before(loop_now(loop), worker->startup_until)) {
        loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), STARTUP_POLL_MS));
        return;
    }
    worker->store->workers_connecting--;
    if (worker->store->has_opened) {
        health_post_status(worker->store);
    }
}

void redis_startup_begin(struct redis_worker *worker)
{
    if (worker->store->deployment.n_nodes == 1) {
        return; /* no write can skip the only node */
    }
    worker->store->workers_connecting++;
    worker->startup_until = mono_add_ms(loop_now(worker->loop), STARTUP_MAX_MS);
    worker->startup_timer.fire = poll_servers;
    poll_servers(worker->loop, &worker->startup_timer);
}

void redis_startup_stop(struct redis_worker *worker)
{
    loop_timer_stop(worker->loop, &worker->startup_timer);
}

static bool may_have_other_shards(const struct redis_worker *worker)
{
    return worker->store->deployment.shards > 1 && !worker->was_up;
}

/* Returns true if a first handshake is pending, which may show that the list of shards is wrong. */
static bool awaits_shards(const struct redis_worker *worker)
{
    const struct redis_server *server = worker_next_server(worker, NULL);
    while (server != NULL && (conn_is_ready(&server->conn) || server->down_reason[0] != '\0')) {
        server = worker_next_server(worker, server);
    }
    return server != NULL &&
           mono_before(loop_now(worker->loop), mono_add_ms(worker->groups[0]->created_at, STARTUP_MAX_MS));
}

bool redis_startup_found_other_shards(const struct redis_worker *worker)
{
    const struct redis_deployment *deployment = &worker->store->deployment;
    for (unsigned shard = 0; may_have_other_shards(worker) && shard < deployment->shards; shard++) {
        size_t n = 0;
        for (unsigned node = 0; node < deployment->n_nodes; node++) {
            n += worker_server(worker, node, shard)->conn.is_other_shard;
        }
        if (n > deployment->n_nodes / 2) {
            return true;
        }
    }
    return false;
}

bool redis_startup_delays(struct redis_worker *worker, const struct election_request *request)
{
    const struct redis_store *store = worker->store;
    if (may_have_other_shards(worker)) {
        return awaits_shards(worker);
    }
    bool may_exit_soon = store->options.is_private || worker->own_group != NULL;
    bool ends_lease = request->op == OP_RESIGN || request->op == OP_HANDOVER;
    if (!may_exit_soon || !ends_lease || worker->clusters == NULL || store->deployment.n_nodes == 1) {
        return false;
    }
    const struct redis_group *group = group_of(worker, request->kind, request->election);
    for (size_t i = 0; i < store->deployment.n_nodes; i++) {
        if (is_joining(&group->members[i])) {
            return mono_before(loop_now(worker->loop), mono_add_ms(group->created_at, STARTUP_MAX_MS));
        }
    }
    return false;
}
