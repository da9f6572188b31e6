/*
 * The node IDs in a slot map. An address does not identify a server of a Redis Cluster, because a restarted
 * server can get another one, and its former address can pass to a server of any cluster. The functions perform
 * no I/O. The caller owns the struct, which starts zeroed.
 */
#pragma once

#include "store/redis/conn/resp.h"

struct node_ids {
    uint64_t *hashes;
    size_t n;
};

/* Returns a hash of the ID in a map's entry for one server, or 0 if the entry has none. */
uint64_t node_id_of(const struct resp_value *entry);

/* Replaces the IDs with those of all primaries and replicas in `map`, a reply to CLUSTER SLOTS. */
void node_ids_set(struct node_ids *ids, const struct resp_value *map);
void node_ids_copy(struct node_ids *ids, const struct node_ids *from);
void node_ids_fini(struct node_ids *ids);

/* Returns true if both sides have IDs, and none in common. */
bool node_ids_are_disjoint(const struct node_ids *a, const struct node_ids *b);
