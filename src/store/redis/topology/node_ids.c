#include "store/redis/topology/node_ids.h"

#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"

#define FIRST_SERVER 2 /* a range begins with its first and last slot */

/* An entry has the form [host, port, ID, ...]. */
uint64_t node_id_of(const struct resp_value *entry)
{
    bool has_id = entry->type == RESP_ARRAY && entry->n >= 3 && entry->items[2].type == RESP_STRING;
    return has_id ? str_hash(entry->items[2].str, 0) | 1 : 0;
}

static size_t length_of(const struct resp_value *value)
{
    return value->type == RESP_ARRAY ? value->n : 0;
}

static int compare_hashes(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

void node_ids_set(struct node_ids *ids, const struct resp_value *map)
{
    size_t capacity = 1;
    for (size_t i = 0; i < length_of(map); i++) {
        capacity += length_of(&map->items[i]);
    }
    mem_free(ids->hashes);
    *ids = (struct node_ids){.hashes = mem_alloc(capacity * sizeof *ids->hashes)};
    for (size_t i = 0; i < length_of(map); i++) {
        for (size_t j = FIRST_SERVER; j < length_of(&map->items[i]); j++) {
            ids->hashes[ids->n] = node_id_of(&map->items[i].items[j]);
            ids->n += ids->hashes[ids->n] != 0;
        }
    }
    qsort(ids->hashes, ids->n, sizeof *ids->hashes, compare_hashes);
}

void node_ids_copy(struct node_ids *ids, const struct node_ids *from)
{
    mem_free(ids->hashes);
    *ids = (struct node_ids){.hashes = mem_alloc((from->n + 1) * sizeof *ids->hashes), .n = from->n};
    for (size_t i = 0; i < from->n; i++) {
        ids->hashes[i] = from->hashes[i];
    }
}

void node_ids_fini(struct node_ids *ids)
{
    mem_free(ids->hashes);
}

bool node_ids_are_disjoint(const struct node_ids *a, const struct node_ids *b)
{
    bool are_disjoint = a->n > 0 && b->n > 0;
    for (size_t i = 0; are_disjoint && i < a->n; i++) {
        are_disjoint = bsearch(&a->hashes[i], b->hashes, b->n, sizeof *b->hashes, compare_hashes) == NULL;
    }
    return are_disjoint;
}
