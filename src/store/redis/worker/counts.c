#include "store/redis/worker/counts.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define SWEEP_BUCKETS 64
#define SLAB_KEEP     64

struct counted_lease {
    struct map_node node;
    struct mono until;
    unsigned kind;
};

void redis_counts_init(struct redis_counts *counts)
{
    memset(counts, 0, sizeof *counts);
    if (uv_mutex_init(&counts->lock) != 0) {
        abort();
    }
    map_init(&counts->leases);
    slab_init(&counts->entries, sizeof(struct counted_lease), SLAB_KEEP);
}

static void remove_entry(struct redis_counts *counts, struct counted_lease *entry)
{
    uv_mutex_lock(&counts->lock);
    counts->kinds[entry->kind].elections--;
    uv_mutex_unlock(&counts->lock);
    map_remove(&counts->leases, &entry->node);
    slab_free(&counts->entries, entry);
}

static void remove_node(struct map_node *node, void *arg)
{
    remove_entry(arg, CONTAINER_OF(node, struct counted_lease, node));
}

void redis_counts_fini(struct redis_counts *counts)
{
    uint64_t cursor = 0;
    do {
        cursor = map_scan(&counts->leases, cursor, remove_node, counts);
    } while (cursor != 0 || counts->leases.nodes > 0);
    map_fini(&counts->leases);
    slab_fini(&counts->entries);
    uv_mutex_destroy(&counts->lock);
}

static struct counted_lease *find(const struct redis_counts *counts, uint64_t hash)
{
    struct map_node *node = map_first(&counts->leases, hash);
    return node != NULL ? CONTAINER_OF(node, struct counted_lease, node) : NULL;
}

/* Finds or adds a kind. Returns REDIS_COUNTS_KINDS_MAX if the table is full. The caller holds the lock. */
static unsigned kind_index(struct redis_counts *counts, struct str kind)
{
    for (unsigned i = 0; i < counts->n_kinds; i++) {
        if (str_eq((struct str){counts->kinds[i].kind, counts->kinds[i].n}, kind)) {
            return i;
        }
    }
    if (counts->n_kinds < REDIS_COUNTS_KINDS_MAX) {
        memcpy(counts->kinds[counts->n_kinds].kind, kind.p, kind.n);
        counts->kinds[counts->n_kinds].n = (uint8_t)kind.n;
        return counts->n_kinds++;
    }
    return REDIS_COUNTS_KINDS_MAX;
}

void redis_counts_put(struct redis_counts *counts, uint64_t hash, struct str kind, struct mono until)
{
    struct counted_lease *entry = find(counts, hash);
    if (entry != NULL) {
        entry->until = until;
        return;
    }
    uv_mutex_lock(&counts->lock);
    unsigned index = kind_index(counts, kind);
    if (index < REDIS_COUNTS_KINDS_MAX) {
        counts->kinds[index].elections++;
    }
    uv_mutex_unlock(&counts->lock);
    if (index == REDIS_COUNTS_KINDS_MAX) {
        return;
    }
    entry = slab_alloc(&counts->entries);
    *entry = (struct counted_lease){.until = until, .kind = index};
    map_add(&counts->leases, &entry->node, hash);
}

void redis_counts_remove(struct redis_counts *counts, uint64_t hash)
{
    struct counted_lease *entry = find(counts, hash);
    if (entry != NULL) {
        remove_entry(counts, entry);
    }
}

struct counts_sweep {
    struct redis_counts *counts;
    struct mono now;
};

static void sweep_node(struct map_node *node, void *arg)
{
    struct counts_sweep *sweep = arg;
    struct counted_lease *entry = CONTAINER_OF(node, struct counted_lease, node);
    if (!mono_before(sweep->now, entry->until)) {
        remove_entry(sweep->counts, entry);
    }
}

void redis_counts_sweep(struct redis_counts *counts, struct mono now)
{
    struct counts_sweep sweep = {counts, now};
    for (int i = 0; i < SWEEP_BUCKETS && counts->leases.nodes > 0; i++) {
        counts->cursor = map_scan(&counts->leases, counts->cursor, sweep_node, &sweep);
    }
}

void redis_counts_report(struct redis_counts *counts, void (*row)(void *arg, struct str kind, uint64_t n),
                         void *arg)
{
    uv_mutex_lock(&counts->lock);
    for (unsigned i = 0; i < counts->n_kinds; i++) {
        row(arg, (struct str){counts->kinds[i].kind, counts->kinds[i].n}, counts->kinds[i].elections);
    }
    uv_mutex_unlock(&counts->lock);
}
