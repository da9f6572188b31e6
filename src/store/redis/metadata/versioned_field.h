/*
 * A string that all processes share through Redis. Each node stores it with a version number, as a field of
 * the hash that holds the node's own state (the node key). The highest version wins. The hash is on the first
 * shard, or in slot 0 of a Redis Cluster. Every read also writes the highest known version, which repairs
 * nodes that missed a write or lost data.
 *
 * The caller owns the struct, which must outlive the store's connections. Use it only on worker 0.
 */
#pragma once

#include "store/redis/worker/state.h"

struct versioned_field {
    uint64_t version; /* the highest version seen, or 0 if there is none */
    char text[STORE_STANDBY_STATE_BYTES];
    /* Called when versioned_field_exchange() completes. `ok` is true if a majority of the nodes replied. */
    void (*done)(void *user, bool ok);
    void *user;
};

/*
 * Synchronizes *field with the hash field `name` on each node. A node with a lower version stores
 * field->text. If a node has a higher version, its version and text are copied to *field. Calls field->done
 * once, possibly before returning.
 */
void versioned_field_exchange(struct redis_store *store, struct versioned_field *field, struct str name);
