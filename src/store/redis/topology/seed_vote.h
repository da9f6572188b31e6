/*
 * Decides when a process follows the seeds of a URL to a Redis Cluster. DESIGN.md explains the rules. The functions
 * perform no I/O, and the caller owns the structs.
 */
#pragma once

#include "store/redis/topology/node_ids.h"

/* How long a new process waits for seeds that have neither replied nor failed. It equals the connect timeout. */
#define SEED_PENDING_WAIT_MS INT64_C(1000)
/* After an outage, a reachable server is connected again within this time: a timeout, a backoff and a handshake. */
#define SEED_RECONNECT_WAIT_MS INT64_C(3000)
#define SEED_LOSES             INT64_C(-1)

enum seed_state {
    SEED_PENDING,
    SEED_FAILED, /* it is unreachable, or has no slot map */
    SEED_OWN,    /* it leads to the cluster in use */
    SEED_OTHER,  /* it leads to another cluster, or none is in use */
};

struct seed_vote {
    struct node_ids ids; /* of its slot map, with SEED_OTHER */
    enum seed_state state;
    bool is_partial; /* its slot map lacks some slots */
    bool has_failed; /* at any time */
    bool is_foreign; /* the cluster in use has responded while this seed led to another */
};

enum own_cluster {
    OWN_CLUSTER_NONE,   /* the process has not chosen a cluster yet */
    OWN_CLUSTER_SILENT, /* none of its servers responds */
    OWN_CLUSTER_RESPONDS,
};

/*
 * Returns how long the cluster of `seed`, one of `seeds`, must keep winning the vote before the process uses it, or
 * SEED_LOSES. `had_majority` is true if more than half of the seeds have led to the cluster in use.
 */
int64_t seed_vote_wait_ms(const struct seed_vote *seed, const struct seed_vote *seeds, size_t n,
                          enum own_cluster own, bool had_majority);

/*
 * Returns how long these votes must last before the process stops using its cluster, because other processes may use
 * another one, or SEED_LOSES.
 */
int64_t seed_vote_doubt_ms(const struct seed_vote *seeds, size_t n, bool had_majority);
