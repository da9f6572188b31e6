#include "store/embedded/kind_counts.h"

#include <assert.h>
#include <stdatomic.h>
#include <string.h>

#include "base/mem.h"
#include "core/names.h"

struct kind_count_row {
    struct kind_count_row *next;
    struct kind_count_row **link; /* the pointer that points to this row */
    _Atomic uint64_t elections;
    uint8_t kind_bytes;
    char kind[KIND_BYTES_MAX];
};

enum err kind_counts_init(struct kind_counts *counts, struct error *error)
{
    counts->rows = NULL;
    int failed = uv_mutex_init(&counts->lock);
    return failed == 0 ? EA_OK : error_set(error, EA_IO, "cannot create a mutex: %s", uv_strerror(failed));
}

void kind_counts_fini(struct kind_counts *counts)
{
    while (counts->rows != NULL) {
        struct kind_count_row *row = counts->rows;
        counts->rows = row->next;
        mem_free(row);
    }
    uv_mutex_destroy(&counts->lock);
}

static struct kind_count_row *row_add(struct kind_counts *counts, struct str kind)
{
    assert(kind.n <= KIND_BYTES_MAX);
    struct kind_count_row *row = mem_zalloc(sizeof *row);
    row->kind_bytes = (uint8_t)kind.n;
    memcpy(row->kind, kind.p, kind.n);
    uv_mutex_lock(&counts->lock);
    row->next = counts->rows;
    row->link = &counts->rows;
    if (row->next != NULL) {
        row->next->link = &row->next;
    }
    counts->rows = row;
    uv_mutex_unlock(&counts->lock);
    return row;
}

static void row_remove(struct kind_counts *counts, struct kind_count_row *row)
{
    uv_mutex_lock(&counts->lock);
    *row->link = row->next;
    if (row->next != NULL) {
        row->next->link = row->link;
    }
    uv_mutex_unlock(&counts->lock);
    mem_free(row);
}

void kind_counts_set(struct kind_counts *counts, void **slot, struct str kind, uint64_t elections)
{
    struct kind_count_row *row = *slot;
    if (elections == 0) {
        if (row != NULL) {
            row_remove(counts, row);
        }
        *slot = NULL;
        return;
    }
    if (row == NULL) {
        row = row_add(counts, kind);
        *slot = row;
    }
    atomic_store_explicit(&row->elections, elections, memory_order_relaxed);
}

void kind_counts_report(struct kind_counts *counts,
                        void (*row)(void *arg, struct str kind, uint64_t elections), void *arg)
{
    uv_mutex_lock(&counts->lock);
    for (const struct kind_count_row *at = counts->rows; at != NULL; at = at->next) {
        row(arg, (struct str){at->kind, at->kind_bytes},
            atomic_load_explicit(&at->elections, memory_order_relaxed));
    }
    uv_mutex_unlock(&counts->lock);
}
