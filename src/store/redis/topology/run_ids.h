/*
 * One address must lead to one server. Behind a balancer, or a Service over independent pods, connections reach several, each
 * with elections of its own. A server's run_id never comes back after a restart: so when it is heard again behind another
 * one's, both live at that address. Deciding code: no I/O, no clock; the caller locks.
 */
#ifndef EA_STORE_REDIS_TWINS_H
#define EA_STORE_REDIS_TWINS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"

#define TWINS_KNOWN    4
#define TWINS_NEAR_MS  INT64_C(10000) /* a master that comes back later was a replica meanwhile */
#define TWINS_SPLIT_MS INT64_C(30000) /* so long after the last return of a run_id the address is refused */

struct twins {
    uint64_t ids[TWINS_KNOWN]; /* hashes of run_ids; 0: none */
    unsigned last;             /* heard last */
    struct mono since;         /* and first behind another's */
    struct mono split_until;
};

/* The master with this run_id has answered what it was asked at `asked`. False: the address is no node. */
bool twins_heard(struct twins *twins, uint64_t id, struct mono asked, struct mono now);

#endif
