/*
 * The settings of the Redis store (EA_REDIS_* in docs/reference/configuration.md). The caller passes them in
 * store_options.driver_options, and the store copies the struct when it opens.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/*
 * On PostgreSQL, this key prefix selects the same tables as the default. On Redis it is another store, so omitting
 * it would elect second leaders and run jobs again.
 */
#define REDIS_SCHEMA_PREFIX "election.ela"

/*
 * Selects what each URL describes: one server, a list of servers that divide the elections among them, or the
 * seeds of a Redis Cluster.
 */
enum redis_mode { REDIS_SINGLE, REDIS_SHARDING, REDIS_CLUSTER };

/* Selects how lease keys are named. store/redis/schema/keys.h shows the formats. */
enum redis_layout {
    REDIS_FLAT,
    /*
     * A legacy layout, used only by deployments that early releases created with `redis.key_layout: kind`. It
     * places elections on different shards and slots than REDIS_SHARED does.
     */
    REDIS_KIND,
    /*
     * Selected by `redis.key_layout: kind`. Lease keys have the same names, shards and slots as in
     * third-party election agents, so this agent can share a Redis deployment with them.
     */
    REDIS_SHARED,
    /*
     * Use the layout that is stored in Redis. A new deployment gets REDIS_SHARED if it contains keys of
     * third-party election agents, and otherwise REDIS_FLAT.
     */
    REDIS_AUTO,
};

struct redis_options {
    enum redis_mode mode;
    /*
     * If this is REDIS_SHARED but Redis already uses the legacy layout REDIS_KIND, the store uses REDIS_KIND.
     */
    enum redis_layout layout;
    /*
     * With REDIS_AUTO and store_options.read_only, a Redis without keys appears empty until another process stores
     * the layout. The caller must not write, not even the standby state.
     */
    bool waits_for_layout;
    const char *const *urls; /* one for each node of the quorum */
    size_t n_urls;
    const char *prefix;
    /* The user has not chosen `prefix`. The store is then not created beside one with REDIS_SCHEMA_PREFIX. */
    bool has_default_prefix;
    int64_t operation_timeout_ms;
    /*
     * The setting store.holdoff: the minimum wait before new leases are granted, after a deployment's only
     * node may have lost data.
     */
    int64_t holdoff_ms;
    bool allow_eviction;
    /*
     * True if every candidate calls store_heartbeat(). The store then does not need to record the losers of
     * campaigns in order to list the candidates.
     */
    bool heartbeats;
    bool old_servers; /* for tests: treat every server as older than Redis 7.0 */
    /* The paths of PEM files. If tls_ca is NULL, the system's CA certificates are used. */
    const char *tls_ca;
    const char *tls_cert;
    const char *tls_key;
    const char *tls_server_name; /* if NULL, the host of the URL is used */
    /*
     * Optional. The election of a process that uses only one. In a Redis Cluster, the store's status then
     * depends only on that election's slot. The strings must outlive the store.
     */
    const char *kind;
    const char *election;
    /*
     * Optional. Detects processes that use different key prefixes by mistake. The store logs a warning if that
     * election also has a leader under `other_prefix`. The string must outlive the store.
     */
    const char *other_prefix;
};
