#include "scheduler/wait_queue.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

static uint64_t hash_of(const struct wait_queues *queues, struct str kind, struct str election)
{
    return str_hash(election, str_hash(kind, queues->seed));
}

static struct queue_entry *entry_of(struct list *link)
{
    return CONTAINER_OF(link, struct queue_entry, link);
}

void wait_queues_init(struct wait_queues *queues, uint64_t seed)
{
    *queues = (struct wait_queues){.seed = seed};
    map_init(&queues->map);
}

void wait_queues_fini(struct wait_queues *queues)
{
    assert(queues->map.nodes == 0);
    map_fini(&queues->map);
}

static struct wait_queue *find(const struct wait_queues *queues, struct str kind, struct str election)
{
    uint64_t hash = hash_of(queues, kind, election);
    for (struct map_node *n = map_first(&queues->map, hash); n != NULL; n = map_next(n, hash)) {
        struct wait_queue *queue = CONTAINER_OF(n, struct wait_queue, node);
        if (str_eq(str_from(queue->names + queue->kind_bytes, queue->election_bytes), election) &&
            str_eq(str_from(queue->names, queue->kind_bytes), kind)) {
            return queue;
        }
    }
    return NULL;
}

static struct wait_queue *add(struct wait_queues *queues, struct str kind, struct str election)
{
    struct wait_queue *queue = mem_zalloc(sizeof *queue + kind.n + election.n);
    assert(kind.n <= UINT16_MAX && election.n <= UINT16_MAX);
    memcpy(queue->names, kind.p, kind.n);
    memcpy(queue->names + kind.n, election.p, election.n);
    queue->kind_bytes = (uint16_t)kind.n;
    queue->election_bytes = (uint16_t)election.n;
    list_init(&queue->entries);
    map_add(&queues->map, &queue->node, hash_of(queues, kind, election));
    return queue;
}

void wait_queue_join(struct wait_queues *queues, struct queue_entry *entry, struct str kind,
                     struct str election, int32_t priority)
{
    assert(entry->queue == NULL);
    struct wait_queue *queue = find(queues, kind, election);
    queue = queue != NULL ? queue : add(queues, kind, election);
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
        map_remove(&queues->map, &queue->node);
        mem_free(queue);
        return NULL;
    }
    return was_first ? entry_of(queue->entries.next) : NULL;
}

struct queue_entry *wait_queue_first(const struct wait_queues *queues, struct str kind, struct str election)
{
    const struct wait_queue *queue = find(queues, kind, election);
    return queue != NULL ? entry_of(queue->entries.next) : NULL;
}

struct queue_entry *wait_queue_next(const struct queue_entry *entry)
{
    return entry->link.next != &entry->queue->entries ? entry_of(entry->link.next) : NULL;
}
