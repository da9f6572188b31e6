/*
 * Who stands for elections and lives, as each says of itself from time to time: for stores that keep no candidates of their
 * own (store_beat()). Deciding code; one thread at a time.
 *
 * Bounded: silent ones are forgotten, and where too many speak those that were silent the longest.
 */
#pragma once

#include "base/clock.h"
#include "base/list.h"
#include "base/map.h"
#include "core/request.h"

#define ALIVE_CANDIDATES_MAX 100 /* of an election */
#define ALIVE_ELECTIONS_MAX  10000
#define ALIVE_US             INT64_C(60000000) /* silent for longer: forgotten */

struct alive {
    struct map elections;
    struct list heard; /* the one that was heard of last is the last */
    uint64_t seed;     /* of hashes */
};

void alive_init(struct alive *alive, uint64_t seed);
void alive_fini(struct alive *alive);

/* As a server of store_beat(): takes the sign, and tells of all who gave one lately, the candidate among them. */
void alive_beat(struct alive *alive, const struct election_beat *beat, struct mono now);
