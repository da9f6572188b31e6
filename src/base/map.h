/*
 * An intrusive hash map that uses linear hashing. It grows and shrinks one bucket at a time, so there is no
 * rehash pause even with millions of entries. It is not thread-safe.
 *
 * The caller owns the entries and embeds a `struct map_node` in each. The caller also computes the hash, with
 * str_hash() and a random seed against collision attacks, and compares the keys:
 *
 *     for (struct map_node *n = map_first(&map, hash); n != NULL; n = map_next(n, hash)) {
 *         struct x *x = CONTAINER_OF(n, struct x, node);
 *         if (str_eq(x->key, key)) ...
 *     }
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

struct map_node {
    struct map_node *next; /* the next node in the same bucket */
    uint64_t hash;
};

struct map {
    struct map_node **buckets;
    size_t allocated; /* capacity of `buckets` */
    size_t count;     /* buckets in use */
    size_t mask;      /* largest power of two <= count, minus 1 */
    size_t nodes;
};

/* Returns the seeded XXH3 hash of `s`. */
uint64_t str_hash(struct str s, uint64_t seed);

/* Initializes an empty map. Nothing is allocated until the first insertion. */
void map_init(struct map *map);

/* Frees the table, not the entries. */
void map_fini(struct map *map);

/* Return the first and the next node with exactly this hash, or NULL. */
struct map_node *map_first(const struct map *map, uint64_t hash);
struct map_node *map_next(const struct map_node *node, uint64_t hash);

/* Inserts `node` and sets node->hash. The caller must ensure that the key is not in the map yet. */
void map_add(struct map *map, struct map_node *node, uint64_t hash);

/* `node` must be in the map. */
void map_remove(struct map *map, struct map_node *node);

/*
 * Calls `visit` for each entry of one bucket, like Redis's SCAN. To iterate over the whole map, start with
 * cursor 0 and pass each returned cursor to the next call. The scan is complete when the result is 0.
 *
 * The map may change between calls. An entry that is in the map during the whole scan is visited at least
 * once. It can be visited again only if the map shrinks. `visit` is allowed to remove the entry that it
 * receives, but must not remove any other entry.
 */
uint64_t map_scan(const struct map *map, uint64_t cursor, void (*visit)(struct map_node *node, void *arg),
                  void *arg);
