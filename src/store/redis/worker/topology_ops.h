/*
 * Maps a lane's groups to servers. ../topology/static.c uses the configured addresses, and ../topology/cluster.c follows a Redis
 * Cluster's slot map. A Sentinel URL is a static address that each connection resolves (conn/sentinel.h).
 */
#pragma once

#include <stdbool.h>

struct redis_error;
struct redis_worker;
struct redis_server;

struct redis_topology_ops {
    /* Creates the lane's first servers and groups. */
    void (*open)(struct redis_worker *worker);
    /* Called after the servers are freed, even if the lane never opened. */
    void (*close)(struct redis_worker *worker);
    /* The server of `node` for a shard or slot; NULL if unknown. */
    struct redis_server *(*server_for)(const struct redis_worker *worker, unsigned node, unsigned group);
    /* Iterates over the servers of an open lane. NULL starts and ends the iteration. */
    struct redis_server *(*next_server)(const struct redis_worker *worker, const struct redis_server *server);
    /* True if the groups that exist from the start have a quorum. */
    bool (*is_up)(const struct redis_worker *worker);
    /* True if elections depend on this server, so that its failure is worth reporting. */
    bool (*is_needed)(const struct redis_server *server);
    void (*on_up)(struct redis_server *server);
    void (*on_error)(struct redis_server *server, const struct redis_error *error);
};

extern const struct redis_topology_ops redis_topology_static;
extern const struct redis_topology_ops redis_topology_cluster;
