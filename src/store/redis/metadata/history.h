/*
 * Merges the copies of an election's history that the Redis nodes store, for GetElection. The module does no
 * I/O. The caller owns the struct and its arena, and uses them on one thread.
 *
 * The copies can differ. A node misses events while it is down, and it can record a grant that failed on the
 * other nodes. The result omits every lease that is known to have reached only a minority. It is sorted by
 * fencing token.
 *
 * Redis records an expiry only when the next lease is granted (history.lua). If the election is vacant and
 * its last lease has no recorded end, this module therefore infers the expiry.
 */
#pragma once

#include <stdint.h>

#include "core/request.h"
#include "store/redis/conn/resp.h"
#include "store/redis/metadata/options_cache.h"
#include "store/redis/quorum/quorum.h"

/* the maximum number of candidates that a node stores per election */
#define REDIS_HISTORY_CANDIDATES_MAX 128

struct redis_history_event {
    struct election_event event;
    uint16_t nodes; /* a bit mask of the nodes that recorded the event */
};

struct redis_history {
    unsigned nodes;
    unsigned quorum;
    struct arena *arena;
    bool has_data; /* at least one node has data for this election */
    /* The next three fields describe the most recently granted lease. */
    struct wall elected_at;
    int32_t term_ms;
    int32_t priority;
    struct stored_options options;
    /*
     * For each node that replied, the time at which the election's last lease ends or ended, on the local
     * wall clock.
     */
    struct wall ended_at[QUORUM_NODES_MAX];
    unsigned n_ended;
    /* the lowest fencing token in each node's history, or UINT64_MAX if it is empty */
    uint64_t oldest_token[QUORUM_NODES_MAX];
    struct redis_history_event *events;
    size_t n_events;
    struct election_candidate *candidates;
    size_t n_candidates;
};

/* All memory, including the result, is allocated from `arena`. */
void redis_history_init(struct redis_history *history, unsigned nodes, struct arena *arena);

/*
 * Each of these functions adds one reply from one node:
 *  - add_meta: HGETALL of the meta key
 *  - add_candidates: ZREVRANGE ... WITHSCORES of the candidates key
 *  - add_fence: PTTL of the fence key
 *
 * An error reply adds nothing. The functions return EA_PROTOCOL if the reply is malformed.
 */
enum err redis_history_add_meta(struct redis_history *history, unsigned node, const struct resp_value *value);
enum err redis_history_add_candidates(struct redis_history *history, const struct resp_value *value);
enum err redis_history_add_fence(struct redis_history *history, const struct resp_value *value,
                                 struct wall now);

/*
 * Fills in request->info and the remaining fields of request->lease from the merged history. The lease's
 * leader, fencing token and expiry must already be set.
 */
void redis_history_fill(struct redis_history *history, struct quorum_now now,
                        struct election_request *request);
