/* A set of the slots of a Redis Cluster. The functions perform no I/O. The caller owns the struct, which starts zeroed. */
#pragma once

#include "store/redis/schema/keys.h"

struct slot_set {
    uint8_t bits[REDIS_SLOTS / 8];
};

static inline void slot_set_add(struct slot_set *set, unsigned slot)
{
    set->bits[slot / 8] |= (uint8_t)(1U << (slot % 8));
}

static inline bool slot_set_has(const struct slot_set *set, unsigned slot)
{
    return (set->bits[slot / 8] & (1U << (slot % 8))) != 0;
}

/* Adds the slots that a server is moving to another one. `nodes` is its reply to CLUSTER NODES. */
void slot_set_add_migrating(struct slot_set *set, struct str nodes);
