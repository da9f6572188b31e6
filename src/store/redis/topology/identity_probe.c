/*
 * Detects that one configured address reaches several Redis servers, for example behind a load balancer or
 * after a failover. Long-lived connections cannot reveal this, because they can all stay on the same server.
 * A separate probe connection therefore reconnects periodically. Each handshake passes the identity of the
 * server that it reached to conn/lineage.c.
 */
#include <string.h>

#include "base/mem.h"
#include "store/redis/topology/topology.h"

#define INTERVAL_MS INT64_C(30000)
/*
 * The probe interval for a server with replicas. It is shorter because after a failover, existing connections
 * may stay open to the former primary.
 */
#define REPLICATED_INTERVAL_MS INT64_C(2000)
/*
 * How often and how many times to probe in quick succession. This is done at startup, and after a probe
 * reaches a different server than the main connection.
 */
#define FAST_INTERVAL_MS INT64_C(500)
#define FAST_PROBES      5

struct identity_probe {
    struct redis_conn conn;
    struct redis_server *server;
    unsigned fast_probes_left;
};

static enum err on_identified(struct redis_conn *conn, struct error *error)
{
    struct identity_probe *probe = conn->options.user;
    probe->fast_probes_left -= probe->fast_probes_left > 0;
    if (strcmp(conn->hello.run_id, probe->server->conn.hello.run_id) != 0) {
        /*
         * The probe and the main connection reached different servers. Check the main connection again. If
         * its server still responds, two running servers share this address.
         */
        conn_recheck(&probe->server->conn);
        probe->fast_probes_left = FAST_PROBES;
    }
    conn->options.probe_interval_ms = probe->fast_probes_left > 0 ? FAST_INTERVAL_MS
                                      : conn->replicated          ? REPLICATED_INTERVAL_MS
                                                                  : INTERVAL_MS;
    return EA_OK;
}

/* Does nothing, because the server's main connection reports failures. */
static void on_probe_down(struct redis_conn *conn, const char *reason) {}

void identity_probes_open(struct redis_worker *worker)
{
    struct redis_store *store = worker->store;
    size_t n = store->deployment.n_nodes * store->deployment.shards;
    worker->identity_probes = mem_zalloc(n * sizeof *worker->identity_probes);
    for (size_t i = 0; i < n; i++) {
        struct redis_conn_options options =
            redis_conn_options(worker, worker->servers[i]->node, worker->servers[i]->address);
        if (options.resolver != NULL) {
            continue;
        }
        struct identity_probe *probe = &worker->identity_probes[worker->n_identity_probes++];
        probe->server = worker->servers[i];
        probe->fast_probes_left = FAST_PROBES;
        options.probe_interval_ms = FAST_INTERVAL_MS;
        options.admit = on_identified;
        options.down = on_probe_down;
        options.user = probe;
        conn_init(&probe->conn, &options);
    }
}

void identity_probes_close(struct redis_worker *worker)
{
    for (size_t i = 0; i < worker->n_identity_probes; i++) {
        conn_close(&worker->identity_probes[i].conn);
    }
}

bool identity_probes_are_closed(const struct redis_worker *worker)
{
    for (size_t i = 0; i < worker->n_identity_probes; i++) {
        if (!conn_is_closed(&worker->identity_probes[i].conn)) {
            return false;
        }
    }
    return true;
}

void identity_probes_free(struct redis_worker *worker)
{
    for (size_t i = 0; i < worker->n_identity_probes; i++) {
        conn_fini(&worker->identity_probes[i].conn);
    }
    mem_free(worker->identity_probes);
}
