/*
 * Recognizes a primary that has been replaced. A promotion starts a higher timeline, so a writable server of the
 * same cluster on a lower one is a former primary that was not fenced.
 *
 * libelection opens a store for each election, so the highest timeline of each cluster is kept process-wide.
 */
#include <inttypes.h>
#include <pthread.h>

#include "base/log.h"
#include "base/map.h"
#include "store/postgres/internal.h"

static struct pg_cluster {
    uint64_t id;
    uint32_t timeline;
    uint64_t endpoint;   /* where that timeline's primary was reached */
    struct mono used_at; /* see last_use() */
} clusters[32];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Includes the URL's hosts, because a copy of the cluster elsewhere keeps the system identifier. */
static uint64_t cluster_id(const struct postgres *pg, const struct pg_server *server)
{
    uint64_t id = server->system_id;
    for (size_t i = 0; i < pg->target.n_hosts; i++) {
        id = str_hash(str_of(pg->target.hosts[i].label), id);
    }
    return id;
}

/* A host name with a single address is one endpoint, even if that address changes. */
static uint64_t endpoint_of(const struct pg_connection *c)
{
    return str_hash(str_of(c->n_addresses > 1 ? c->addresses[c->address] : ""),
                    str_hash(str_of(c->host->label), 0));
}

/* Returns the cluster's entry, or else the least recently used one. */
static struct pg_cluster *find(uint64_t id)
{
    struct pg_cluster *oldest = clusters;
    for (struct pg_cluster *cluster = clusters; cluster < clusters + ARRAY_LENGTH(clusters); cluster++) {
        if (cluster->id == id) {
            return cluster;
        }
        oldest = mono_before(cluster->used_at, oldest->used_at) ? cluster : oldest;
    }
    return oldest;
}

/*
 * Returns a time by which the primary had stopped, if its connection has failed. A message can fail long after it
 * was sent. An idle connection shows that the server was running until it closed, seconds after the last poll.
 */
static struct mono last_use(const struct postgres *pg)
{
    return pg->connection.lost_while_idle ? loop_now(pg->cas.loop) : pg->sent_at;
}

void pg_timeline_record(const struct postgres *pg)
{
    uint64_t id = cluster_id(pg, &pg->server);
    (void)pthread_mutex_lock(&lock);
    struct pg_cluster *cluster = find(id);
    if (pg->server.timeline > 0 && (cluster->id != id || pg->server.timeline >= cluster->timeline)) {
        *cluster = (struct pg_cluster){.id = id,
                                       .timeline = pg->server.timeline,
                                       .endpoint = endpoint_of(&pg->connection),
                                       .used_at = last_use(pg)};
    }
    (void)pthread_mutex_unlock(&lock);
}

bool pg_timeline_admits(struct postgres *pg, const struct pg_connection *connection,
                        const struct pg_server *server, struct pg_failure *failure)
{
    uint64_t id = cluster_id(pg, server);
    (void)pthread_mutex_lock(&lock);
    struct pg_cluster *cluster = find(id);
    uint32_t highest = cluster->id == id ? cluster->timeline : 0;
    bool is_replaced = server->timeline > 0 && server->timeline < highest;
    /* A server that was started in the newer primary's place, after its last use, is a restored backup. */
    if (is_replaced && !pg_is_up(&pg->state) && cluster->endpoint == endpoint_of(connection) &&
        server->uptime_ms < mono_sub(loop_now(pg->cas.loop), cluster->used_at) / 1000) {
        cluster->timeline = server->timeline;
        is_replaced = false;
    }
    (void)pthread_mutex_unlock(&lock);
    if (!is_replaced) {
        return true;
    }
    if (strcmp(pg->replaced_started, server->started) != 0) {
        memcpy(pg->replaced_started, server->started, sizeof pg->replaced_started);
        log_warning("postgres", "skipping a former PostgreSQL primary that still accepts writes; stop it",
                    LOG_TEXT("host", connection->host->label));
    }
    pg_failure_set(failure, PG_TRANSIENT,
                   "former primary: its timeline %" PRIu32 " was replaced by %" PRIu32
                   "; stop this server, or restart this process if the rollback is intended",
                   server->timeline, highest);
    return false;
}
