#include "electctl/bench/histogram.h"

#include <stddef.h>

/*
 * Values below 2 * HISTOGRAM_SUB_BUCKETS have one bucket each. Above that, each power of two has HISTOGRAM_SUB_BUCKETS
 * buckets.
 */
static size_t bucket_of(uint64_t us)
{
    unsigned shift = 0;
    if (us >= 2 * HISTOGRAM_SUB_BUCKETS) {
        /* After this shift, the value is between HISTOGRAM_SUB_BUCKETS and 2 * HISTOGRAM_SUB_BUCKETS - 1. */
        shift = 56U - (unsigned)__builtin_clzll(us);
    }
    size_t bucket = (size_t)shift * HISTOGRAM_SUB_BUCKETS + (size_t)(us >> shift);
    return bucket < HISTOGRAM_BUCKETS ? bucket : HISTOGRAM_BUCKETS - 1;
}

int64_t histogram_bucket_max(size_t bucket)
{
    if (bucket < 2 * HISTOGRAM_SUB_BUCKETS) {
        return (int64_t)bucket;
    }
    unsigned shift = (unsigned)(bucket / HISTOGRAM_SUB_BUCKETS) - 1;
    uint64_t within = bucket - (size_t)shift * HISTOGRAM_SUB_BUCKETS;
    return (int64_t)(((within + 1) << shift) - 1);
}

void histogram_add(struct histogram *histogram, int64_t us)
{
    if (us < 0) {
        us = 0;
    }
    histogram->n++;
    histogram->counts[bucket_of((uint64_t)us)]++;
    if (us > histogram->longest_us) {
        histogram->longest_us = us;
    }
}

void histogram_merge(struct histogram *histogram, const struct histogram *other)
{
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        histogram->counts[i] += other->counts[i];
    }
    histogram->n += other->n;
    if (other->longest_us > histogram->longest_us) {
        histogram->longest_us = other->longest_us;
    }
}

int64_t histogram_quantile(const struct histogram *histogram, unsigned ppm)
{
    __uint128_t all = (__uint128_t)histogram->n * ppm;
    uint64_t wanted = (uint64_t)((all + 999999) / 1000000);
    uint64_t seen = 0;
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        seen += histogram->counts[i];
        if (seen >= wanted && seen > 0) {
            int64_t end = histogram_bucket_max(i);
            return i + 1 < HISTOGRAM_BUCKETS && end < histogram->longest_us ? end : histogram->longest_us;
        }
    }
    return 0;
}
