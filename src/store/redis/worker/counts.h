/*
 * Counts the leases that one worker has granted or renewed, per kind, for metrics. The worker owns the struct
 * and is the only writer. Any thread may call redis_counts_report().
 */
#pragma once

#include <stdint.h>

#include <uv.h>

#include "base/clock.h"
#include "base/map.h"
#include "base/slab.h"
#include "base/str.h"
#include "core/names.h"

/* the maximum number of kinds that are counted; the metric has the same limit */
#define REDIS_COUNTS_KINDS_MAX 100

struct redis_counts {
    uv_mutex_t lock; /* guards `kinds` and `n_kinds` */
    struct {
        char kind[KIND_BYTES_MAX];
        uint8_t n;
        uint64_t elections;
    } kinds[REDIS_COUNTS_KINDS_MAX];
    unsigned n_kinds;
    struct map leases; /* keyed by the hash of kind and election */
    struct slab entries;
    uint64_t cursor; /* the position in `leases` at which redis_counts_sweep() continues */
};

void redis_counts_init(struct redis_counts *counts);
void redis_counts_fini(struct redis_counts *counts);

/*
 * redis_counts_put() counts an election as having a leader until `until`. redis_counts_remove() stops
 * counting it.
 */
void redis_counts_put(struct redis_counts *counts, uint64_t hash, struct str kind, struct mono until);
void redis_counts_remove(struct redis_counts *counts, uint64_t hash);

/* Removes some of the expired leases. Call it periodically. */
void redis_counts_sweep(struct redis_counts *counts, struct mono now);

void redis_counts_report(struct redis_counts *counts, void (*row)(void *arg, struct str kind, uint64_t n),
                         void *arg);
