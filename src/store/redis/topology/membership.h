/*
 * Chooses the Redis Cluster that a URL stands for (seed_vote.h), and closes connections to servers of any other.
 * Leases there would not exclude those in the chosen cluster. The layout probe and each worker have one instance for
 * each URL, which they own and use only on their loop's thread.
 */
#pragma once

#include "store/redis/topology/node_ids.h"
#include "store/redis/worker/state.h"

#define MEMBERSHIP_NO_SEED SIZE_MAX
#define MEMBERSHIP_NO_SLOTS_TEXT \
    "the cluster has no slots assigned; add this server to the cluster, or list other seeds in redis.urls"

struct cluster_membership;

struct membership_options {
    struct redis_worker *worker;
    unsigned node;
    /* Optional. The IDs of a cluster that the process has already chosen. They are copied. */
    const struct node_ids *ids;
    /* If set, the instance has its own connection to each seed, and the caller's connections do not vote. */
    bool connects_to_seeds;
    /* Called when the seed behind `conn` has led to the first cluster, or to one that replaces it. */
    void (*on_chosen)(void *user, struct redis_conn *conn);
    void *user;
};

struct cluster_membership *membership_new(const struct membership_options *options);

/* Call membership_free() only once membership_is_closed() returns true and the caller's connections have closed. */
void membership_close(struct cluster_membership *membership);
bool membership_is_closed(const struct cluster_membership *membership);
void membership_free(struct cluster_membership *membership);

/* Returns NULL until a cluster is chosen. After membership_close(), any thread may call this. */
const struct node_ids *membership_ids(const struct cluster_membership *membership);

/* Returns true if the seed has led to another cluster since it last led to the chosen one. */
bool membership_is_foreign(const struct cluster_membership *membership, size_t seed);

/*
 * Call these from a connection's callbacks. `seed` is the index of its address in the URL, or MEMBERSHIP_NO_SEED.
 * Once a cluster is chosen, a connection to another one closes before the reply to any later command.
 */
void membership_on_up(struct cluster_membership *membership, struct redis_conn *conn, size_t seed);
void membership_on_down(struct cluster_membership *membership, const struct redis_conn *conn, size_t seed);

/* Checks a slot map that the caller has requested. If it is the chosen cluster's, keeps its IDs and returns true. */
bool membership_accept_map(struct cluster_membership *membership, const struct redis_conn *conn,
                           const struct resp_value *map);

/* Requests the slot map of each server whose cluster is still unknown. A timer also does that. */
void membership_recheck(struct cluster_membership *membership);
