#include "metrics/groups.h"

#include <pthread.h>

#include "base/list.h"
#include "base/mem.h"
#include "core/election_map.h"
#include "metrics/elections.h"

struct shard_failures {
    struct mono last;
    uint64_t token; /* Of the lease that ended last. */
    unsigned in_a_row;
};

struct tracked_group {
    struct election_key key;
    struct list link; /* In groups->by_age. */
    struct mono updated;
    struct metrics_group_update state;
    uint64_t reassignments;
    uint64_t repeated_failures;
    bool has_series;
    /* One entry per shard. NULL until a lease ends, and always NULL for a group without series. */
    struct shard_failures *failures;
};

struct metrics_groups {
    pthread_mutex_t lock;
    struct election_map map;
    struct list by_age; /* Least recently updated first. */
    size_t n_with_series;
};

/* Drops expired groups, then the oldest ones until at most max_entries remain. The caller holds the lock. */
static void trim(struct metrics_groups *groups, struct mono now, size_t max_entries)
{
    for (struct list *at = groups->by_age.next; at != &groups->by_age;) {
        struct tracked_group *group = CONTAINER_OF(at, struct tracked_group, link);
        if (election_map_size(&groups->map) <= max_entries &&
            mono_sub(now, group->updated) < METRICS_GROUP_KEPT_US) {
            return;
        }
        at = at->next;
        groups->n_with_series -= group->has_series;
        election_map_remove(&groups->map, &group->key);
        list_remove(&group->link);
        mem_free(group->failures);
        mem_free(group);
    }
}

struct metrics_groups *metrics_groups_new(uint64_t seed)
{
    struct metrics_groups *groups = mem_zalloc(sizeof *groups);
    pthread_mutex_init(&groups->lock, NULL);
    election_map_init(&groups->map, seed);
    list_init(&groups->by_age);
    return groups;
}

void metrics_groups_free(struct metrics_groups *groups)
{
    trim(groups, (struct mono){0}, 0);
    election_map_fini(&groups->map);
    pthread_mutex_destroy(&groups->lock);
    mem_free(groups);
}

void metrics_groups_update(struct metrics_groups *groups, struct str kind, struct str group,
                           const struct metrics_group_update *update, struct mono now)
{
    pthread_mutex_lock(&groups->lock);
    trim(groups, now, METRICS_TRACKED_MAX);
    struct tracked_group *entry = election_map_find(&groups->map, kind, group);
    if (entry == NULL) {
        trim(groups, now, METRICS_TRACKED_MAX - 1);
        entry = election_map_add(&groups->map, sizeof *entry, kind, group);
        list_init(&entry->link);
    }
    list_move(&groups->by_age, &entry->link);
    if (!entry->has_series && groups->n_with_series < METRICS_GROUPS_MAX) {
        entry->has_series = true;
        groups->n_with_series++;
    }
    int shards = update->shards > 0 ? update->shards : entry->state.shards;
    if (shards != entry->state.shards) {
        mem_free(entry->failures);
        entry->failures = NULL;
    }
    entry->state = *update;
    entry->state.shards = shards;
    entry->reassignments += (uint64_t)update->reassigned;
    entry->updated = now;
    pthread_mutex_unlock(&groups->lock);
}

static bool is_current(const struct tracked_group *entry, struct mono now)
{
    return mono_before(now, mono_add_ms(entry->updated, entry->state.term_ms));
}

void metrics_groups_lease_ended(struct metrics_groups *groups, struct str kind, struct str election,
                                uint64_t token, struct mono now)
{
    struct shard_name name;
    if (!shard_name_parse(election, &name) || name.is_slot) {
        return;
    }
    pthread_mutex_lock(&groups->lock);
    struct tracked_group *entry = election_map_find(&groups->map, kind, name.group);
    if (entry != NULL && entry->has_series && is_current(entry, now) && entry->state.shards == name.shards &&
        !entry->state.moving[name.index]) {
        if (entry->failures == NULL) {
            entry->failures = mem_zalloc((size_t)name.shards * sizeof *entry->failures);
        }
        struct shard_failures *shard = &entry->failures[name.index];
        if (token != shard->token) {
            shard->token = token;
            shard->in_a_row = mono_sub(now, shard->last) < METRICS_FAILURE_GAP_US ? shard->in_a_row + 1 : 1;
            shard->last = now;
            entry->repeated_failures += shard->in_a_row >= METRICS_FAILURES_MIN;
        }
    }
    pthread_mutex_unlock(&groups->lock);
}

static struct metrics_group row_of(const struct tracked_group *entry, struct mono now, struct arena *arena)
{
    int owned = is_current(entry, now) ? entry->state.owned : 0;
    return (struct metrics_group){.kind = arena_str(arena, entry->key.kind),
                                  .name = arena_str(arena, entry->key.election),
                                  .members = is_current(entry, now) ? entry->state.members : 0,
                                  .owned = owned,
                                  .vacant = entry->state.shards - owned,
                                  .reassignments = entry->reassignments,
                                  .repeated_failures = entry->repeated_failures};
}

void metrics_groups_list(struct metrics_groups *groups, struct mono now, struct arena *arena,
                         struct metrics_group_list *out)
{
    pthread_mutex_lock(&groups->lock);
    trim(groups, now, METRICS_TRACKED_MAX);
    *out = (struct metrics_group_list){
        .rows = arena_alloc(arena, (groups->n_with_series + 1) * sizeof *out->rows),
        .dropped = election_map_size(&groups->map) - groups->n_with_series,
    };
    for (const struct list *at = groups->by_age.next; at != &groups->by_age; at = at->next) {
        const struct tracked_group *entry = CONTAINER_OF(at, struct tracked_group, link);
        if (entry->has_series) {
            out->rows[out->n++] = row_of(entry, now, arena);
        }
    }
    pthread_mutex_unlock(&groups->lock);
}
