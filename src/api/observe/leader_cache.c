#include "api/observe/leader_cache.h"

#include <assert.h>

#include "base/mem.h"

void leader_cache_init(struct leader_cache *cache, uint64_t seed)
{
    *cache = (struct leader_cache){.seed = seed};
    map_init(&cache->elections);
}

static struct leader_cache_entry *entry_of(struct map_node *node)
{
    return CONTAINER_OF(node, struct leader_cache_entry, node);
}

static void remove_entry(struct leader_cache *cache, struct leader_cache_entry *entry)
{
    cache->n_leaders -= entry->has_leader;
    map_remove(&cache->elections, &entry->node);
    mem_free(entry);
}

static void remove_visited(struct map_node *node, void *arg)
{
    remove_entry(arg, entry_of(node));
}

void leader_cache_fini(struct leader_cache *cache)
{
    for (uint64_t cursor = 0; cache->elections.nodes > 0;) {
        cursor = map_scan(&cache->elections, cursor, remove_visited, cache);
    }
    map_fini(&cache->elections);
}

/* --- Entries --- */

static uint64_t hash_of(const struct leader_cache *cache, struct str kind, struct str election)
{
    return str_hash(election, str_hash(kind, cache->seed));
}

static struct leader_cache_entry *find(const struct leader_cache *cache, struct str kind, struct str election)
{
    uint64_t hash = hash_of(cache, kind, election);
    for (struct map_node *n = map_first(&cache->elections, hash); n != NULL; n = map_next(n, hash)) {
        struct leader_cache_entry *entry = entry_of(n);
        if (str_eq(entry->election, election) && str_eq(entry->kind, kind)) {
            return entry;
        }
    }
    return NULL;
}

static struct str put(char **at, struct str s)
{
    struct str copy = {*at, s.n};
    if (s.n > 0) {
        memcpy(*at, s.p, s.n);
    }
    *at += s.n;
    return copy;
}

/* Stores a copy of `value`, and frees `old`, which may be NULL. */
static void replace(struct leader_cache *cache, struct leader_cache_entry *old,
                    const struct leader_cache_entry *value)
{
    size_t bytes = value->kind.n + value->election.n + value->leader.n + value->metadata.n;
    struct leader_cache_entry *entry = mem_alloc(sizeof *entry + bytes);
    char *at = entry->bytes;
    *entry = *value;
    entry->kind = put(&at, value->kind);
    entry->election = put(&at, value->election);
    entry->leader = put(&at, value->leader);
    entry->metadata = put(&at, value->metadata);
    if (old != NULL) {
        remove_entry(cache, old);
    }
    cache->n_leaders += entry->has_leader;
    map_add(&cache->elections, &entry->node, hash_of(cache, entry->kind, entry->election));
}

/* --- Reads --- */

void leader_cache_begin_read(struct leader_cache *cache)
{
    cache->reads_in_flight++;
}

static void remove_if_ended(struct map_node *node, void *arg)
{
    if (!entry_of(node)->has_leader) {
        remove_entry(arg, entry_of(node));
    }
}

void leader_cache_end_read(struct leader_cache *cache)
{
    assert(cache->reads_in_flight > 0);
    if (--cache->reads_in_flight > 0 || cache->n_leaders == cache->elections.nodes) {
        return;
    }
    uint64_t cursor = 0;
    do {
        cursor = map_scan(&cache->elections, cursor, remove_if_ended, cache);
    } while (cursor != 0);
}

bool leader_cache_apply_row(struct leader_cache *cache, struct str kind, const struct election_leader *row,
                            struct wall since)
{
    assert(cache->reads_in_flight > 0);
    struct leader_cache_entry *known = find(cache, kind, row->election);
    if (known != NULL && row->token <= known->token) {
        return false;
    }
    replace(cache, known,
            &(struct leader_cache_entry){.kind = kind,
                                         .election = row->election,
                                         .leader = row->leader,
                                         .metadata = row->metadata,
                                         .token = row->token,
                                         .since = since,
                                         .has_leader = true});
    return true;
}

/* --- Events --- */

static bool is_start(enum election_action action)
{
    return action == ACTION_ELECTED || action == ACTION_HANDED_OVER;
}

bool leader_cache_apply_event(struct leader_cache *cache, const struct election_event *event)
{
    struct leader_cache_entry *known = find(cache, event->kind, event->election);
    bool start = is_start(event->action);
    if (known != NULL &&
        (event->token < known->token || (event->token == known->token && (start || !known->has_leader)))) {
        return false;
    }
    bool had_leader = known != NULL && known->has_leader;
    if (start || cache->reads_in_flight > 0) {
        replace(cache, known,
                &(struct leader_cache_entry){.kind = event->kind,
                                             .election = event->election,
                                             .leader = event->leader,
                                             .metadata = event->metadata,
                                             .token = event->token,
                                             .since = event->at,
                                             .has_leader = start});
    } else if (known != NULL) {
        remove_entry(cache, known);
    }
    /* Observers need not learn of the end of a lease that they were never shown. */
    return start || had_leader;
}

/* --- Queries --- */

bool leader_cache_has_leader(const struct leader_cache *cache, struct str kind, struct str election)
{
    const struct leader_cache_entry *entry = find(cache, kind, election);
    return entry != NULL && entry->has_leader;
}

struct leader_cache_visitor {
    void (*visit)(void *arg, const struct leader_cache_entry *entry);
    void *arg;
};

static void visit_if_led(struct map_node *node, void *arg)
{
    const struct leader_cache_visitor *visitor = arg;
    if (entry_of(node)->has_leader) {
        visitor->visit(visitor->arg, entry_of(node));
    }
}

uint64_t leader_cache_scan(const struct leader_cache *cache, uint64_t cursor,
                           void (*visit)(void *arg, const struct leader_cache_entry *entry), void *arg)
{
    return map_scan(&cache->elections, cursor, visit_if_led, &(struct leader_cache_visitor){visit, arg});
}
