#include "store/embedded/kind_counts.h"

#include <assert.h>
#include <stdatomic.h>
#include <string.h>

#include "base/mem.h"
#include "core/names.h"

struct tally_row {
    struct tally_row *next;
    struct tally_row **link; /* what points at this one */
    _Atomic uint64_t led;
    uint8_t kind_bytes;
    char kind[KIND_BYTES_MAX];
};

enum err tally_init(struct tally *tally, struct error *error)
{
    tally->rows = NULL;
    int failed = uv_mutex_init(&tally->lock);
    return failed == 0 ? EA_OK : error_set(error, EA_IO, "cannot create a mutex: %s", uv_strerror(failed));
}

void tally_fini(struct tally *tally)
{
    while (tally->rows != NULL) {
        struct tally_row *row = tally->rows;
        tally->rows = row->next;
        mem_free(row);
    }
    uv_mutex_destroy(&tally->lock);
}

static struct tally_row *row_add(struct tally *tally, struct str kind)
{
    assert(kind.n <= KIND_BYTES_MAX);
    struct tally_row *row = mem_zalloc(sizeof *row);
    row->kind_bytes = (uint8_t)kind.n;
    memcpy(row->kind, kind.p, kind.n);
    uv_mutex_lock(&tally->lock);
    row->next = tally->rows;
    row->link = &tally->rows;
    if (row->next != NULL) {
        row->next->link = &row->next;
    }
    tally->rows = row;
    uv_mutex_unlock(&tally->lock);
    return row;
}

static void row_remove(struct tally *tally, struct tally_row *row)
{
    uv_mutex_lock(&tally->lock);
    *row->link = row->next;
    if (row->next != NULL) {
        row->next->link = row->link;
    }
    uv_mutex_unlock(&tally->lock);
    mem_free(row);
}

void tally_set(struct tally *tally, void **slot, struct str kind, uint64_t led)
{
    struct tally_row *row = *slot;
    if (led == 0) {
        if (row != NULL) {
            row_remove(tally, row);
        }
        *slot = NULL;
        return;
    }
    if (row == NULL) {
        row = row_add(tally, kind);
        *slot = row;
    }
    atomic_store_explicit(&row->led, led, memory_order_relaxed);
}

void tally_tell(struct tally *tally, void (*row)(void *arg, struct str kind, uint64_t elections), void *arg)
{
    uv_mutex_lock(&tally->lock);
    for (const struct tally_row *at = tally->rows; at != NULL; at = at->next) {
        row(arg, (struct str){at->kind, at->kind_bytes},
            atomic_load_explicit(&at->led, memory_order_relaxed));
    }
    uv_mutex_unlock(&tally->lock);
}
