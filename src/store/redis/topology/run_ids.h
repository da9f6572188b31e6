/*
 * Detects several servers behind one address, such as a Service over independent pods. A run_id never
 * returns after a restart, so seeing one again after another proves that both servers are running. Pure
 * logic; the caller locks.
 */
#ifndef EA_STORE_REDIS_TOPOLOGY_RUN_IDS_H
#define EA_STORE_REDIS_TOPOLOGY_RUN_IDS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

#define RUN_IDS_KNOWN    4
#define RUN_IDS_NEAR_MS  INT64_C(10000) /* a master that comes back later was a replica meanwhile */
#define RUN_IDS_SPLIT_MS INT64_C(30000) /* so long after the last return of a run_id the address is refused */

struct run_ids {
    uint64_t ids[RUN_IDS_KNOWN]; /* hashes of run_ids; 0: none */
    unsigned last;               /* heard last */
    struct mono since;           /* and first behind another's */
    struct mono split_until;
};

/* The master with this run_id has answered what it was asked at `asked`. False: the address is no node. */
bool run_ids_add(struct run_ids *twins, uint64_t id, struct mono asked, struct mono now);

#endif
