#include "core/heartbeats.h"

#include "base/mem.h"

struct heartbeat_candidate {
    char *name;
    int32_t priority;
    struct mono seen;
};

struct heartbeat_election {
    struct election_key key;
    struct list by_age;
    struct mono seen;
    size_t n;
    struct heartbeat_candidate candidates[HEARTBEAT_CANDIDATES_MAX];
};

static void drop_candidate(struct heartbeat_election *election, size_t i)
{
    mem_free(election->candidates[i].name);
    election->candidates[i] = election->candidates[--election->n];
}

static void drop_election(struct heartbeats *heartbeats, struct heartbeat_election *election)
{
    while (election->n > 0) {
        drop_candidate(election, 0);
    }
    election_map_remove(&heartbeats->elections, &election->key);
    list_remove(&election->by_age);
    mem_free(election);
}

static void evict_elections(struct heartbeats *heartbeats, struct mono now)
{
    while (!list_is_empty(&heartbeats->by_age)) {
        struct heartbeat_election *oldest =
            CONTAINER_OF(heartbeats->by_age.next, struct heartbeat_election, by_age);
        if (mono_sub(now, oldest->seen) < HEARTBEAT_KEPT_US &&
            election_map_size(&heartbeats->elections) <= HEARTBEAT_ELECTIONS_MAX) {
            return;
        }
        drop_election(heartbeats, oldest);
    }
}

/*
 * Removes the candidates whose heartbeat has expired. Also removes the sender, because its new heartbeat
 * replaces the old one.
 */
static void drop_stale_candidates(struct heartbeat_election *election, struct str sender, struct mono now)
{
    for (size_t i = election->n; i > 0; i--) {
        const struct heartbeat_candidate *candidate = &election->candidates[i - 1];
        if (mono_sub(now, candidate->seen) >= HEARTBEAT_KEPT_US || str_eq(str_of(candidate->name), sender)) {
            drop_candidate(election, i - 1);
        }
    }
}

static void add_candidate(struct heartbeat_election *election, const struct election_heartbeat *heartbeat,
                          struct mono now)
{
    if (election->n == HEARTBEAT_CANDIDATES_MAX) {
        size_t oldest = 0;
        for (size_t i = 1; i < election->n; i++) {
            if (mono_before(election->candidates[i].seen, election->candidates[oldest].seen)) {
                oldest = i;
            }
        }
        drop_candidate(election, oldest);
    }
    election->candidates[election->n++] =
        (struct heartbeat_candidate){mem_text(heartbeat->candidate), heartbeat->priority, now};
}

void heartbeats_record(struct heartbeats *heartbeats, const struct election_heartbeat *heartbeat,
                       struct mono now)
{
    struct heartbeat_election *election =
        election_map_find(&heartbeats->elections, heartbeat->kind, heartbeat->election);
    if (election == NULL && heartbeat->is_candidate) {
        election =
            election_map_add(&heartbeats->elections, sizeof *election, heartbeat->kind, heartbeat->election);
        list_init(&election->by_age);
    }
    if (election != NULL) {
        drop_stale_candidates(election, heartbeat->candidate, now);
        if (heartbeat->is_candidate) {
            add_candidate(election, heartbeat, now);
        }
        for (size_t i = 0; i < election->n; i++) {
            const struct heartbeat_candidate *candidate = &election->candidates[i];
            int64_t age_us = mono_sub(now, candidate->seen);
            if (age_us <= heartbeat->max_age_us) {
                heartbeat->seen(heartbeat->user, str_of(candidate->name), candidate->priority, age_us);
            }
        }
        election->seen = now;
        list_move(&heartbeats->by_age, &election->by_age);
    }
    evict_elections(heartbeats, now);
}

void heartbeats_init(struct heartbeats *heartbeats, uint64_t seed)
{
    election_map_init(&heartbeats->elections, seed);
    list_init(&heartbeats->by_age);
}

void heartbeats_fini(struct heartbeats *heartbeats)
{
    while (!list_is_empty(&heartbeats->by_age)) {
        drop_election(heartbeats, CONTAINER_OF(heartbeats->by_age.next, struct heartbeat_election, by_age));
    }
    election_map_fini(&heartbeats->elections);
}
