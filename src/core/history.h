/*
 * The recent candidates and events of one election, which OP_INFO returns (DESIGN.md, "Events, candidates and
 * options"). The current leader is not among the candidates, because its lease describes it.
 *
 * The caller owns the struct, and a zeroed one is empty. The history owns copies of all names. It is not
 * thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "core/event.h"
#include "core/request.h"

#define HISTORY_CANDIDATES_MAX    64
#define HISTORY_CANDIDATE_KEPT_US INT64_C(60000000)

struct recent_candidate {
    struct mono seen;
    struct wall seen_at;
    /* a sequence number that orders candidates with equal `seen` times; greater means later */
    uint64_t order;
    char *name;
    uint32_t hash; /* a hash of the name, to speed up searches */
    int32_t priority;
    uint8_t name_bytes;

    /* The next two fields are used only by the PostgreSQL and Kubernetes stores. They start at 0. */
    int32_t term_ms; /* the term that the candidate requested */
    /* when this process last published the candidate to the other processes on the store */
    struct mono shared;
};

struct election_history {
    struct recent_candidate *candidates; /* in no particular order; may include entries that have expired */
    uint32_t n_candidates;
    uint32_t candidates_cap;
    uint64_t last_order;
    struct buf events; /* encoded back to back, with the oldest at offset `first_event` */
    size_t first_event;
    uint32_t n_events;
};

void election_history_fini(struct election_history *history);

/* Returns the heap memory that the history uses. */
size_t election_history_bytes(const struct election_history *history);

static inline bool recent_candidate_is_live(const struct recent_candidate *candidate, struct mono now)
{
    return mono_sub(now, candidate->seen) < HISTORY_CANDIDATE_KEPT_US;
}

/*
 * Returns the candidate, or NULL if it is unknown or has expired. Modifying the history invalidates the
 * pointer.
 */
struct recent_candidate *election_history_find(struct election_history *history, struct str name,
                                               struct mono now);

/*
 * Adds or updates a candidate that was last seen at `seen`, and returns its entry. If the history is full,
 * adding evicts the least recently seen candidate. Returns NULL if the history is full and all of its
 * candidates were seen later than `seen`.
 */
struct recent_candidate *election_history_put(struct election_history *history, struct str name,
                                              int32_t priority, struct mono seen, struct wall seen_at,
                                              struct mono now);

/*
 * Removes a candidate that has become the leader, and returns its priority. Returns PRIORITY_DEFAULT if the
 * candidate is not in the history.
 */
int32_t election_history_take(struct election_history *history, struct str name, struct mono now);

/*
 * Copies the unexpired candidates to request->info, most recently seen first. The list includes `leader`,
 * whose position is determined by the time `leader_seen`. Pass NULL for `leader` if the election is vacant.
 */
void election_history_list_candidates(const struct election_history *history,
                                      const struct election_candidate *leader, struct mono leader_seen,
                                      struct mono now, struct election_request *request);

/*
 * Appends an event, without its metadata. If the history already has ELECTION_EVENTS_KEPT events, the oldest
 * is dropped.
 */
void election_history_add_event(struct election_history *history, const struct election_event *event);

/*
 * Returns the `leader` field of the newest event, or an empty string if there are no events. Adding an event
 * invalidates the string.
 */
struct str election_history_last_leader(const struct election_history *history);

/*
 * Sets row->leader to the holder of the lease with row->token, and row->previous_token to the token of the lease before
 * it. Each stays unchanged if there is no event for that lease. Adding an event invalidates the string.
 */
void election_history_describe_lease(const struct election_history *history, struct election_leader *row);

/*
 * Copies the events to request->info, oldest first. If `newest` is not NULL, it is appended to the copy. The
 * history itself does not change.
 */
void election_history_list_events(const struct election_history *history, const struct election_event *newest,
                                  struct election_request *request);
