#include "api/observe/leader_cache.h"

#include <assert.h>

#include "api/observe/change.h"
#include "base/mem.h"

void leader_cache_init(struct leader_cache *cache, uint64_t seed)
{
    *cache = (struct leader_cache){0};
    election_map_init(&cache->elections, seed);
}

static void remove_entry(struct leader_cache *cache, struct leader_cache_entry *entry)
{
    cache->n_leaders -= entry->has_leader;
    election_map_remove(&cache->elections, &entry->key);
    mem_free(entry);
}

static void remove_visited(void *entry, void *cache)
{
    remove_entry(cache, entry);
}

void leader_cache_fini(struct leader_cache *cache)
{
    election_map_for_each(&cache->elections, remove_visited, cache);
    election_map_fini(&cache->elections);
}

/* --- Entries --- */

/* Stores a copy of `value`, and frees `old`, which may be NULL. `value` must not point into `old`. */
static void replace(struct leader_cache *cache, struct leader_cache_entry *old,
                    const struct leader_cache_entry *value)
{
    if (old != NULL) {
        remove_entry(cache, old);
    }
    size_t size = sizeof *value + value->leader.n + value->metadata.n;
    struct leader_cache_entry *entry =
        election_map_add(&cache->elections, size, value->key.kind, value->key.election);
    char *at = entry->bytes;
    entry->leader = change_copy_str(&at, value->leader);
    entry->metadata = change_copy_str(&at, value->metadata);
    entry->token = value->token;
    entry->since = value->since;
    entry->has_leader = value->has_leader;
    cache->n_leaders += entry->has_leader;
}

/* --- Reads --- */

void leader_cache_begin_read(struct leader_cache *cache)
{
    cache->reads_in_flight++;
}

static void remove_if_ended(void *visited, void *cache)
{
    struct leader_cache_entry *entry = visited;
    if (!entry->has_leader) {
        remove_entry(cache, entry);
    }
}

void leader_cache_end_read(struct leader_cache *cache)
{
    assert(cache->reads_in_flight > 0);
    if (--cache->reads_in_flight == 0 && cache->n_leaders < election_map_size(&cache->elections)) {
        election_map_for_each(&cache->elections, remove_if_ended, cache);
    }
}

bool leader_cache_apply_row(struct leader_cache *cache, struct str kind, const struct election_leader *row,
                            struct wall since)
{
    assert(cache->reads_in_flight > 0);
    struct leader_cache_entry *known = election_map_find(&cache->elections, kind, row->election);
    if (known != NULL && row->token <= known->token) {
        return false;
    }
    replace(cache, known,
            &(struct leader_cache_entry){.key = {.kind = kind, .election = row->election},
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
    struct leader_cache_entry *known = election_map_find(&cache->elections, event->kind, event->election);
    bool start = is_start(event->action);
    if (known != NULL &&
        (event->token < known->token || (event->token == known->token && (start || !known->has_leader)))) {
        return false;
    }
    bool had_leader = known != NULL && known->has_leader;
    if (start || cache->reads_in_flight > 0) {
        replace(cache, known,
                &(struct leader_cache_entry){.key = {.kind = event->kind, .election = event->election},
                                             .leader = event->leader,
                                             .metadata = event->metadata,
                                             .token = event->token,
                                             .since = event->at,
                                             .has_leader = start});
    } else if (known != NULL) {
        remove_entry(cache, known);
    }
    /*
     * Return false for the end of a lease that was not cached, because observers were never told of its
     * start.
     */
    return start || had_leader;
}

/* --- Queries --- */

bool leader_cache_has_leader(const struct leader_cache *cache, struct str kind, struct str election)
{
    const struct leader_cache_entry *entry = election_map_find(&cache->elections, kind, election);
    return entry != NULL && entry->has_leader;
}

struct leader_cache_visitor {
    void (*visit)(void *arg, const struct leader_cache_entry *entry);
    void *arg;
};

static void visit_if_led(struct map_node *node, void *arg)
{
    const struct leader_cache_visitor *visitor = arg;
    const struct leader_cache_entry *entry = CONTAINER_OF(node, struct leader_cache_entry, key.node);
    if (entry->has_leader) {
        visitor->visit(visitor->arg, entry);
    }
}

uint64_t leader_cache_scan(const struct leader_cache *cache, uint64_t cursor,
                           void (*visit)(void *arg, const struct leader_cache_entry *entry), void *arg)
{
    return map_scan(&cache->elections.table, cursor, visit_if_led,
                    &(struct leader_cache_visitor){visit, arg});
}
