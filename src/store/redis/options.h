/*
 * The settings of the Redis store (EA_REDIS_* in docs/reference/configuration.md). The caller passes them in
 * store_options.driver_options, and the store copies the struct when it opens.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * Selects what each URL describes: one server, a list of servers that divide the elections among them, or the
 * seeds of a Redis Cluster.
 */
enum redis_mode { REDIS_SINGLE, REDIS_SHARDING, REDIS_CLUSTER };

/* Selects how lease keys are named. store/redis/schema/keys.h shows the formats. */
enum redis_layout {
    REDIS_FLAT,
    /* The original form of the setting `kind`. It remains only for deployments that predate REDIS_SHARED. */
    REDIS_KIND,
    /*
     * The setting `kind`. Its lease keys and their placement match those of other election agents in every
     * mode.
     */
    REDIS_SHARED,
    /*
     * Use the stored layout. A new deployment gets REDIS_SHARED if it contains keys of other election agents,
     * and otherwise REDIS_FLAT.
     */
    REDIS_AUTO,
};

struct redis_options {
    enum redis_mode mode;
    enum redis_layout layout; /* REDIS_SHARED falls back to REDIS_KIND on an older deployment */
    const char *const *urls;  /* one for each node of the quorum */
    size_t n_urls;
    const char *prefix;
    int64_t operation_timeout_ms;
    /*
     * store.holdoff: with a single node, the shortest term that is assumed for a lease that may have been
     * lost
     */
    int64_t holdoff_ms;
    bool allow_eviction;
    /* Set if every candidate calls store_heartbeat(), so that lost campaigns need not be recorded. */
    bool heartbeats;
    bool old_servers; /* for tests: treat every server as older than Redis 7.0 */
    /* The paths of PEM files. If tls_ca is NULL, the system's CA certificates are used. */
    const char *tls_ca;
    const char *tls_cert;
    const char *tls_key;
    const char *tls_server_name; /* if NULL, the host of the URL is used */
    /*
     * If `other_prefix` is set, the store logs a warning when this election also has a leader under that key
     * prefix. The strings must outlive the store.
     */
    const char *other_prefix;
    const char *kind;
    const char *election;
};
