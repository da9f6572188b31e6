/*
 * Counts the leases that one lane granted or renewed, per kind, for metrics. The lane's thread writes; any
 * thread may read.
 */
#pragma once

#include <stdint.h>

#include <uv.h>

#include "base/clock.h"
#include "base/map.h"
#include "base/slab.h"
#include "base/str.h"
#include "core/names.h"

#define REDIS_COUNTS_KINDS_MAX 100 /* more of them are not counted apart: as the metric has it */

struct redis_counts {
    uv_mutex_t lock; /* of kinds and their counts */
    struct {
        char kind[KIND_BYTES_MAX];
        uint8_t n;
        uint64_t elections;
    } kinds[REDIS_COUNTS_KINDS_MAX];
    unsigned n_kinds;
    struct map leases; /* by the hash of kind and election */
    struct slab entries;
    uint64_t cursor; /* of the sweep */
};

void redis_counts_init(struct redis_counts *counts);
void redis_counts_fini(struct redis_counts *counts);

/* It is led until then, or by nobody any more. */
void redis_counts_put(struct redis_counts *counts, uint64_t hash, struct str kind, struct mono until);
void redis_counts_remove(struct redis_counts *counts, uint64_t hash);

/* Forgets some of those whose time is over; called now and then. */
void redis_counts_sweep(struct redis_counts *counts, struct mono now);

/* A row for each kind. */
void redis_counts_report(struct redis_counts *counts, void (*row)(void *arg, struct str kind, uint64_t n),
                         void *arg);
