#include "metrics/elections.h"

#include <pthread.h>
#include <stdatomic.h>

#include "base/list.h"
#include "base/mem.h"
#include "core/election_map.h"
#include "core/shards/name.h"

struct tracked_election {
    struct election_key key;
    struct list link; /* In table->by_age. */
    struct mono first;
    struct mono last;
    int64_t retention_us; /* The entry expires this long after `last`. */
    const char *reason;
    uint64_t leaders;
    /*
     * Counts of new leaders per time window of METRICS_WINDOW_US. recent[0] covers the window that contains
     * `last`. recent[1] covers the window before it.
     */
    uint32_t recent[2];
    bool is_job;
    bool is_in_group; /* The election is named like a shard or slot. */
};

struct tracking_table {
    pthread_mutex_t lock;
    struct election_map map;
    struct list by_age; /* Least recently updated first. */
    atomic_size_t n;
    int64_t retention_us; /* The initial value for an entry. */
};

struct metrics_elections {
    struct tracking_table changing;
    struct tracking_table vacant;
    struct tracking_table vacant_groups;
};

/* --- tables; the caller holds the lock --- */

static void drop(struct tracking_table *table, struct tracked_election *entry)
{
    election_map_remove(&table->map, &entry->key);
    list_remove(&entry->link);
    atomic_store_explicit(&table->n, election_map_size(&table->map), memory_order_relaxed);
    mem_free(entry);
}

static bool is_expired(const struct tracked_election *entry, struct mono now)
{
    return mono_sub(now, entry->last) >= entry->retention_us;
}

/*
 * Drops the oldest entries while they are expired or more than max_entries remain. Expired entries can remain
 * behind one with a longer retention.
 */
static void trim(struct tracking_table *table, struct mono now, size_t max_entries)
{
    for (struct list *at = table->by_age.next; at != &table->by_age;) {
        struct tracked_election *entry = CONTAINER_OF(at, struct tracked_election, link);
        if (election_map_size(&table->map) <= max_entries && !is_expired(entry, now)) {
            return;
        }
        at = at->next;
        drop(table, entry);
    }
}

/*
 * Finds or adds the election's entry, and moves it to the newest end of by_age. The caller must update
 * entry->last.
 */
static struct tracked_election *touch(struct tracking_table *table, struct str kind, struct str election,
                                      struct mono now)
{
    trim(table, now, METRICS_TRACKED_MAX);
    struct tracked_election *entry = election_map_find(&table->map, kind, election);
    if (entry != NULL && is_expired(entry, now)) {
        drop(table, entry);
    } else if (entry != NULL) {
        list_move(&table->by_age, &entry->link);
        return entry;
    }
    trim(table, now, METRICS_TRACKED_MAX - 1);
    entry = election_map_add(&table->map, sizeof *entry, kind, election);
    entry->is_in_group = shard_name_parse(election, &(struct shard_name){.is_slot = false});
    entry->retention_us = table->retention_us;
    entry->first = now;
    entry->last = now;
    list_insert(&table->by_age, &entry->link);
    atomic_store_explicit(&table->n, election_map_size(&table->map), memory_order_relaxed);
    return entry;
}

/* --- lifecycle --- */

static void table_init(struct tracking_table *table, int64_t retention_us, uint64_t seed)
{
    pthread_mutex_init(&table->lock, NULL);
    election_map_init(&table->map, seed);
    list_init(&table->by_age);
    table->retention_us = retention_us;
}

static void table_fini(struct tracking_table *table)
{
    trim(table, (struct mono){0}, 0);
    election_map_fini(&table->map);
    pthread_mutex_destroy(&table->lock);
}

struct metrics_elections *metrics_elections_new(uint64_t seed)
{
    struct metrics_elections *elections = mem_zalloc(sizeof *elections);
    table_init(&elections->changing, 2 * METRICS_WINDOW_US, seed);
    table_init(&elections->vacant, METRICS_WAITING_US, seed);
    table_init(&elections->vacant_groups, METRICS_WAITING_US, seed);
    return elections;
}

void metrics_elections_free(struct metrics_elections *elections)
{
    table_fini(&elections->changing);
    table_fini(&elections->vacant);
    table_fini(&elections->vacant_groups);
    mem_free(elections);
}

/* --- input --- */

static int64_t windows_since_last(const struct tracked_election *entry, struct mono now)
{
    return now.us / METRICS_WINDOW_US - entry->last.us / METRICS_WINDOW_US;
}

void metrics_elections_new_leader(struct metrics_elections *elections, struct str kind, struct str election,
                                  struct mono now)
{
    struct tracking_table *table = &elections->changing;
    pthread_mutex_lock(&table->lock);
    struct tracked_election *entry = touch(table, kind, election, now);
    int64_t windows = windows_since_last(entry, now);
    if (windows > 0) {
        entry->recent[1] = windows == 1 ? entry->recent[0] : 0;
        entry->recent[0] = 0;
    }
    entry->recent[0]++;
    entry->leaders++;
    entry->last = mono_max(entry->last, now); /* Another thread may have recorded a later time. */
    pthread_mutex_unlock(&table->lock);
    metrics_elections_led(elections, kind, election);
}

void metrics_elections_mark_job(struct metrics_elections *elections, struct str kind, struct str election)
{
    struct tracking_table *table = &elections->changing;
    pthread_mutex_lock(&table->lock);
    struct tracked_election *entry = election_map_find(&table->map, kind, election);
    if (entry != NULL) {
        entry->is_job = true;
    }
    pthread_mutex_unlock(&table->lock);
}

