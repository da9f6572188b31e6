/*
 * The current leaders of a set of elections, built from store reads and change events. Snapshots for
 * observers are taken from it. The caller owns the struct, and the cache owns its entries. Pure logic, and
 * not thread-safe.
 *
 * Reads and events can arrive out of order, so fencing tokens order them: the start of a lease precedes its
 * end, and both precede any lease with a greater token. An update that is not newer than the cached entry is
 * ignored.
 */
#pragma once

#include <stdint.h>

#include "core/election_map.h"
#include "core/request.h"

struct leader_cache {
    struct election_map elections;
    /*
     * The number of store reads in progress. A read can return a lease that has ended in the meantime. While
     * this number is nonzero, the cache therefore remembers ended leases, so that it can ignore such a
     * result.
     */
    unsigned reads_in_flight;
    size_t n_leaders;
};

/*
 * The cached state of one election. It normally has a leader. A vacant election is kept only while a store
 * read is in flight.
 */
struct leader_cache_entry {
    struct election_key key;
    struct str leader; /* The holder of the last lease. */
    struct str metadata;
    uint64_t token;
    struct wall since; /* When the lease began or, if that is unknown, when it was read. */
    bool has_leader;
    char bytes[]; /* Holds `leader` and `metadata`. */
};

void leader_cache_init(struct leader_cache *cache, uint64_t seed);
void leader_cache_fini(struct leader_cache *cache);

/*
 * Call leader_cache_begin_read() before a store read, and leader_cache_end_read() after it. In between, the
 * cache remembers ended leases (see `reads_in_flight`).
 */
void leader_cache_begin_read(struct leader_cache *cache);
void leader_cache_end_read(struct leader_cache *cache);

/*
 * Applies a change event. Returns false if it is a duplicate, is out of date, or ends a lease that was not
 * cached.
 */
bool leader_cache_apply_event(struct leader_cache *cache, const struct election_event *event);

/*
 * Applies one row of a store read, between leader_cache_begin_read() and leader_cache_end_read(). Returns
 * false if the cache already has that lease or a newer one.
 */
bool leader_cache_apply_row(struct leader_cache *cache, struct str kind, const struct election_leader *row,
                            struct wall since);

bool leader_cache_has_leader(const struct leader_cache *cache, struct str kind, struct str election);

/*
 * Performs one step of an incremental scan over the elections that have a leader, and returns the next
 * cursor. Pass cursor 0 to start. The scan is complete when the returned cursor is 0.
 *
 * The cache can change between steps. An election that has a leader throughout the scan is still visited at
 * least once.
 */
uint64_t leader_cache_scan(const struct leader_cache *cache, uint64_t cursor,
                           void (*visit)(void *arg, const struct leader_cache_entry *entry), void *arg);
