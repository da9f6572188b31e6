/*
 * A table of the unexpired leases that this agent has granted or renewed. It has three uses:
 *
 *  - A campaign by the current leader can skip its first round.
 *  - Each entry records which nodes lack the lease.
 *  - A lease can be restored from its entry after a majority of nodes has lost data.
 *
 * An entry can be outdated, for example if the leader resigned at another agent. Confirm it by reading the
 * nodes before relying on it.
 */
#include <string.h>

#include "store/redis/quorum/internal.h"

#define KNOWN_LEASES_DEFAULT (1 << 20)

void known_leases_init(struct quorum *q)
{
    map_init(&q->known_leases);
    list_init(&q->under_replicated);
    wheel_init(&q->known_lease_timers, q->now.mono);
    q->known_leases_max =
        q->options.known_leases_max != 0 ? q->options.known_leases_max : KNOWN_LEASES_DEFAULT;
}

static uint64_t hash_of(const struct quorum *q, const struct quorum_names *names)
{
    return names->hash ^ q->seed;
}

/* Returns the election's only entry, which may have expired. */
static struct known_lease *find_entry(const struct quorum *q, const struct quorum_names *names)
{
    uint64_t hash = hash_of(q, names);
    for (struct map_node *n = map_first(&q->known_leases, hash); n != NULL; n = map_next(n, hash)) {
        struct known_lease *lease = CONTAINER_OF(n, struct known_lease, node);
        if (str_eq(lease->names.election, names->election) && str_eq(lease->names.kind, names->kind)) {
            return lease;
        }
    }
    return NULL;
}

struct known_lease *known_leases_find(const struct quorum *q, const struct quorum_names *names)
{
    struct known_lease *lease = find_entry(q, names);
    return lease != NULL && mono_before(q->now.mono, lease->valid_until) ? lease : NULL;
}

/* --- Tracking the nodes that lack a lease --- */

void known_lease_set_missing(struct quorum *q, struct known_lease *lease, uint32_t nodes)
{
    if (lease->missing_nodes != 0) {
        list_remove(&lease->link);
        q->n_under_replicated--;
    }
    lease->missing_nodes = nodes;
    if (nodes != 0) {
        list_insert(&q->under_replicated, &lease->link);
        q->n_under_replicated++;
    }
}

struct lost_node {
    struct quorum *q;
    uint32_t node;
};

static void mark_missing(struct map_node *node, void *arg)
{
    const struct lost_node *lost = arg;
    struct known_lease *lease = CONTAINER_OF(node, struct known_lease, node);
    known_lease_set_missing(lost->q, lease, lease->missing_nodes | lost->node);
}

void known_leases_mark_lost(struct quorum *q, const struct node *node)
{
    struct lost_node lost = {q, UINT32_C(1) << node->index};
    uint64_t cursor = 0;
    do {
        cursor = map_scan(&q->known_leases, cursor, mark_missing, &lost);
    } while (cursor != 0);
}

/* --- Adding and removing leases --- */

static void free_lease(struct quorum *q, struct known_lease *lease)
{
    known_lease_set_missing(q, lease, 0);
    wheel_stop(&q->known_lease_timers, &lease->timer);
    map_remove(&q->known_leases, &lease->node);
    mem_free(lease);
}

void known_leases_sweep(struct quorum *q)
{
    struct wheel_entry *entry = NULL;
    while ((entry = wheel_pop(&q->known_lease_timers, q->now.mono)) != NULL) {
        struct known_lease *lease = CONTAINER_OF(entry, struct known_lease, timer);
        if (mono_before(q->now.mono, lease->valid_until)) {
            wheel_start(&q->known_lease_timers, &lease->timer, lease->valid_until);
        } else {
            free_lease(q, lease);
        }
    }
}

void known_leases_put(struct quorum *q, const struct quorum_names *names, struct quorum_claim claim,
                      struct mono valid_until)
{
    HOLDS(q, I19, claim.token != 0 && mono_before(q->now.mono, valid_until));
    uint64_t hash = hash_of(q, names);
    struct known_lease *lease = known_leases_find(q, names);
    if (lease != NULL && lease->claim.token == claim.token) { /* a renewal never shortens the deadline */
        lease->claim = claim;
        /*
         * The timer keeps its old time. When it fires, known_leases_sweep() restarts it for the new deadline.
         */
        lease->valid_until = mono_max(lease->valid_until, valid_until);
        return;
    }
    known_leases_remove(q, names, (struct str){NULL, 0});
    if (q->known_leases.nodes >= q->known_leases_max) {
        return;
    }
    lease = mem_zalloc(sizeof(*lease) + names->kind.n + names->election.n + names->candidate.n);
    char *at = lease->bytes;
    lease->names.kind = copy_name(&at, names->kind);
    lease->names.election = copy_name(&at, names->election);
    lease->names.candidate = copy_name(&at, names->candidate);
    lease->names.hash = names->hash;
    lease->claim = claim;
    lease->valid_until = valid_until;
    map_add(&q->known_leases, &lease->node, hash);
    wheel_start(&q->known_lease_timers, &lease->timer, valid_until);
}

uint64_t known_leases_token(const struct quorum *q, const struct quorum_names *names)
{
    const struct known_lease *lease = known_leases_find(q, names);
    return lease != NULL && str_eq(lease->names.candidate, names->candidate) ? lease->claim.token : 0;
}

struct mono quorum_lease_deadline(const struct quorum *q, struct str kind, struct str election,
                                  uint64_t token)
{
    const struct quorum_names names = {
        .kind = kind, .election = election, .hash = str_hash(election, str_hash(kind, 0))};
    const struct known_lease *lease = known_leases_find(q, &names);
    return lease != NULL && lease->claim.token == token ? lease->valid_until : (struct mono){0};
}

void known_leases_remove(struct quorum *q, const struct quorum_names *names, struct str candidate)
{
    struct known_lease *lease = find_entry(q, names);
    if (lease != NULL && (candidate.n == 0 || str_eq(lease->names.candidate, candidate))) {
        free_lease(q, lease);
    }
}

static void free_one(struct map_node *node, void *arg)
{
    free_lease(arg, CONTAINER_OF(node, struct known_lease, node));
}

void known_leases_fini(struct quorum *q)
{
    while (q->known_leases.nodes > 0) {
        uint64_t cursor = 0;
        do {
            cursor = map_scan(&q->known_leases, cursor, free_one, q);
        } while (cursor != 0);
    }
    map_fini(&q->known_leases);
}
