/*
 * The number of active leases of each kind, for metrics and OP_KINDS. One worker updates the counts, and any
 * thread can read them. Changing a count is a single atomic store. The mutex is taken only to read the
 * counts, to add a kind or to remove a kind. The caller owns the struct.
 */
#pragma once

#include <stdint.h>

#include <uv.h>

#include "base/error.h"
#include "base/str.h"

struct kind_count_row;

struct kind_counts {
    uv_mutex_t lock; /* guards the list */
    struct kind_count_row *rows;
};

/* Fails with EA_IO if the mutex cannot be created. */
enum err kind_counts_init(struct kind_counts *counts, struct error *error);
void kind_counts_fini(struct kind_counts *counts);

/*
 * Sets the count of a kind. `slot` is the per-kind pointer from the lease table's count_changed hook. Only
 * the owning worker may call this.
 */
void kind_counts_set(struct kind_counts *counts, void **slot, struct str kind, uint64_t elections);

/* Calls `row` for each kind that has an active lease, with the mutex held. */
void kind_counts_report(struct kind_counts *counts,
                        void (*row)(void *arg, struct str kind, uint64_t elections), void *arg);
