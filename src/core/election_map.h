/*
 * A hash map keyed by kind and election name.
 *
 * An entry is a struct of the caller whose first member is a struct election_key. The caller owns the entries
 * and frees each one after removing it. The map is not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/map.h"
#include "base/str.h"

struct election_key {
    struct map_node node;
    struct str kind;
    struct str election;
};

struct election_map {
    struct map table;
    uint64_t seed;
};

/* Hashes the name of an election. With a random seed, clients cannot choose names that collide. */
static inline uint64_t election_hash(struct str kind, struct str election, uint64_t seed)
{
    return str_hash(election, str_hash(kind, seed));
}

void election_map_init(struct election_map *map, uint64_t seed);

/* Frees the hash table, but not the entries. */
void election_map_fini(struct election_map *map);

static inline size_t election_map_size(const struct election_map *map)
{
    return map->table.nodes;
}

/* Returns the election's entry, or NULL if there is none. */
void *election_map_find(const struct election_map *map, struct str kind, struct str election);

/*
 * Allocates a zeroed entry of `size` bytes, adds it to the map and returns it. The election must not be in the
 * map yet. The names are copied into the same allocation, so one mem_free() releases the entry and its names.
 */
void *election_map_add(struct election_map *map, size_t size, struct str kind, struct str election);

/* Removes an entry from the map without freeing it. */
void election_map_remove(struct election_map *map, struct election_key *key);

/*
 * Calls `visit` for every entry. The callback may remove and free the entry that it was given, but must not
 * change the map otherwise. If it removes entries, some of the remaining ones may be visited twice.
 */
void election_map_for_each(const struct election_map *map, void (*visit)(void *entry, void *arg), void *arg);
