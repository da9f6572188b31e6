/*
 * The definition of struct metrics and of the per-worker counters that it owns. Private to src/metrics.
 *
 * Each worker's counters are written only by that worker's thread. They are relaxed atomics because a scrape
 * can read them from any thread. Padding keeps the counters of different workers in different cache lines.
 */
#pragma once

#include <stdatomic.h>

#include "metrics/kinds.h"
#include "metrics/metrics.h"

#define CACHE_LINE_BYTES 64

typedef _Atomic(uint64_t) worker_counter;

struct worker_histogram {
    /* The number of observations in each bucket, not cumulative. The bucket at index n_bounds is +Inf. */
    worker_counter buckets[METRICS_BUCKETS_MAX + 1];
    worker_counter sum_us;
};

/* The latency of one operation on one store node, with one outcome. */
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
    /* Completed requests, indexed by [action][success]. */
    struct worker_histogram requests[METRICS_ACTION_COUNT][2];
    worker_counter streams[METRICS_ACTION_COUNT]; /* Currently open streams. */
    worker_counter unavailable;
    worker_counter changes[METRICS_KINDS_MAX + 1][ACTION_COUNT];
    /*
     * The latency histograms of store operations. Entries are only appended. n_series is incremented after an
     * entry is initialized, so a concurrent scrape never sees a partial one.
     */
    struct worker_series *series[METRICS_STORE_SERIES_MAX + 2];
    _Atomic(unsigned) n_series;
    char padding_after[CACHE_LINE_BYTES];
};

struct metrics {
    unsigned n_workers;
    struct metrics_worker **workers;
    int64_t bounds_us[METRICS_BUCKETS_MAX]; /* The inclusive upper bounds of the histogram buckets. */
    double bounds_s[METRICS_BUCKETS_MAX];
    size_t n_bounds;
    struct str labels; /* The constant labels, already escaped: agent="x",zone="y". */
    struct kinds kinds;
    struct metrics_elections *elections;
    struct metrics_groups *groups;
    pthread_mutex_t jobs_lock;
    struct metrics_jobs *jobs; /* NULL while the jobs are unknown. */
    struct wall started;
    char *version;
    char *commit;
};

static inline uint64_t worker_read(const worker_counter *counter)
{
    return atomic_load_explicit(counter, memory_order_relaxed);
}

extern const char *const metrics_action_names[METRICS_ACTION_COUNT];

struct buf;
/*
 * Appends a label value. Escapes backslashes, quotes and newlines, and replaces non-ASCII bytes if the value
 * is not valid UTF-8.
 */
void metrics_add_label_value(struct buf *out, struct str value);
