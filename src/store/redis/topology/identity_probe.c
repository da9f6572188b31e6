/*
 * Verifies that no server has two addresses. Long-lived connections may all stay on one backend of a load
 * balancer, or on a former primary, so a scout connection reconnects periodically and reports to conn/lineage.c.
 */
#include <string.h>

#include "base/mem.h"
#include "store/redis/worker/state.h"

#define SCOUT_MS      INT64_C(30000)
#define REPLICATED_MS INT64_C(2000) /* a failover does not always close existing connections */
/* At the start, and when it met another server than the one that we use: more of them sooner. */
#define EAGER_MS INT64_C(500)
#define EAGER    5

enum err redis_identity_refuse_same(const char *other, struct error *error)
{
    return error_set(error, EA_UNAVAILABLE,
                     "duplicate node: this is the same server as %s; correct redis.urls", other);
}

enum err redis_identity_admit(struct redis_conn *conn, struct error *error)
{
    const struct redis_server *server = conn->options.user;
    for (const struct redis_server *other = worker_next_server(server->worker, NULL); other != NULL;
         other = worker_next_server(server->worker, other)) {
        /* Of the names of one cluster's servers several may be of one, which is not two nodes. */
        if (other->node != server->node && conn_is_ready(&other->conn) &&
            strcmp(other->conn.hello.run_id, conn->hello.run_id) == 0) {
            return redis_identity_refuse_same(server_name(other), error);
        }
    }
    return EA_OK;
}

/* --- scouts --- */

struct redis_scout {
    struct redis_conn conn;
    struct redis_server *server;
    unsigned eager; /* so many more */
};

static enum err scout_saw(struct redis_conn *conn, struct error *error)
{
    struct redis_scout *scout = conn->options.user;
    scout->eager -= scout->eager > 0;
    if (strcmp(conn->hello.run_id, scout->server->conn.hello.run_id) != 0) {
        conn_recheck(&scout->server->conn); /* does the other one live as well? */
        scout->eager = EAGER;
    }
    conn->options.scout_ms = scout->eager > 0 ? EAGER_MS : conn->replicated ? REPLICATED_MS : SCOUT_MS;
    return EA_OK;
}

static void scout_down(struct redis_conn *conn, const char *reason) {
} /* the server's own connection tells it */

void redis_identity_scouts_open(struct redis_worker *worker)
{
    struct redis_store *store = worker->store;
    size_t n = store->n_nodes * store->shards;
    worker->scouts = mem_zalloc(n * sizeof *worker->scouts);
    for (size_t i = 0; i < n; i++) {
        struct redis_conn_options options =
            redis_conn_options(worker, worker->servers[i]->node, worker->servers[i]->address);
        if (options.resolver != NULL) {
            continue;
        }
        struct redis_scout *scout = &worker->scouts[worker->n_scouts++];
        scout->server = worker->servers[i];
        scout->eager = EAGER;
        options.scout_ms = EAGER_MS;
        options.admit = scout_saw;
        options.down = scout_down;
        options.user = scout;
        conn_init(&scout->conn, &options);
    }
}

void redis_identity_scouts_close(struct redis_worker *worker)
{
    for (size_t i = 0; i < worker->n_scouts; i++) {
        conn_close(&worker->scouts[i].conn);
    }
}

bool redis_identity_scouts_are_closed(const struct redis_worker *worker)
{
    for (size_t i = 0; i < worker->n_scouts; i++) {
        if (!conn_is_closed(&worker->scouts[i].conn)) {
            return false;
        }
    }
    return true;
}

void redis_identity_scouts_free(struct redis_worker *worker)
{
    for (size_t i = 0; i < worker->n_scouts; i++) {
        conn_fini(&worker->scouts[i].conn);
    }
    mem_free(worker->scouts);
}
