#include "scheduler/wait_queue.h"

#include <assert.h>

#include "base/mem.h"

static struct queue_entry *entry_of(struct list *link)
{
    return CONTAINER_OF(link, struct queue_entry, link);
}

void wait_queues_init(struct wait_queues *queues, uint64_t seed)
{
    queues->arrivals = 0;
    election_map_init(&queues->map, seed);
}

void wait_queues_fini(struct wait_queues *queues)
{
    assert(election_map_size(&queues->map) == 0);
    election_map_fini(&queues->map);
}

void wait_queue_join(struct wait_queues *queues, struct queue_entry *entry, struct str kind,
                     struct str election, int32_t priority)
{
    assert(entry->queue == NULL);
    struct wait_queue *queue = election_map_find(&queues->map, kind, election);
    if (queue == NULL) {
        queue = election_map_add(&queues->map, sizeof *queue, kind, election);
        list_init(&queue->entries);
    }
    entry->queue = queue;
    entry->priority = priority;
    entry->arrival = ++queues->arrivals;
    /* Search from the end: priorities are usually equal, so one comparison is enough. */
    struct list *at = &queue->entries;
    while (at->prev != &queue->entries && entry_of(at->prev)->priority > priority) {
        at = at->prev;
    }
    list_insert(at, &entry->link);
}

struct queue_entry *wait_queue_leave(struct wait_queues *queues, struct queue_entry *entry)
{
    struct wait_queue *queue = entry->queue;
    if (queue == NULL) {
        return NULL;
    }
    bool was_first = wait_queue_is_first(entry);
    list_remove(&entry->link);
    entry->queue = NULL;
    if (list_is_empty(&queue->entries)) {
        election_map_remove(&queues->map, &queue->key);
        mem_free(queue);
        return NULL;
    }
    return was_first ? entry_of(queue->entries.next) : NULL;
}

struct queue_entry *wait_queue_first(const struct wait_queues *queues, struct str kind, struct str election)
{
    const struct wait_queue *queue = election_map_find(&queues->map, kind, election);
    return queue != NULL ? entry_of(queue->entries.next) : NULL;
}

struct queue_entry *wait_queue_next(const struct queue_entry *entry)
{
    return entry->link.next != &entry->queue->entries ? entry_of(entry->link.next) : NULL;
}
