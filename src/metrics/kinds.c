#include "metrics/kinds.h"

#include <assert.h>

#include "base/map.h"
#include "base/mem.h"

static_assert((KINDS_SLOTS & (KINDS_SLOTS - 1)) == 0, "slots are found by masking");
static_assert(KINDS_SLOTS > 2 * METRICS_KINDS_MAX, "a probe ends soon");

void kinds_init(struct kinds *kinds)
{
    memset(kinds, 0, sizeof *kinds);
    pthread_mutex_init(&kinds->add_lock, NULL);
}

void kinds_fini(struct kinds *kinds)
{
    for (size_t i = 0; i < KINDS_SLOTS; i++) {
        mem_free(atomic_load_explicit(&kinds->slots[i], memory_order_relaxed));
    }
    pthread_mutex_destroy(&kinds->add_lock);
}

/*
 * Returns the entry for the kind `name`. If there is none, returns NULL and sets *slot to the index at which
 * to insert it.
 */
static struct kinds_entry *find(struct kinds *kinds, struct str name, uint64_t hash, size_t *slot)
{
    for (size_t i = hash & (KINDS_SLOTS - 1);; i = (i + 1) & (KINDS_SLOTS - 1)) {
        struct kinds_entry *kind = atomic_load_explicit(&kinds->slots[i], memory_order_acquire);
        if (kind == NULL || (kind->hash == hash && str_eq(kind->name, name))) {
            *slot = i;
            return kind;
        }
    }
}

static struct kinds_entry *new_kind(struct str name, uint64_t hash, unsigned index)
{
    /* The name is stored directly after the struct. */
    struct kinds_entry *kind = mem_alloc(sizeof *kind + name.n);
    char *text = (char *)(kind + 1);
    memcpy(text, name.n > 0 ? name.p : "", name.n);
    *kind = (struct kinds_entry){.hash = hash, .index = index, .name = str_from(text, name.n)};
    return kind;
}

unsigned kinds_index(struct kinds *kinds, struct str name)
{
    uint64_t hash = str_hash(name, 0);
    /* Read this first, because another thread can add the kind and fill the table after the lookup. */
    bool is_full = kinds_count(kinds) == METRICS_KINDS_MAX;
    size_t slot;
    struct kinds_entry *kind = find(kinds, name, hash, &slot);
    if (kind != NULL) {
        return kind->index;
    }
    /* Check for a full table before taking the lock, so that a flood of new kinds causes no contention. */
    if (is_full) {
        return KINDS_OTHER;
    }
    pthread_mutex_lock(&kinds->add_lock);
    unsigned index = KINDS_OTHER;
    unsigned count = atomic_load_explicit(&kinds->count, memory_order_relaxed);
    kind = find(kinds, name, hash, &slot);
    if (kind != NULL) {
        index = kind->index;
    } else if (count < METRICS_KINDS_MAX) {
        kind = new_kind(name, hash, count);
        index = count;
        atomic_store_explicit(&kinds->by_index[count], kind, memory_order_relaxed);
        atomic_store_explicit(&kinds->slots[slot], kind, memory_order_release);
        atomic_store_explicit(&kinds->count, count + 1, memory_order_release);
    }
    pthread_mutex_unlock(&kinds->add_lock);
    return index;
}

unsigned kinds_count(struct kinds *kinds)
{
    return atomic_load_explicit(&kinds->count, memory_order_acquire);
}

struct str kinds_name(struct kinds *kinds, unsigned index)
{
    struct kinds_entry *kind = atomic_load_explicit(&kinds->by_index[index], memory_order_acquire);
    assert(kind != NULL);
    return kind->name;
}
