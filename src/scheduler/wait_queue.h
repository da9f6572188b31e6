/*
 * The candidates waiting for each election at this agent, ordered by priority (lowest number first) and then
 * by arrival. Only the first candidate of a queue campaigns, so that no other can overtake it.
 *
 * Queues are allocated and freed as needed; the caller owns the entries. Pure logic, and not thread-safe.
 */
#pragma once

#include <stdint.h>

#include "base/list.h"
#include "core/election_map.h"

struct wait_queues {
    struct election_map map; /* Maps (kind, election) to its struct wait_queue. */
    uint64_t arrivals;
};

struct wait_queue {
    struct election_key key;
    struct list entries;
};

/* An entry in a wait queue. The caller allocates it, and keeps it valid while it is queued. */
struct queue_entry {
    struct list link;
    struct wait_queue *queue; /* NULL if the entry is not in a queue. */
    int32_t priority;
    uint64_t arrival;
};

/* All queues must be empty before wait_queues_fini(). */
void wait_queues_init(struct wait_queues *queues, uint64_t seed);
void wait_queues_fini(struct wait_queues *queues);

/* Inserts the entry after all entries with the same or a better priority. */
void wait_queue_join(struct wait_queues *queues, struct queue_entry *entry, struct str kind,
                     struct str election, int32_t priority);

/*
 * Removes the entry. If it was first in its queue, returns the new first entry. Returns NULL if it was not
 * first, or if the queue is now empty.
 */
struct queue_entry *wait_queue_leave(struct wait_queues *queues, struct queue_entry *entry);

/* Returns NULL if no candidate waits for this election. */
struct queue_entry *wait_queue_first(const struct wait_queues *queues, struct str kind, struct str election);

/* Returns NULL if the entry is the last of its queue. */
struct queue_entry *wait_queue_next(const struct queue_entry *entry);

static inline bool wait_queue_is_first(const struct queue_entry *entry)
{
    return entry->queue != NULL && entry->queue->entries.next == &entry->link;
}
