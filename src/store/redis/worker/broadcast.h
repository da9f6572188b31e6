/* Sends one command to every reachable node of a group and collects the replies. Leases do not use this; see store/redis/quorum. */
#pragma once

#include "store/redis/worker/state.h"

struct broadcast {
    struct redis_group *group;
    struct mono deadline;
    int64_t linger_ms; /* how long to wait for the other nodes once a majority has replied */
    /* Called for each reply that is not an error, until `done`. */
    void (*reply)(void *user, const struct resp_value *value);
    /* Called exactly once, possibly before broadcast_send() returns. `failure` is NULL if a majority replied. */
    void (*done)(void *user, const char *failure);
    void *user;
};

/* The struct is copied, and the arguments are needed only during the call. */
void broadcast_send(const struct broadcast *broadcast, const struct str *arguments, size_t n);

/* Sends a command to one server and ignores the reply. */
void broadcast_post(struct redis_server *server, const struct str *arguments, size_t n);

/* The source of a script for EVAL. Only for scripts that are the same in every edition. */
static inline struct str broadcast_script(enum redis_script_name name)
{
    return redis_scripts[name].edition[REDIS_EDITION_6].text;
}
