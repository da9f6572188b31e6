/*
 * A lane's counters. Its thread alone writes them, a scrape on any thread reads: atomics without order, and a
 * plain add instead of a locked one. Nothing of another lane lies on the same cache line.
 */
#pragma once

#include <stdatomic.h>

#include "metrics/kinds.h"
#include "metrics/metrics.h"

#define CACHE_LINE_BYTES 64

typedef _Atomic(uint64_t) worker_counter;

struct worker_histogram {
    worker_counter buckets[METRICS_BUCKETS_MAX + 1]; /* not cumulative; the last in use is +Inf */
    worker_counter sum_us;
};

/* Durations of one operation on one node of the store, with one outcome. */
struct worker_series {
    const char *node;
    const char *operation;
    bool success;
    struct worker_histogram histogram;
};

struct metrics_worker {
    char padding_before[CACHE_LINE_BYTES];
    struct metrics *metrics;
    worker_counter begun[METRICS_ACTION_COUNT];
    struct worker_histogram requests[METRICS_ACTION_COUNT][2]; /* [fail, success]; their sum is what ended */
    worker_counter streams[METRICS_ACTION_COUNT];              /* open now */
    worker_counter unavailable;
    worker_counter changes[METRICS_KINDS_MAX + 1][ACTION_COUNT];
    worker_counter reassignments[METRICS_KINDS_MAX + 1];
    atomic_bool has_groups[METRICS_KINDS_MAX + 1];
    /* Filled in order; a series is complete when n_series counts it. */
    struct worker_series *series[METRICS_STORE_SERIES_MAX + 2];
    _Atomic(unsigned) n_series;
    char padding_after[CACHE_LINE_BYTES];
};

struct metrics {
    unsigned n_workers;
    struct metrics_worker **workers;
    int64_t
        bounds_us[METRICS_BUCKETS_MAX]; /* upper bounds: a duration belongs to the first that is not below */
    double bounds_s[METRICS_BUCKETS_MAX];
    size_t n_bounds;
    struct str labels; /* the constant ones, escaped: agent="x",zone="y" */
    struct kinds kinds;
    struct metrics_elections *elections;
    pthread_mutex_t jobs_lock;
    struct metrics_jobs *jobs; /* NULL: not known */
    struct wall started;
    char *version;
    char *commit;
};

static inline uint64_t worker_read(const worker_counter *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

extern const char *const metrics_action_names[METRICS_ACTION_COUNT];

/* A label's value: backslash, quote and line feed escaped, bytes that are no UTF-8 replaced. */
struct buf;
void metrics_add_label_value(struct buf *out, struct str value);
