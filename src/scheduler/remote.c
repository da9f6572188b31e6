#include "scheduler/remote.h"

#include "base/mem.h"

#define ENTRIES_MAX 16384
/*
 * The agent that runs a handover repeats the handover's message every second. Both limits count from the last
 * message.
 *
 * After LIVE_MS, that agent is assumed to be paused or dead, and the leader is allowed to renew again. The
 * handover's target still gets to campaign first if the election becomes vacant. After RETENTION_MS, the
 * handover is forgotten.
 */
#define LIVE_MS      2500
#define RETENTION_MS 60000

static struct remote_candidate *oldest(const struct remote_table *table)
{
    return list_is_empty(&table->by_time)
               ? NULL
               : CONTAINER_OF(table->by_time.next, struct remote_candidate, by_time);
}

static void remove_entry(struct remote_table *table, struct remote_candidate *remote)
{
    (void)wait_queue_leave(&table->queues, &remote->entry);
    list_remove(&remote->by_time);
    mem_free(remote);
    table->n--;
}

void remote_init(struct remote_table *table, uint64_t seed)
{
    wait_queues_init(&table->queues, seed);
    list_init(&table->by_time);
    atomic_init(&table->n, 0);
}

void remote_fini(struct remote_table *table)
{
    remote_expire(table, MONO_NEVER);
    wait_queues_fini(&table->queues);
}

static struct remote_candidate *remote_at(struct queue_entry *entry)
{
    return entry != NULL ? CONTAINER_OF(entry, struct remote_candidate, entry) : NULL;
}

struct remote_candidate *remote_first(const struct remote_table *table, struct str kind, struct str election)
{
    return table->n > 0 ? remote_at(wait_queue_first(&table->queues, kind, election)) : NULL;
}

struct remote_candidate *remote_next(const struct remote_candidate *remote)
{
    return remote_at(wait_queue_next(&remote->entry));
}

void remote_put(struct remote_table *table, const struct peer_message *message, struct mono now)
{
    struct remote_candidate *old = remote_first(table, message->kind, message->election);
    /*
     * Find the entry that this message replaces. A waiting candidate replaces its own entry. A handover
     * replaces any earlier handover, because an election has only one at a time.
     */
    while (old != NULL && !message->by_handover && !str_eq(old->candidate, message->candidate)) {
        old = remote_next(old);
    }
    if (old != NULL && message->type == PEER_WAITING && old->token >= message->token &&
        old->entry.priority == message->priority) {
        return;
    }
    if (old != NULL || table->n == ENTRIES_MAX) {
        remove_entry(table, old != NULL ? old : oldest(table));
    }
    struct remote_candidate *remote = mem_zalloc(sizeof *remote + message->candidate.n);
    memcpy(remote->bytes, message->candidate.p, message->candidate.n);
    remote->candidate = str_from(remote->bytes, message->candidate.n);
    remote->token = message->token;
    remote->since = mono_add_ms(now, -(int64_t)message->waited_ms);
    remote->challenged_at.us = message->type == PEER_STEP_DOWN ? now.us : 0;
    remote->reserved_until = MONO_NEVER;
    remote->drain_ms = message->drain_ms;
    remote->is_handover = message->by_handover;
    wait_queue_join(&table->queues, &remote->entry, message->kind, message->election, message->priority);
    list_insert(&table->by_time, &remote->by_time);
    table->n++;
}

bool remote_remove(struct remote_table *table, struct str kind, struct str election, struct str candidate,
                   uint64_t token)
{
    bool matched = false;
    for (struct remote_candidate *at = remote_first(table, kind, election), *next; at != NULL; at = next) {
        next = remote_next(at);
        if (at->token < token || str_eq(at->candidate, candidate)) {
            remove_entry(table, at);
            matched = true;
        }
    }
    return matched;
}

void remote_expire(struct remote_table *handovers, struct mono now)
{
    struct remote_candidate *at;
    while ((at = oldest(handovers)) != NULL &&
           !mono_before(now, mono_add_ms(at->challenged_at, RETENTION_MS))) {
        remove_entry(handovers, at);
    }
}

bool remote_is_live(const struct remote_candidate *handover, struct mono now)
{
    return mono_before(now, mono_add_ms(handover->challenged_at, LIVE_MS));
}

bool remote_blocks(const struct remote_table *handovers, const struct election_request *request,
                   struct mono now)
{
    const struct remote_candidate *handover = remote_first(handovers, request->kind, request->election);
    return handover != NULL && remote_is_live(handover, now) && request->token <= handover->token &&
           !str_eq(handover->candidate, request->candidate);
}
