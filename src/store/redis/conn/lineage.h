/*
 * Remembers which primaries at one address have been replaced. A promoted replica reports the replication ID of
 * its former primary as master_replid2. A server that still uses that ID accepts writes that will be lost.
 * Thread-safe and free of I/O. IDs are hashes, and a zeroed struct is empty.
 */
#ifndef EA_STORE_REDIS_CONN_LINEAGE_H
#define EA_STORE_REDIS_CONN_LINEAGE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

#define LINEAGE_IDS 4
/* From the last contact with the successor. The limit lets elections resume after an aborted failover. */
#define LINEAGE_REJECT_MS INT64_C(60000)

struct redis_lineage {
    atomic_uint next;
    atomic_uint_least64_t ids[LINEAGE_IDS];
    atomic_int_least64_t until_us[LINEAGE_IDS];
};

/* A primary was seen that succeeded `former_id`; 0 is ignored. */
void lineage_add(struct redis_lineage *lineage, uint64_t former_id, struct mono now);
bool lineage_is_superseded(const struct redis_lineage *lineage, uint64_t id, struct mono now);

#endif
