/*
 * Finds the primaries of one Redis Cluster for `electctl doctor`, by requesting the slot map from every seed.
 * The caller frees the object. All calls run on the loop's thread.
 */
#pragma once

#include "store/redis/conn/conn.h"
#include "store/redis/doctor/examine.h"

struct cluster_seeds;

struct cluster_primary {
    struct redis_address *address;
    unsigned first_slot;
    bool *owns; /* indexed by slot */
};

/* `options` are those for a connection to the cluster. Their address and callbacks are ignored. */
struct cluster_seeds *seeds_new(const struct redis_conn_options *options);

/* Returns true once every seed has replied or failed. */
bool seeds_are_done(const struct cluster_seeds *seeds);

/* Closes the connections. Call it repeatedly until it returns true. The results no longer change afterward. */
bool seeds_close(struct cluster_seeds *seeds);
void seeds_free(struct cluster_seeds *seeds); /* accepts NULL */

/* Returns the primaries, ordered by their first slot. *n is 0 if no seed has returned a slot map. */
const struct cluster_primary *seeds_primaries(const struct cluster_seeds *seeds, size_t *n);

/* Reports the seeds that are unusable, and slots without an owner. */
void seeds_report(const struct cluster_seeds *seeds, const struct redis_examine_options *options);
