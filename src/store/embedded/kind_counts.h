/*
 * How many elections are led, per kind, for any thread. Each lane has one and changes it; a number is one
 * atomic store, the mutex is taken only when a kind comes or goes, and by readers. Off the request path.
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

/* The caller's memory. EA_IO: there is no mutex to be had. Fini when no lane counts any more. */
enum err kind_counts_init(struct kind_counts *counts, struct error *error) EA_MUST_CHECK;
void kind_counts_fini(struct kind_counts *counts);

/* lease_table_hooks.kind, but for its first argument. On the lane's thread. */
void kind_counts_set(struct kind_counts *counts, void **slot, struct str kind, uint64_t elections);

/* A row for each kind. Any thread. */
void kind_counts_report(struct kind_counts *counts,
                        void (*row)(void *arg, struct str kind, uint64_t elections), void *arg);
