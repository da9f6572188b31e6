/*
 * A bounded table of the waiters or handovers that other agents have announced. Entries can be stale or missing, so they
 * affect only order and timing, never safety. Private to src/scheduler; protected by its lock.
 */
#pragma once

#include <stdatomic.h>

#include "core/peer_message.h"
#include "scheduler/wait_queue.h"

struct remote_candidate {
    struct queue_entry entry; /* ordered by priority */
    struct list by_time;
    uint64_t token;             /* of the lease that it was announced under */
    struct mono since;          /* start of its candidacy */
    struct mono challenged_at;  /* when it last asked the leader to step down; 0: it does not */
    struct mono reserved_until; /* the current vacancy is left to it until then; MONO_NEVER: none was seen */
    int32_t drain_ms;
    unsigned polls;   /* unanswered */
    bool is_handover; /* a handover */
    struct str candidate;
    char bytes[];
};

struct remote_table {
    struct wait_queues queues;
    struct list by_time; /* least recently announced first */
    atomic_size_t n;     /* may be read without the lock */
};

void remote_init(struct remote_table *table, uint64_t seed);
void remote_fini(struct remote_table *table);

struct remote_candidate *remote_first(const struct remote_table *table, struct str kind, struct str election);
struct remote_candidate *remote_next(const struct remote_candidate *remote);

/* Adds or updates the entry of a PEER_STEP_DOWN or PEER_WAITING. */
void remote_put(struct remote_table *table, const struct peer_message *message, struct mono now);
/* Removes the election's entry for `candidate`, and those announced under a token less than `token`. Returns whether any matched. */
bool remote_remove(struct remote_table *table, struct str kind, struct str election, struct str candidate,
                   uint64_t token);

/* Removes handovers whose agent has been silent for long. */
void remote_expire(struct remote_table *handovers, struct mono now);
/* Whether the handover's agent is still repeating its announcement. */
bool remote_is_live(const struct remote_candidate *handover, struct mono now);
/* Whether a live handover to another candidate blocks this campaign or renewal. */
bool remote_blocks(const struct remote_table *handovers, const struct election_request *request,
                   struct mono now);
