/*
 * Merges the election history of several nodes for display. Pure logic.
 *
 * A node misses events while it is down and may have commits that no other node has. The result contains the
 * leases that a quorum can have held, in fencing token order. An expiry is recorded by the next grant
 * (history.lua); until then it is inferred from a last lease that has no end and no leader.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "core/request.h"
#include "store/redis/conn/resp.h"
#include "store/redis/metadata/options_cache.h"
#include "store/redis/quorum/quorum.h"

#define REDIS_HISTORY_CANDIDATES_MAX 128 /* of one node */

struct redis_history_event {
    struct election_event event;
    uint16_t nodes; /* who remembers it: a bit each */
};

struct redis_history {
    unsigned nodes;
    unsigned quorum;
    struct arena *arena;
    bool has_data; /* some node remembers something */
    /* Of the last tenure that began. */
    struct wall elected_at;
    int32_t term_ms;
    int32_t priority;
    struct stored_options options;          /* the election's options */
    struct wall ended_at[QUORUM_NODES_MAX]; /* the last lease's end there, by our clock */
    unsigned n_ended;
    uint64_t oldest[QUORUM_NODES_MAX]; /* the first token that a node remembers; UINT64_MAX: none */
    struct redis_history_event *events;
    size_t n_events;
    struct election_candidate *candidates;
    size_t n_candidates;
};

/* The arena holds everything, and the answer. */
void redis_history_init(struct redis_history *history, unsigned nodes, struct arena *arena);

/* Replies of a node: HGETALL of the meta, ZREVRANGE ... WITHSCORES of the candidates (REDIS_HISTORY_CANDIDATES_MAX), PTTL of
 * the fence. An error reply is nothing remembered; EA_PROTOCOL: it does not fit the question. */
enum err redis_history_add_meta(struct redis_history *history, unsigned node,
                                const struct resp_value *value) EA_MUST_CHECK;
enum err redis_history_add_candidates(struct redis_history *history,
                                      const struct resp_value *value) EA_MUST_CHECK;
enum err redis_history_add_fence(struct redis_history *history, const struct resp_value *value,
                                 struct wall now) EA_MUST_CHECK;

/* Fills tenure (beyond leader, token and expires, which the quorum told) and info of the request. */
void redis_history_fill(struct redis_history *history, struct quorum_now now,
                        struct election_request *request);
