/*
 * A fixed-size latency histogram from one microsecond to one hour, with 1% precision. The caller owns the
 * struct. Not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define HISTOGRAM_SUB_BUCKETS ((size_t)128) /* buckets per power of two */
#define HISTOGRAM_BUCKETS     (HISTOGRAM_SUB_BUCKETS * 27)

/* A zeroed struct is an empty histogram. */
struct histogram {
    uint64_t n;
    int64_t longest_us;
    uint64_t counts[HISTOGRAM_BUCKETS];
};

void histogram_add(struct histogram *histogram, int64_t us); /* a negative value counts as 0 */
void histogram_merge(struct histogram *histogram, const struct histogram *other);

/* Returns the quantile `ppm`, in parts per million: 990000 is p99. Returns 0 if the histogram is empty. */
int64_t histogram_quantile(const struct histogram *histogram, unsigned ppm);

/* Returns the largest value that falls into `bucket`. */
int64_t histogram_bucket_max(size_t bucket);
