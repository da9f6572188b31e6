/*
 * The recent events of an election. The `elected` event of the current lease is not stored until another
 * event follows it, because it can be derived from the lease. An election that only ever has one leader
 * therefore needs no memory for events.
 */
#include "store/embedded/table/internal.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

struct event_head {
    int64_t at_us;
    uint64_t token;
    uint8_t action;
    uint8_t leader_bytes;
    uint8_t previous_bytes;
    uint8_t unused[5];
};

struct table_extras *extras_get(struct table_entry *lease)
{
    if (lease->extras == NULL) {
        lease->extras = mem_zalloc(sizeof *lease->extras);
    }
    return lease->extras;
}

void extras_free(struct table_extras *extras)
{
    if (extras == NULL) {
        return;
    }
    for (uint32_t i = 0; i < extras->n_candidates; i++) {
        mem_free(extras->candidates[i].name);
    }
    mem_free(extras->candidates);
    buf_fini(&extras->events);
    buf_fini(&extras->metadata);
    mem_free(extras);
}

size_t extras_bytes(const struct table_extras *extras)
{
    if (extras == NULL) {
        return 0;
    }
    size_t bytes = sizeof *extras + extras->events.cap + extras->candidates_cap * sizeof *extras->candidates;
    for (uint32_t i = 0; i < extras->n_candidates; i++) {
        bytes += extras->candidates[i].name_bytes;
    }
    return bytes;
}

/* Reads the event at *offset and moves it behind; its slices point into the trail. */
static struct election_event event_read(const struct table_extras *extras, size_t *offset)
{
    struct event_head head;
    assert(extras->events.n - *offset >= sizeof head);
    memcpy(&head, extras->events.p + *offset, sizeof head);
    const char *names = extras->events.p + *offset + sizeof head;
    *offset += sizeof head + head.leader_bytes + head.previous_bytes;
    assert(*offset <= extras->events.n && head.action < ACTION_COUNT);
    return (struct election_event){
        .at = {head.at_us},
        .action = (enum election_action)head.action,
        .leader = {names, head.leader_bytes},
        .previous = {names + head.leader_bytes, head.previous_bytes},
        .token = head.token,
    };
}

static void events_drop_oldest(struct table_extras *extras)
{
    (void)event_read(extras, &extras->first);
    extras->n_events--;
    if (extras->first > extras->events.n / 2) {
        extras->events.n -= extras->first;
        memmove(extras->events.p, extras->events.p + extras->first, extras->events.n);
        extras->first = 0;
    }
}

void events_push(struct table_entry *lease, const struct election_event *event)
{
    struct table_extras *extras = extras_get(lease);
    struct event_head head = {
        .at_us = event->at.us,
        .token = event->token,
        .action = (uint8_t)event->action,
        .leader_bytes = (uint8_t)event->leader.n,
        .previous_bytes = (uint8_t)event->previous.n,
    };
    if (extras->n_events == ELECTION_EVENTS_KEPT) {
        events_drop_oldest(extras);
    }
    buf_add(&extras->events, &head, sizeof head);
    buf_add_str(&extras->events, event->leader);
    buf_add_str(&extras->events, event->previous);
    extras->n_events++;
}

/* The event that began the tenure. What was known before it ended with the last event of the trail. */
static struct election_event implicit_grant_event(const struct table_entry *lease)
{
    struct election_event event = {
        .at = lease->elected_at,
        .action = ACTION_ELECTED,
        .leader = lease_leader(lease),
        .token = lease->token,
    };
    const struct table_extras *extras = lease->extras;
    if (extras != NULL && extras->n_events > 0) {
        size_t offset = extras->first;
        while (offset < extras->events.n) {
            event.previous = event_read(extras, &offset).leader;
        }
    }
    return event;
}

void events_store_grant(struct table_entry *lease)
{
    if (!lease->grant_is_implicit) {
        return;
    }
    lease->grant_is_implicit = false;
    struct election_event event = implicit_grant_event(lease);
    /* `previous` points into the buffer that push is going to move. */
    char previous[UINT8_MAX];
    memcpy(previous, event.previous.p != NULL ? event.previous.p : "", event.previous.n);
    event.previous.p = previous;
    events_push(lease, &event);
}

void events_list(const struct table_entry *lease, struct arena *arena, struct election_info *info)
{
    const struct table_extras *extras = lease->extras;
    size_t n = extras != NULL ? extras->n_events : 0;
    size_t offset = n > 0 ? extras->first : 0;
    if (n == ELECTION_EVENTS_KEPT && lease->grant_is_implicit) {
        (void)event_read(extras, &offset);
        n--;
    }
    info->events = arena_alloc(arena, (n + 1) * sizeof *info->events);
    info->n_events = 0;
    for (; n > 0; n--) {
        info->events[info->n_events++] = event_read(extras, &offset);
    }
    if (lease->grant_is_implicit) {
        info->events[info->n_events++] = implicit_grant_event(lease);
    }
    for (size_t i = 0; i < info->n_events; i++) {
        struct election_event *event = &info->events[i];
        event->kind = lease_kind(lease);
        event->election = lease_election(lease);
    }
}

void events_check(const struct table_extras *extras)
{
    uint32_t n = 0;
    for (size_t offset = extras->first; offset < extras->events.n; n++) {
        (void)event_read(extras, &offset);
    }
    assert(n == extras->n_events && n <= ELECTION_EVENTS_KEPT); /* V3 */
}
