#include "core/election_map.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

void election_map_init(struct election_map *map, uint64_t seed)
{
    map_init(&map->table);
    map->seed = seed;
}

void election_map_fini(struct election_map *map)
{
    map_fini(&map->table);
}

void *election_map_find(const struct election_map *map, struct str kind, struct str election)
{
    uint64_t hash = election_hash(kind, election, map->seed);
    for (struct map_node *node = map_first(&map->table, hash); node != NULL; node = map_next(node, hash)) {
        struct election_key *key = CONTAINER_OF(node, struct election_key, node);
        if (str_eq(key->election, election) && str_eq(key->kind, kind)) {
            return key;
        }
    }
    return NULL;
}

static struct str copy_name(char *to, struct str name)
{
    if (name.n > 0) {
        memcpy(to, name.p, name.n);
    }
    return str_from(to, name.n);
}

void *election_map_add(struct election_map *map, size_t size, struct str kind, struct str election)
{
    assert(size >= sizeof(struct election_key));
    struct election_key *key = mem_zalloc(size + kind.n + election.n);
    char *names = (char *)key + size;
    key->kind = copy_name(names, kind);
    key->election = copy_name(names + kind.n, election);
    map_add(&map->table, &key->node, election_hash(kind, election, map->seed));
    return key;
}

void election_map_remove(struct election_map *map, struct election_key *key)
{
    map_remove(&map->table, &key->node);
}

struct election_visitor {
    void (*visit)(void *entry, void *arg);
    void *arg;
};

static void visit_node(struct map_node *node, void *arg)
{
    const struct election_visitor *visitor = arg;
    visitor->visit(CONTAINER_OF(node, struct election_key, node), visitor->arg);
}

void election_map_for_each(const struct election_map *map, void (*visit)(void *entry, void *arg), void *arg)
{
    struct election_visitor visitor = {visit, arg};
    uint64_t cursor = 0;
    do {
        cursor = map_scan(&map->table, cursor, visit_node, &visitor);
    } while (cursor != 0);
}
