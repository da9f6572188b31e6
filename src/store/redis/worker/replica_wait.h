/*
 * Confirms with WAIT that a replica has received a write. WAIT blocks its connection, so it uses a second one, and
 * renewals never queue behind it. The server owns that connection. Use this module only on the server's thread.
 */
#pragma once

#include "base/list.h"
#include "store/redis/worker/server.h"

/* The caller owns the struct and the key, and keeps them until `done`. */
struct replica_wait {
    struct str key; /* the string key that was written */
    struct mono deadline;
    /* Called exactly once, possibly before replica_wait_start() returns. `failure` is NULL on success. */
    void (*done)(struct replica_wait *wait, const char *failure);

    /* --- private --- */
    struct list link;
    struct loop_timer timer;
    struct redis_replica_link *owner;
    struct mono connected_at; /* identifies the connection that carried the write */
    bool is_in_round;
};

/*
 * Call this when the server has acknowledged the write. It succeeds immediately if the server has no replica, or
 * forbids WAIT.
 */
void replica_wait_start(struct redis_server *server, struct replica_wait *wait);

/* server.c calls these with its own. `link` may be NULL. */
void replica_link_close(struct redis_replica_link *link);
bool replica_link_is_closed(const struct redis_replica_link *link);
void replica_link_free(struct redis_replica_link *link);
