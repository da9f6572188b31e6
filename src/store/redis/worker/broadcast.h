/*
 * Sends one command to every reachable node of a group and collects the replies. Leases do not use this module,
 * because the quorum protocol sends their commands. It allocates and frees its own state. Call it only on the
 * thread of the group's worker.
 */
#pragma once

#include "store/redis/worker/group.h"

struct broadcast {
    struct redis_group *group;
    struct mono deadline;
    int64_t linger_ms; /* how long to wait for the other nodes once a majority has replied */
    /* Called for each reply that is not an error and arrives before `done` is called. */
    void (*reply)(void *user, const struct resp_value *value);
    /* Called exactly once, possibly before broadcast_send() returns. `failure` is NULL if a majority replied. */
    void (*done)(void *user, const char *failure);
    void *user;
    /* If true, `reply` is also called after `done`, so `user` must outlive the store's connections. */
    bool accepts_late_replies;
    /* If true, a node that may lack checkpoints and options counts only if every node replies. */
    bool needs_intact_nodes;
};

/* Sends the command `argv` to the group's nodes. Both arguments need to stay valid only during this call. */
void broadcast_send(const struct broadcast *broadcast, struct resp_argv argv);
