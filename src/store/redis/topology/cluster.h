/* The slot map operations that ../worker/redirect.c needs. Other code uses ../worker/topology_ops.h. */
#pragma once

#include "store/redis/worker/state.h"

/* Finds or connects to another server in the cluster of `server`. NULL if the address is invalid. */
struct redis_server *cluster_server(struct redis_server *server, struct str host, uint64_t port);
void cluster_set_owner(struct redis_server *owner, unsigned slot);

struct slot_range {
    unsigned first;
    unsigned last;
    struct str host;
    uint16_t port;
};
void cluster_request_slots(struct redis_conn *conn, redis_reply_fn *callback, void *user);
bool cluster_read_range(const struct resp_value *item, struct slot_range *out);
