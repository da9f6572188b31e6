/*
 * Who stands for elections and lives, as each says of itself from time to time: for stores that keep no candidates of their
 * own (store_heartbeat()). Deciding code; one thread at a time.
 *
 * Bounded: silent ones are forgotten, and where too many speak those that were silent the longest.
 */
#pragma once

#include "base/clock.h"
#include "base/list.h"
#include "base/map.h"
#include "core/request.h"

#define HEARTBEAT_CANDIDATES_MAX 100 /* of an election */
#define HEARTBEAT_ELECTIONS_MAX  10000
#define HEARTBEAT_KEPT_US        INT64_C(60000000) /* silent for longer: forgotten */

struct heartbeats {
    struct map elections;
    struct list by_age; /* the one that was heard of last is the last */
    uint64_t seed;      /* of hashes */
};

void heartbeats_init(struct heartbeats *heartbeats, uint64_t seed);
void heartbeats_fini(struct heartbeats *heartbeats);

/* As a server of store_heartbeat(): takes the sign, and tells of all who gave one lately, the candidate among them. */
void heartbeats_record(struct heartbeats *heartbeats, const struct election_heartbeat *heartbeat,
                       struct mono now);
