/* What the Redis store is told by configuration (docs/reference/configuration.md, EA_REDIS_*). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* What a URL is: one server; a group of servers that share the elections; the seeds of a Redis Cluster. */
enum redis_mode { REDIS_SINGLE, REDIS_SHARDING, REDIS_CLUSTER };

/* Where the lease of the default kind lies: see store/redis/schema/keys.h. */
enum redis_layout {
    REDIS_FLAT,
    REDIS_KIND,   /* only in deployments older than SHARED; a user who sets `kind` gets SHARED */
    REDIS_SHARED, /* as KIND, and shared with other election agents in every mode */
    REDIS_AUTO, /* what the deployment has; a fresh one takes SHARED beside other agents' leases, else FLAT */
};

struct redis_options {
    enum redis_mode mode;
    enum redis_layout layout; /* SHARED: KIND where the deployment is older than that */
    const char *const *urls;  /* a node of the quorum each */
    size_t n_urls;
    const char *prefix;
    int64_t operation_timeout_ms;
    int64_t
        holdoff_ms; /* store.holdoff: with one node, the shortest term assumed for a lease that may be lost */
    bool allow_eviction;
    bool
        heartbeats; /* every candidate tells of itself by store_heartbeat(): who loses need not be told of besides */
    bool old_servers;   /* treat every server as one before 7.0; for tests */
    const char *tls_ca; /* NULL: the system's; files in PEM */
    const char *tls_cert;
    const char *tls_key;
    const char *tls_server_name; /* NULL: the host of the URL */
    /* A warning is logged if this election also has a leader under `other_prefix`. NULL: none. They outlive the store. */
    const char *other_prefix;
    const char *kind;
    const char *election;
};
