/*
 * A bounded table of the waiters or handovers that other agents have announced. Entries can be stale or
 * missing, so they affect only order and timing, never safety. The table owns its entries. Private to
 * src/scheduler; any thread that holds the scheduler's lock may use it.
 */
#pragma once

#include <stdatomic.h>

#include "core/peer_message.h"
#include "scheduler/wait_queue.h"

struct remote_candidate {
    struct queue_entry entry; /* In its election's queue, which is ordered by priority. */
    struct list by_time;
    uint64_t token;            /* Fencing token of the lease that was current when it was announced. */
    struct mono since;         /* When the candidate began to wait. */
    struct mono challenged_at; /* When it last asked the leader to step down, or 0 if it only waits. */
    /*
     * Local waiters leave the current vacancy to this candidate until then. MONO_NEVER if no vacancy was
     * seen.
     */
    struct mono reserved_until;
    int32_t drain_ms;
    unsigned polls; /* Polls sent since its last announcement; see succession_poll(). */
    bool is_handover;
    struct str candidate;
    char bytes[];
};

struct remote_table {
    struct wait_queues queues;
    struct list by_time; /* All entries, least recently announced first. */
    atomic_size_t n;     /* Number of entries. May be read without the lock. */
};

void remote_init(struct remote_table *table, uint64_t seed);
void remote_fini(struct remote_table *table);

struct remote_candidate *remote_first(const struct remote_table *table, struct str kind, struct str election);
struct remote_candidate *remote_next(const struct remote_candidate *remote);

/* Adds or updates the entry of a PEER_STEP_DOWN or PEER_WAITING. */
void remote_put(struct remote_table *table, const struct peer_message *message, struct mono now);
/*
 * Removes the election's entry for `candidate`, and all its entries that were announced under a fencing token
 * less than `token`. Returns whether any entry was removed.
 */
bool remote_remove(struct remote_table *table, struct str kind, struct str election, struct str candidate,
                   uint64_t token);

/* Removes the handovers that have not been announced for a minute. */
void remote_expire(struct remote_table *handovers, struct mono now);
/* Returns whether the handover's agent is still repeating its announcement. */
bool remote_is_live(const struct remote_candidate *handover, struct mono now);
/* Returns whether a live handover to another candidate blocks this campaign or renewal. */
bool remote_blocks(const struct remote_table *handovers, const struct election_request *request,
                   struct mono now);
