/*
 * The line before an election: who waits for it inside one agent, in the order of their turns. A lower priority number
 * goes first; of equal ones, who came first. Only the first of a line campaigns, so that nobody passes those before
 * him. Deciding code; one thread at a time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

struct wait_queues {
    struct map map; /* struct wait_queue */
    uint64_t seed;
    uint64_t arrivals;
};

struct wait_queue {
    struct map_node node;
    struct list entries;
    uint16_t kind_bytes;
    uint16_t election_bytes;
    char names[]; /* kind, then election */
};

/* The caller's memory, while it is in a line. */
struct queue_entry {
    struct list link;
    struct wait_queue *queue; /* NULL: in none */
    int32_t priority;
    uint64_t arrival;
};

/* Free: nobody may be in a line. */
void wait_queues_init(struct wait_queues *queues, uint64_t seed);
void wait_queues_fini(struct wait_queues *queues);

/* At the place that its priority gives it. */
void wait_queue_join(struct wait_queues *queues, struct queue_entry *entry, struct str kind,
                     struct str election, int32_t priority);

/* Returns who has become the first by that; NULL: nobody. */
struct queue_entry *wait_queue_leave(struct wait_queues *queues, struct queue_entry *entry);

/* NULL: nobody waits for this election. */
struct queue_entry *wait_queue_first(const struct wait_queues *queues, struct str kind, struct str election);

/* NULL: it is the last. */
struct queue_entry *wait_queue_next(const struct queue_entry *entry);

static inline bool wait_queue_is_first(const struct queue_entry *entry)
{
    return entry->queue != NULL && entry->queue->entries.next == &entry->link;
}
