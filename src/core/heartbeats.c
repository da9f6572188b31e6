#include "core/heartbeats.h"

#include "base/mem.h"

struct candidate {
    char *name;
    int32_t priority;
    struct mono seen;
};

struct election {
    struct map_node node;
    struct list heard;
    struct mono seen;
    char *kind;
    char *name;
    size_t n;
    struct candidate candidates[HEARTBEAT_CANDIDATES_MAX];
};

static struct election *find(struct heartbeats *alive, const struct election_heartbeat *heartbeat,
                             uint64_t hash)
{
    for (struct map_node *at = map_first(&alive->elections, hash); at != NULL; at = map_next(at, hash)) {
        struct election *election = CONTAINER_OF(at, struct election, node);
        if (str_eq(str_of(election->name), heartbeat->election) &&
            str_eq(str_of(election->kind), heartbeat->kind)) {
            return election;
        }
    }
    return NULL;
}

static void drop_candidate(struct election *election, size_t i)
{
    mem_free(election->candidates[i].name);
    election->candidates[i] = election->candidates[--election->n];
}

static void drop_election(struct heartbeats *alive, struct election *election)
{
    while (election->n > 0) {
        drop_candidate(election, 0);
    }
    map_remove(&alive->elections, &election->node);
    list_remove(&election->heard);
    mem_free(election->kind);
    mem_free(election->name);
    mem_free(election);
}

static void forget(struct heartbeats *alive, struct mono now)
{
    while (!list_is_empty(&alive->heard)) {
        struct election *oldest = CONTAINER_OF(alive->heard.next, struct election, heard);
        if (mono_sub(now, oldest->seen) < HEARTBEAT_KEPT_US &&
            alive->elections.nodes <= HEARTBEAT_ELECTIONS_MAX) {
            return;
        }
        drop_election(alive, oldest);
    }
}

static struct election *add_election(struct heartbeats *alive, const struct election_heartbeat *heartbeat,
                                     uint64_t hash)
{
    struct election *election = mem_zalloc(sizeof *election);
    election->kind = mem_text(heartbeat->kind);
    election->name = mem_text(heartbeat->election);
    list_init(&election->heard);
    map_add(&alive->elections, &election->node, hash);
    return election;
}

/* The silent ones, and the speaker, who says anew what it is. */
static void forget_candidates(struct election *election, struct str speaker, struct mono now)
{
    for (size_t i = election->n; i > 0; i--) {
        const struct candidate *candidate = &election->candidates[i - 1];
        if (mono_sub(now, candidate->seen) >= HEARTBEAT_KEPT_US || str_eq(str_of(candidate->name), speaker)) {
            drop_candidate(election, i - 1);
        }
    }
}

static void add_candidate(struct election *election, const struct election_heartbeat *heartbeat,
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
        (struct candidate){mem_text(heartbeat->candidate), heartbeat->priority, now};
}

void heartbeats_record(struct heartbeats *alive, const struct election_heartbeat *heartbeat, struct mono now)
{
    uint64_t hash = str_hash(heartbeat->election, str_hash(heartbeat->kind, alive->seed));
    struct election *election = find(alive, heartbeat, hash);
    if (election == NULL && heartbeat->stands) {
        election = add_election(alive, heartbeat, hash);
    }
    if (election != NULL) {
        forget_candidates(election, heartbeat->candidate, now);
        if (heartbeat->stands) {
            add_candidate(election, heartbeat, now);
        }
        for (size_t i = 0; i < election->n; i++) {
            const struct candidate *candidate = &election->candidates[i];
            int64_t age_us = mono_sub(now, candidate->seen);
            if (age_us <= heartbeat->live_us) {
                heartbeat->seen(heartbeat->user, str_of(candidate->name), candidate->priority, age_us);
            }
        }
        election->seen = now;
        list_move(&alive->heard, &election->heard);
    }
    forget(alive, now);
}

void heartbeats_init(struct heartbeats *alive, uint64_t seed)
{
    map_init(&alive->elections);
    list_init(&alive->heard);
    alive->seed = seed;
}

void heartbeats_fini(struct heartbeats *alive)
{
    while (!list_is_empty(&alive->heard)) {
        drop_election(alive, CONTAINER_OF(alive->heard.next, struct election, heard));
    }
    map_fini(&alive->elections);
}
