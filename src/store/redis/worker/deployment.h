/*
 * The validated settings that describe a Redis deployment: its URLs, TLS files and key names. The store and
 * `electctl doctor` both build their connections from it, so the doctor sees the servers as an agent does.
 *
 * The caller owns the struct. It does not change once the layout is set, and any thread may then read it.
 */
#pragma once

#include "store/redis/conn/command.h"
#include "store/redis/schema/keys.h"
#include "store/redis/schema/layout.h"

struct redis_deployment {
    struct redis_url urls[REDIS_NODES_MAX];
    size_t n_nodes;
    unsigned shards;          /* the number of shards; 1 unless the mode is sharding */
    struct tls_identity *tls; /* NULL if no URL uses TLS */
    struct redis_keys keys;
    char *prefix;
    char *channel; /* the pub/sub channel for leader changes and for messages between agents */
    /*
     * Each server stores which shard it holds, such as "2 of 3", under shard_position_key. With
     * `redis.key_layout: kind`, the value ends in " kind". A process that expects a different shard order or
     * key layout therefore fails its handshake.
     */
    char *shard_position_key;
    char shard_positions[REDIS_SERVERS_MAX][32];
    uint32_t *slot_tags; /* NULL unless the mode is cluster; see redis_slot_tags() */
};

/* `deployment` must be zeroed. Call deployment_fini() even if this fails. */
enum err deployment_init(struct redis_deployment *deployment, const struct redis_options *options,
                         struct error *error);
void deployment_fini(struct redis_deployment *deployment);

/* Sets the key layout, and the shard positions that depend on it. */
void deployment_set_layout(struct redis_deployment *deployment, enum redis_layout layout);

/* Returns the hash tag that places a key in `slot`, or 0 outside cluster mode. */
static inline uint32_t deployment_slot_tag(const struct redis_deployment *deployment, unsigned slot)
{
    return deployment->slot_tags != NULL ? deployment->slot_tags[slot] : 0;
}

/* Returns the options that all connections to a node share. The caller adds the loop and the callbacks. */
struct redis_conn_options deployment_conn_options(const struct redis_deployment *deployment,
                                                  const struct redis_options *options, unsigned node,
                                                  const struct redis_address *address);

/*
 * Encodes a call of probe.lua, which tries each command that elections need. `slot` matters only in a cluster.
 * Before Redis 7.0, PUBLISH is tried only if `doubts_publish` is set.
 */
void deployment_write_probe(const struct redis_deployment *deployment, const struct redis_conn *conn,
                            unsigned slot, bool doubts_publish, struct buf *out);

/*
 * Encodes a call of layout.lua, which returns the key layout that a server stores. If the server stores none,
 * the script first stores `proposal`. Pass LAYOUT_NONE to read without storing anything.
 */
void deployment_write_layout(const struct redis_deployment *deployment, enum layout_value proposal,
                             struct buf *out);
