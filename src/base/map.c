/*
 * Linear hashing (Litwin, 1980). There are `count` buckets, where mask + 1 <= count < 2 * mask + 2.
 *
 * A bucket's index is the low bits of the hash. A lookup first tries hash & (2 * mask + 1). If that bucket
 * does not exist yet, the lookup uses hash & mask, which is one bit shorter. For example, these are the
 * buckets in binary for count = 6 and mask = 3:
 *
 *     000 001  10  11 100 101        bucket 10 is split next, into 010 and 110
 *
 * An insertion splits at most one bucket, and a removal merges at most two pairs of buckets. The load factor
 * stays between 0.5 and 1.
 */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/map.h"

#include <assert.h>

#include "base/mem.h"

#define COUNT_MIN    ((size_t)8)
#define BUCKET_BYTES sizeof(void *)
/*
 * The maximum number of bucket merges per removal. To keep the load factor above 0.5, a shrinking map must
 * lose two buckets for each removed entry.
 */
#define MERGES_MAX 2

uint64_t str_hash(struct str s, uint64_t seed)
{
    return XXH3_64bits_withSeed(s.n > 0 ? s.p : "", s.n, seed);
}

void map_init(struct map *map)
{
    *map = (struct map){.buckets = NULL};
}

void map_fini(struct map *map)
{
    mem_free(map->buckets);
    map_init(map);
}

static size_t bucket_of(const struct map *map, uint64_t hash)
{
    size_t bucket = (size_t)hash & (2 * map->mask + 1);
    return bucket < map->count ? bucket : bucket & map->mask;
}

static struct map_node *find(struct map_node *node, uint64_t hash)
{
    while (node != NULL && node->hash != hash) {
        node = node->next;
    }
    return node;
}

struct map_node *map_first(const struct map *map, uint64_t hash)
{
    return map->count > 0 ? find(map->buckets[bucket_of(map, hash)], hash) : NULL;
}

struct map_node *map_next(const struct map_node *node, uint64_t hash)
{
    return find(node->next, hash);
}

static void allocate(struct map *map, size_t buckets)
{
    assert(buckets <= SIZE_MAX / BUCKET_BYTES);
    map->buckets = mem_realloc(map->buckets, buckets * BUCKET_BYTES);
    map->allocated = buckets;
}

/*
 * Adds one bucket by splitting an existing bucket. An entry moves to the new bucket if the bit just above
 * map->mask is set in its hash. The entries keep their relative order.
 */
static void split(struct map *map)
{
    if (map->count == map->allocated) {
        allocate(map, 2 * map->allocated);
    }
    size_t new_bucket = map->count++;
    size_t bit = map->mask + 1;
    struct map_node **low = &map->buckets[new_bucket - bit];
    struct map_node **high = &map->buckets[new_bucket];
    for (struct map_node *node = *low; node != NULL; node = node->next) {
        if ((node->hash & bit) != 0) {
            *high = node;
            high = &node->next;
        } else {
            *low = node;
            low = &node->next;
        }
    }
    *low = NULL;
    *high = NULL;
    if (map->count == 2 * bit) {
        map->mask = 2 * bit - 1;
    }
}

/* Reverses split(): appends the last bucket's entries to the bucket that it was split from. */
static void merge_last_bucket(struct map *map)
{
    if (map->count == map->mask + 1) {
        map->mask /= 2;
    }
    size_t last = --map->count;
    struct map_node **low = &map->buckets[last - (map->mask + 1)];
    while (*low != NULL) {
        low = &(*low)->next;
    }
    *low = map->buckets[last];
    if (map->count <= map->allocated / 4) {
        allocate(map, map->allocated / 2);
    }
}

void map_add(struct map *map, struct map_node *node, uint64_t hash)
{
    if (map->count == 0) {
        allocate(map, COUNT_MIN);
        map->count = COUNT_MIN;
        map->mask = COUNT_MIN - 1;
        memset(map->buckets, 0, COUNT_MIN * BUCKET_BYTES);
    }
    if (map->nodes >= map->count) {
        split(map);
    }
    struct map_node **bucket = &map->buckets[bucket_of(map, hash)];
    node->hash = hash;
    node->next = *bucket;
    *bucket = node;
    map->nodes++;
}

void map_remove(struct map *map, struct map_node *node)
{
    assert(map->count > 0);
    struct map_node **at = &map->buckets[bucket_of(map, node->hash)];
    while (*at != node) {
        assert(*at != NULL); /* fails if the node is not in this map */
        at = &(*at)->next;
    }
    *at = node->next;
    node->next = NULL;
    map->nodes--;
    for (int merges = 0; merges < MERGES_MAX && map->count > COUNT_MIN && map->nodes < map->count / 2;
         merges++) {
        merge_last_bucket(map);
    }
}

static uint64_t reverse_bits(uint64_t x)
{
    x = (x >> 1 & UINT64_C(0x5555555555555555)) | (x & UINT64_C(0x5555555555555555)) << 1;
    x = (x >> 2 & UINT64_C(0x3333333333333333)) | (x & UINT64_C(0x3333333333333333)) << 2;
    x = (x >> 4 & UINT64_C(0x0F0F0F0F0F0F0F0F)) | (x & UINT64_C(0x0F0F0F0F0F0F0F0F)) << 4;
    return __builtin_bswap64(x);
}

/*
 * The cursor is a hash with its bits reversed, as in Redis's SCAN. Each bucket then corresponds to one
 * contiguous range of cursor values. For example, the bucket for hashes that end in binary 01 corresponds to
 * the cursors that start with 10.
 *
 * Resizing the map only splits or joins these ranges, and never reorders them. A scan in cursor order
 * therefore skips no entry, even if the number of buckets changes between calls.
 */
uint64_t map_scan(const struct map *map, uint64_t cursor, void (*visit)(struct map_node *node, void *arg),
                  void *arg)
{
    if (map->count == 0) {
        return 0;
    }
    size_t bucket = bucket_of(map, reverse_bits(cursor));
    bool is_half = bucket > map->mask || bucket + map->mask + 1 < map->count;
    uint64_t bits = is_half ? 2 * (uint64_t)map->mask + 1 : map->mask;
    uint64_t last = reverse_bits(bucket) | ~reverse_bits(bits);
    struct map_node *next;
    for (struct map_node *node = map->buckets[bucket]; node != NULL; node = next) {
        next = node->next; /* visit() may free the node */
        visit(node, arg);
    }
    return last + 1; /* wraps to 0 after the last bucket */
}
