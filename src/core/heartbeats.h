/*
 * An in-memory table of the candidates that have recently sent a heartbeat. store_heartbeat() uses it for
 * stores that do not keep heartbeats themselves. When a limit is reached, the entry with the oldest heartbeat
 * is evicted.
 *
 * The caller owns the struct and must serialize all calls.
 */
#pragma once

#include "base/clock.h"
#include "base/list.h"
#include "core/election_map.h"
#include "core/request.h"

#define HEARTBEAT_CANDIDATES_MAX 100 /* per election */
#define HEARTBEAT_ELECTIONS_MAX  10000
#define HEARTBEAT_KEPT_US        INT64_C(60000000) /* how long a heartbeat is kept */

struct heartbeats {
    struct election_map elections;
    struct list by_age; /* the elections, ordered by their last heartbeat, oldest first */
};

void heartbeats_init(struct heartbeats *heartbeats, uint64_t seed);
void heartbeats_fini(struct heartbeats *heartbeats);

/*
 * Records a heartbeat, and calls heartbeat->seen for each live candidate of its election, including the
 * sender. Does not call heartbeat->done.
 */
void heartbeats_record(struct heartbeats *heartbeats, const struct election_heartbeat *heartbeat,
                       struct mono now);
