/*
 * Who stood for an election within the last minute, besides its leader (who is told from the lease): an array
 * made when the first candidate loses. A losing campaign of a known candidate compares 32-bit hashes along it
 * and writes in place.
 */
#include "store/embedded/table/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define CANDIDATES_FIRST 2

static bool candidate_fresh(const struct recent_candidate *candidate, struct mono now)
{
    return mono_sub(now, candidate->seen) < HISTORY_CANDIDATE_KEPT_US;
}

static struct str candidate_name(const struct recent_candidate *candidate)
{
    return (struct str){candidate->name, candidate->name_bytes};
}

static bool candidate_older(const struct recent_candidate *a, const struct recent_candidate *b)
{
    return a->seen.us != b->seen.us ? a->seen.us < b->seen.us : a->order < b->order;
}

static struct recent_candidate *candidates_find(struct table_extras *extras, struct str name, uint32_t hash)
{
    for (uint32_t i = 0; i < extras->n_candidates; i++) {
        struct recent_candidate *candidate = &extras->candidates[i];
        if (candidate->hash == hash && str_eq(candidate_name(candidate), name)) {
            return candidate;
        }
    }
    return NULL;
}

static void candidates_remove(struct table_extras *extras, struct recent_candidate *candidate)
{
    mem_free(candidate->name);
    *candidate = extras->candidates[--extras->n_candidates];
}

static void candidates_forget_stale(struct table_extras *extras, struct mono now)
{
    for (uint32_t i = extras->n_candidates; i > 0; i--) {
        if (!candidate_fresh(&extras->candidates[i - 1], now)) {
            candidates_remove(extras, &extras->candidates[i - 1]);
        }
    }
}

/* Room for one more: first what is stale goes, then the array grows, then the least recently seen goes. NULL
 * if that is the newcomer itself. */
static struct recent_candidate *candidates_room(struct table_extras *extras, struct mono seen,
                                                struct mono now)
{
    if (extras->n_candidates == extras->candidates_cap) {
        candidates_forget_stale(extras, now);
    }
    if (extras->n_candidates == HISTORY_CANDIDATES_MAX) {
        struct recent_candidate *oldest = &extras->candidates[0];
        for (uint32_t i = 1; i < extras->n_candidates; i++) {
            if (candidate_older(&extras->candidates[i], oldest)) {
                oldest = &extras->candidates[i];
            }
        }
        if (mono_before(seen, oldest->seen)) {
            return NULL;
        }
        candidates_remove(extras, oldest);
    } else if (extras->n_candidates == extras->candidates_cap) {
        extras->candidates_cap = extras->candidates_cap == 0 ? CANDIDATES_FIRST : extras->candidates_cap * 2;
        extras->candidates =
            mem_realloc(extras->candidates, extras->candidates_cap * sizeof *extras->candidates);
    }
    return &extras->candidates[extras->n_candidates++];
}

static uint32_t candidate_hash(const struct lease_table *table, struct str name)
{
    return (uint32_t)str_hash(name, table->seed);
}

void candidates_see(struct lease_table *table, struct table_entry *lease, struct str name, int32_t priority,
                    struct mono seen, struct wall seen_at, struct mono now)
{
    assert(name.n > 0 && name.n <= UINT8_MAX);
    struct table_extras *extras = extras_get(lease);
    uint32_t hash = candidate_hash(table, name);
    struct recent_candidate *candidate = candidates_find(extras, name, hash);
    if (candidate == NULL) {
        candidate = candidates_room(extras, seen, now);
        if (candidate == NULL) {
            return;
        }
        candidate->name = mem_dup(name.p, name.n);
        candidate->name_bytes = (uint8_t)name.n;
        candidate->hash = hash;
    }
    candidate->priority = priority;
    candidate->seen = seen;
    candidate->seen_at = seen_at;
    candidate->order = ++extras->order;
}

int32_t candidates_take(struct lease_table *table, struct table_entry *lease, struct str name,
                        struct mono now)
{
    int32_t priority = PRIORITY_DEFAULT;
    if (lease->extras == NULL || lease->extras->n_candidates == 0) {
        return priority;
    }
    struct recent_candidate *candidate = candidates_find(lease->extras, name, candidate_hash(table, name));
    if (candidate != NULL) {
        priority = candidate_fresh(candidate, now) ? candidate->priority : priority;
        candidates_remove(lease->extras, candidate);
    }
    return priority;
}

static int by_last_seen(const void *a, const void *b)
{
    const struct recent_candidate *x = a;
    const struct recent_candidate *y = b;
    return candidate_older(x, y) ? 1 : candidate_older(y, x) ? -1 : 0;
}

void candidates_list(const struct table_entry *lease, struct mono now, struct arena *arena,
                     struct election_info *info)
{
    const struct table_extras *extras = lease->extras;
    struct recent_candidate sorted[HISTORY_CANDIDATES_MAX];
    size_t n = 0;
    for (uint32_t i = 0; extras != NULL && i < extras->n_candidates; i++) {
        if (candidate_fresh(&extras->candidates[i], now)) {
            sorted[n++] = extras->candidates[i];
        }
    }
    if (n > 1) {
        qsort(sorted, n, sizeof sorted[0], by_last_seen);
    }
    info->candidates = arena_alloc(arena, (n + 1) * sizeof *info->candidates);
    info->n_candidates = 0;
    bool leader_due = lease->active;
    for (size_t i = 0; i <= n; i++) {
        if (leader_due && (i == n || !mono_before(lease->renewed, sorted[i].seen))) {
            leader_due = false;
            info->candidates[info->n_candidates++] = (struct election_candidate){
                .name = lease_leader(lease),
                .priority = lease->priority,
                .last_seen = lease->renewed_at,
                .leading = true,
            };
        }
        if (i < n) {
            info->candidates[info->n_candidates++] = (struct election_candidate){
                .name = candidate_name(&sorted[i]),
                .priority = sorted[i].priority,
                .last_seen = sorted[i].seen_at,
            };
        }
    }
}
