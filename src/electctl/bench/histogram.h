/* A fixed-size latency histogram from one microsecond to one hour, with 1% precision. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define HISTOGRAM_FINE    ((size_t)128) /* steps within each doubling */
#define HISTOGRAM_BUCKETS (HISTOGRAM_FINE * 27)

/* Zeroed it is empty. */
struct histogram {
    uint64_t n;
    int64_t longest_us;
    uint64_t counts[HISTOGRAM_BUCKETS];
};

void histogram_add(struct histogram *histogram, int64_t us); /* below 0 counts as 0 */
void histogram_merge(struct histogram *histogram, const struct histogram *other);

/* The time that so many of a million were not longer than; 0 of an empty one. */
int64_t histogram_at(const struct histogram *histogram, unsigned ppm);

/* The longest time that a bucket counts. */
int64_t histogram_end(size_t bucket);