static void record_vacancy(struct tracking_table *table, struct str kind, struct str election,
                           const char *reason, int64_t retention_us, struct mono now)
{
    pthread_mutex_lock(&table->lock);
    struct tracked_election *entry = touch(table, kind, election, now);
    entry->last = now;
    if (retention_us > entry->retention_us) {
        entry->retention_us = retention_us;
    }
    if (reason != NULL) {
        entry->reason = reason;
    }
    pthread_mutex_unlock(&table->lock);
}

static void forget_vacancy(struct tracking_table *table, struct str kind, struct str election)
{
    if (atomic_load_explicit(&table->n, memory_order_relaxed) == 0) {
        return;
    }
    pthread_mutex_lock(&table->lock);
    struct tracked_election *entry = election_map_find(&table->map, kind, election);
    if (entry != NULL) {
        drop(table, entry);
    }
    pthread_mutex_unlock(&table->lock);
}

void metrics_elections_vacant(struct metrics_elections *elections, struct str kind, struct str election,
                              const char *reason, int32_t term_ms, struct mono now)
{
    int64_t term_us = (int64_t)term_ms * 1000;
    record_vacancy(&elections->vacant, kind, election, reason,
                   term_us < METRICS_WAITING_MAX_US ? term_us : METRICS_WAITING_MAX_US, now);
}

void metrics_elections_led(struct metrics_elections *elections, struct str kind, struct str election)
{
    forget_vacancy(&elections->vacant, kind, election);
}

void metrics_elections_group(struct metrics_elections *elections, struct str kind, struct str group,
                             bool has_vacancy, struct mono now)
{
    if (has_vacancy) {
        record_vacancy(&elections->vacant_groups, kind, group, NULL, 0, now);
    } else {
        forget_vacancy(&elections->vacant_groups, kind, group);
    }
}

/* --- output --- */

struct ranked {
    const struct tracked_election *entry;
    int64_t rank;
};

/*
 * Shards and slots come last, so that one large group cannot displace all other elections. Ties are broken by
 * hash, so that consecutive scrapes select the same elections.
 */
static bool outranks(struct ranked a, struct ranked b)
{
    if (a.entry->is_in_group != b.entry->is_in_group) {
        return b.entry->is_in_group;
    }
    return a.rank != b.rank ? a.rank > b.rank : a.entry->key.node.hash > b.entry->key.node.hash;
}

/*
 * Fills `out` with the METRICS_NAMED_MAX entries for which rank() is highest, ignoring ranks that are not
 * positive.
 */
static void select_top(struct tracking_table *table, struct mono now,
                       int64_t (*rank)(const struct tracked_election *entry, struct mono now),
                       uint64_t (*value)(const struct tracked_election *entry, struct mono now),
                       struct arena *arena, struct metrics_election_list *out)
{
    struct ranked top[METRICS_NAMED_MAX + 1];
    size_t n = 0;
    size_t outside_groups = 0;
    out->total = 0;
    pthread_mutex_lock(&table->lock);
    trim(table, now, METRICS_TRACKED_MAX);
    for (const struct list *at = table->by_age.next; at != &table->by_age; at = at->next) {
        const struct tracked_election *entry = CONTAINER_OF(at, struct tracked_election, link);
        struct ranked next = {entry, rank(entry, now)};
        if (next.rank <= 0 || is_expired(entry, now)) {
            continue;
        }
        size_t i = n;
        for (; i > 0 && outranks(next, top[i - 1]); i--) {
            top[i] = top[i - 1];
        }
        top[i] = next;
        n += n < METRICS_NAMED_MAX;
        out->total++;
        outside_groups += !entry->is_in_group;
    }
    for (size_t i = 0; i < n; i++) {
        const struct tracked_election *entry = top[i].entry;
        out->rows[i] = (struct metrics_election){.kind = arena_str(arena, entry->key.kind),
                                                 .election = arena_str(arena, entry->key.election),
                                                 .reason = entry->reason != NULL ? entry->reason : "unknown",
                                                 .value = value(entry, now)};
    }
    out->n = n;
    out->dropped = outside_groups > n ? outside_groups - n : 0;
    pthread_mutex_unlock(&table->lock);
}

static int64_t recent_leaders(const struct tracked_election *entry, struct mono now)
{
    int64_t windows = windows_since_last(entry, now);
    int64_t recent = (windows <= 1 ? (int64_t)entry->recent[0] : 0) + (windows <= 0 ? entry->recent[1] : 0);
    return entry->is_job || recent < METRICS_RECENT_MIN ? 0 : recent;
}

static uint64_t all_leaders(const struct tracked_election *entry, struct mono now)
{
    return entry->leaders;
}

void metrics_elections_changing(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                struct metrics_election_list *out)
{
    select_top(&elections->changing, now, recent_leaders, all_leaders, arena, out);
}

static uint64_t vacant_seconds(const struct tracked_election *entry, struct mono now)
{
    return (uint64_t)(mono_sub(now, entry->first) / 1000000);
}

static int64_t vacant_us(const struct tracked_election *entry, struct mono now)
{
    int64_t us = mono_sub(now, entry->first);
    return us >= 1000000 ? us : 0;
}

static uint64_t attempted_seconds(const struct tracked_election *entry, struct mono now)
{
    return vacant_seconds(entry, mono_max(entry->first, entry->last));
}

static int64_t attempted_us(const struct tracked_election *entry, struct mono now)
{
    return vacant_us(entry, entry->last);
}

void metrics_elections_leaderless(struct metrics_elections *elections, struct mono now, struct arena *arena,
                                  struct metrics_election_list *out)
{
    select_top(&elections->vacant, now, attempted_us, attempted_seconds, arena, out);
}

void metrics_elections_vacant_groups(struct metrics_elections *elections, struct mono now,
                                     struct arena *arena, struct metrics_election_list *out)
{
    select_top(&elections->vacant_groups, now, vacant_us, vacant_seconds, arena, out);
}
