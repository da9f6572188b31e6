#include "store/redis/worker/counts.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define SWEEP_BUCKETS 64
#define SLAB_KEEP     64

struct entry {
    struct map_node node;
    struct mono until;
    unsigned kind;
};

void redis_counts_init(struct redis_counts *tally)
{
    memset(tally, 0, sizeof *tally);
    if (uv_mutex_init(&tally->lock) != 0) {
        abort();
    }
    map_init(&tally->led);
    slab_init(&tally->entries, sizeof(struct entry), SLAB_KEEP);
}

static void forget(struct redis_counts *tally, struct entry *entry)
{
    uv_mutex_lock(&tally->lock);
    tally->kinds[entry->kind].elections--;
    uv_mutex_unlock(&tally->lock);
    map_remove(&tally->led, &entry->node);
    slab_free(&tally->entries, entry);
}

static void forget_node(struct map_node *node, void *arg)
{
    forget(arg, CONTAINER_OF(node, struct entry, node));
}

void redis_counts_fini(struct redis_counts *tally)
{
    uint64_t cursor = 0;
    do {
        cursor = map_scan(&tally->led, cursor, forget_node, tally);
    } while (cursor != 0 || tally->led.nodes > 0);
    map_fini(&tally->led);
    slab_fini(&tally->entries);
    uv_mutex_destroy(&tally->lock);
}

static struct entry *find(const struct redis_counts *tally, uint64_t hash)
{
    struct map_node *node = map_first(&tally->led, hash);
    return node != NULL ? CONTAINER_OF(node, struct entry, node) : NULL;
}

/* REDIS_COUNTS_KINDS_MAX: no room. With the lock. */
static unsigned kind_index(struct redis_counts *tally, struct str kind)
{
    for (unsigned i = 0; i < tally->n_kinds; i++) {
        if (str_eq((struct str){tally->kinds[i].kind, tally->kinds[i].n}, kind)) {
            return i;
        }
    }
    if (tally->n_kinds < REDIS_COUNTS_KINDS_MAX) {
        memcpy(tally->kinds[tally->n_kinds].kind, kind.p, kind.n);
        tally->kinds[tally->n_kinds].n = (uint8_t)kind.n;
        return tally->n_kinds++;
    }
    return REDIS_COUNTS_KINDS_MAX;
}

void redis_counts_led(struct redis_counts *tally, uint64_t hash, struct str kind, struct mono until)
{
    struct entry *entry = find(tally, hash);
    if (entry != NULL) {
        entry->until = until;
        return;
    }
    uv_mutex_lock(&tally->lock);
    unsigned index = kind_index(tally, kind);
    if (index < REDIS_COUNTS_KINDS_MAX) {
        tally->kinds[index].elections++;
    }
    uv_mutex_unlock(&tally->lock);
    if (index == REDIS_COUNTS_KINDS_MAX) {
        return;
    }
    entry = slab_alloc(&tally->entries);
    *entry = (struct entry){.until = until, .kind = index};
    map_add(&tally->led, &entry->node, hash);
}

void redis_counts_ended(struct redis_counts *tally, uint64_t hash)
{
    struct entry *entry = find(tally, hash);
    if (entry != NULL) {
        forget(tally, entry);
    }
}

struct sweep {
    struct redis_counts *tally;
    struct mono now;
};

static void sweep_node(struct map_node *node, void *arg)
{
    struct sweep *sweep = arg;
    struct entry *entry = CONTAINER_OF(node, struct entry, node);
    if (!mono_before(sweep->now, entry->until)) {
        forget(sweep->tally, entry);
    }
}

void redis_counts_sweep(struct redis_counts *tally, struct mono now)
{
    struct sweep sweep = {tally, now};
    for (int i = 0; i < SWEEP_BUCKETS && tally->led.nodes > 0; i++) {
        tally->cursor = map_scan(&tally->led, tally->cursor, sweep_node, &sweep);
    }
}

void redis_counts_tell(struct redis_counts *tally, void (*row)(void *arg, struct str kind, uint64_t n),
                       void *arg)
{
    uv_mutex_lock(&tally->lock);
    for (unsigned i = 0; i < tally->n_kinds; i++) {
        row(arg, (struct str){tally->kinds[i].kind, tally->kinds[i].n}, tally->kinds[i].elections);
    }
    uv_mutex_unlock(&tally->lock);
}
