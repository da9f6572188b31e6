/*
 * Assigns each kind an index into the per-kind counters. Clients choose kinds, so their number is bounded,
 * and kinds that arrive when the table is full count as "other". A kind is never removed, because its
 * counters must not disappear.
 *
 * The caller owns the struct. Any thread can use it. Looking up a known kind takes no lock. Adding a kind
 * takes one, at most METRICS_KINDS_MAX times per process.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "metrics/metrics.h"

#define KINDS_SLOTS 256 /* The size of the hash table: a power of two, more than twice METRICS_KINDS_MAX. */
#define KINDS_OTHER METRICS_KINDS_MAX

struct kinds_entry {
    uint64_t hash;
    unsigned index; /* From 0 to METRICS_KINDS_MAX - 1. */
    struct str name;
};

struct kinds {
    pthread_mutex_t add_lock;
    _Atomic(struct kinds_entry *) slots[KINDS_SLOTS];          /* A hash table with linear probing. */
    _Atomic(struct kinds_entry *) by_index[METRICS_KINDS_MAX]; /* The same entries in order of arrival. */
    _Atomic(unsigned) count;
};

void kinds_init(struct kinds *kinds);
/* Call kinds_fini() only after all other threads have stopped using the table. */
void kinds_fini(struct kinds *kinds);

/* Returns the kind's index, adding the kind if necessary. Returns KINDS_OTHER if the table is full. */
unsigned kinds_index(struct kinds *kinds, struct str name);

/* `index` must be less than kinds_count(). */
struct str kinds_name(struct kinds *kinds, unsigned index);
unsigned kinds_count(struct kinds *kinds);
