#include "scheduler/remote.h"

#include "base/mem.h"

#define ENTRIES_MAX 16384
/* A handover is announced every second. After LIVE_MS of silence its agent is paused or dead, and the leader may renew again.
 * Its target still gets the first chance at a vacancy until KEPT_MS. */
#define LIVE_MS 2500
#define KEPT_MS 60000

static struct remote *oldest(const struct remotes *table)
{
    return list_is_empty(&table->by_time) ? NULL : CONTAINER_OF(table->by_time.next, struct remote, by_time);
}

static void drop(struct remotes *table, struct remote *remote)
{
    (void)line_leave(&table->lines, &remote->place);
    list_remove(&remote->by_time);
    mem_free(remote);
    table->n--;
}

void remote_init(struct remotes *table, uint64_t seed)
{
    lines_init(&table->lines, seed);
    list_init(&table->by_time);
    atomic_init(&table->n, 0);
}

void remote_fini(struct remotes *table)
{
    remote_expire(table, MONO_NEVER);
    lines_fini(&table->lines);
}

static struct remote *remote_at(struct line_place *place)
{
    return place != NULL ? CONTAINER_OF(place, struct remote, place) : NULL;
}

struct remote *remote_first(const struct remotes *table, struct str kind, struct str election)
{
    return table->n > 0 ? remote_at(line_first(&table->lines, kind, election)) : NULL;
}

struct remote *remote_next(const struct remote *remote)
{
    return remote_at(line_next(&remote->place));
}

void remote_put(struct remotes *table, const struct peer_message *message, struct mono now)
{
    struct remote *old = remote_first(table, message->kind, message->election);
    while (old != NULL && !message->named && !str_eq(old->candidate, message->candidate)) {
        old = remote_next(old); /* an election has one handover at a time */
    }
    if (old != NULL && message->what == PEER_WAITING && old->token >= message->token &&
        old->place.priority == message->priority) {
        return;
    }
    if (old != NULL || table->n == ENTRIES_MAX) {
        drop(table, old != NULL ? old : oldest(table));
    }
    struct remote *remote = mem_zalloc(sizeof *remote + message->candidate.n);
    memcpy(remote->bytes, message->candidate.p, message->candidate.n);
    remote->candidate = str_from(remote->bytes, message->candidate.n);
    remote->token = message->token;
    remote->since = mono_add_ms(now, -(int64_t)message->alive_ms);
    remote->claimed.us = message->what == PEER_STEP_DOWN ? now.us : 0;
    remote->reserved = MONO_NEVER;
    remote->drain_ms = message->drain_ms;
    remote->named = message->named;
    line_join(&table->lines, &remote->place, message->kind, message->election, message->priority);
    list_insert(&table->by_time, &remote->by_time);
    table->n++;
}

bool remote_remove(struct remotes *table, struct str kind, struct str election, struct str candidate,
                   uint64_t token)
{
    bool matched = false;
    for (struct remote *at = remote_first(table, kind, election), *next; at != NULL; at = next) {
        next = remote_next(at);
        if (at->token < token || str_eq(at->candidate, candidate)) {
            drop(table, at);
            matched = true;
        }
    }
    return matched;
}

void remote_expire(struct remotes *handovers, struct mono now)
{
    struct remote *at;
    while ((at = oldest(handovers)) != NULL && !mono_before(now, mono_add_ms(at->claimed, KEPT_MS))) {
        drop(handovers, at);
    }
}

bool remote_is_live(const struct remote *handover, struct mono now)
{
    return mono_before(now, mono_add_ms(handover->claimed, LIVE_MS));
}

bool remote_blocks(const struct remotes *handovers, const struct election_request *request, struct mono now)
{
    const struct remote *handover = remote_first(handovers, request->kind, request->election);
    return handover != NULL && remote_is_live(handover, now) && request->token <= handover->token &&
           !str_eq(handover->candidate, request->candidate);
}
