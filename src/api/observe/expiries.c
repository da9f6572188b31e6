#include "api/observe/expiries.h"

#include "api/observe/change.h"
#include "base/mem.h"
#include "core/names.h"

struct expiry {
    struct election_key key;
    struct list link;
    struct election_event event;
    char bytes[]; /* Holds event.leader. */
};

void expiries_init(struct expiries *expiries, uint64_t seed)
{
    election_map_init(&expiries->elections, seed);
    list_init(&expiries->entries);
}

static void forget(struct expiries *expiries, struct expiry *entry)
{
    election_map_remove(&expiries->elections, &entry->key);
    list_remove(&entry->link);
    mem_free(entry);
}

static struct expiry *oldest(const struct expiries *expiries)
{
    return list_is_empty(&expiries->entries) ? NULL
                                             : CONTAINER_OF(expiries->entries.next, struct expiry, link);
}

void expiries_fini(struct expiries *expiries)
{
    for (struct expiry *entry; (entry = oldest(expiries)) != NULL;) {
        forget(expiries, entry);
    }
    election_map_fini(&expiries->elections);
}

static bool is_recent(const struct expiry *entry, struct wall now)
{
    return now.us - entry->event.at.us < EXPIRIES_KEPT_US;
}

static void add(struct expiries *expiries, const struct election_event *event)
{
    struct expiry *entry =
        election_map_add(&expiries->elections, sizeof *entry + event->leader.n, event->kind, event->election);
    char *at = entry->bytes;
    entry->event = (struct election_event){.at = event->at,
                                           .action = ACTION_EXPIRED,
                                           .kind = entry->key.kind,
                                           .election = entry->key.election,
                                           .leader = change_copy_str(&at, event->leader),
                                           .token = event->token};
    list_insert(&expiries->entries, &entry->link);
}

void expiries_apply(struct expiries *expiries, const struct election_event *event)
{
    struct expiry *known = election_map_find(&expiries->elections, event->kind, event->election);
    if (known != NULL && event->token < known->event.token) {
        return; /* Events can arrive out of order. */
    }
    if (known != NULL) {
        forget(expiries, known);
    }
    if (event->action == ACTION_EXPIRED && !str_ends(event->leader, STR(RUN_DONE))) {
        add(expiries, event);
    }
    for (struct expiry *entry; (entry = oldest(expiries)) != NULL; forget(expiries, entry)) {
        if (is_recent(entry, event->at) && election_map_size(&expiries->elections) <= EXPIRIES_MAX) {
            break;
        }
    }
}

void expiries_for_each(const struct expiries *expiries, struct wall now,
                       void (*visit)(void *arg, const struct election_event *event), void *arg)
{
    for (struct list *at = expiries->entries.next; at != &expiries->entries; at = at->next) {
        const struct expiry *entry = CONTAINER_OF(at, struct expiry, link);
        if (is_recent(entry, now)) {
            visit(arg, &entry->event);
        }
    }
}
