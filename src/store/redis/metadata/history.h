/*
 * Merges the election history of several nodes for display. The module does no I/O. The caller owns the
 * struct and its arena, and uses them on one thread.
 *
 * A node misses events while it is down, and may have commits that no other node has. The result contains the
 * leases that a quorum can have held, in fencing token order. An expiry is recorded by the next grant
 * (history.lua). Until then, it is inferred if the last lease has no recorded end and there is no leader.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/request.h"
#include "store/redis/conn/resp.h"
#include "store/redis/metadata/options_cache.h"
#include "store/redis/quorum/quorum.h"

#define REDIS_HISTORY_CANDIDATES_MAX 128 /* the number of candidates that one node stores */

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
    /* when the last lease ends on each node that replied, on the local clock */
    struct wall ended_at[QUORUM_NODES_MAX];
    unsigned n_ended;
    /* the lowest fencing token in each node's history, or UINT64_MAX if it is empty */
    uint64_t oldest[QUORUM_NODES_MAX];
    struct redis_history_event *events;
    size_t n_events;
    struct election_candidate *candidates;
    size_t n_candidates;
};

/* All memory, including the result, is allocated from `arena`. */
void redis_history_init(struct redis_history *history, unsigned nodes, struct arena *arena);

/*
 * Add one node's replies to HGETALL of the meta key, ZREVRANGE ... WITHSCORES of the candidates key, and PTTL
 * of the fence key. An error reply counts as no data. A reply of the wrong form returns EA_PROTOCOL.
 */
enum err redis_history_add_meta(struct redis_history *history, unsigned node,
                                const struct resp_value *value) EA_MUST_CHECK;
enum err redis_history_add_candidates(struct redis_history *history,
                                      const struct resp_value *value) EA_MUST_CHECK;
enum err redis_history_add_fence(struct redis_history *history, const struct resp_value *value,
                                 struct wall now) EA_MUST_CHECK;

/*
 * Fills in request->info and the details of request->lease. The quorum has already set the leader, fencing
 * token and expiry.
 */
void redis_history_fill(struct redis_history *history, struct quorum_now now,
                        struct election_request *request);
