/* The slot map operations that ../worker/redirect.c needs. Other code uses ../worker/topology_ops.h. */
#pragma once

#include "store/redis/worker/state.h"

/* Finds or connects to another server in the cluster of `server`. NULL if the address is invalid. */
struct redis_server *cluster_server(struct redis_server *server, struct str host, uint64_t port);
void cluster_set_owner(struct redis_server *owner, unsigned slot);
