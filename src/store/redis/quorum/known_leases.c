/*
 * What runs through us: the tenures that this agent has granted or extended, until their validity is over. It says whom to
 * look for first, what a node lacks that has been away, and, when a majority has lost its memory, who leads all the same. A
 * tenure that ended elsewhere may still stand here: nothing of this counts before the nodes have been asked.
 */
#include <string.h>

#include "store/redis/quorum/internal.h"

#define MAX_DEFAULT (1 << 20)

void running_init(struct quorum *q)
{
    map_init(&q->running);
    wheel_init(&q->ends, q->now.mono);
    q->running_max = q->options.running_max != 0 ? q->options.running_max : MAX_DEFAULT;
}

static uint64_t hash_of(const struct quorum *q, const struct quorum_names *names)
{
    return names->hash ^ q->seed;
}

static bool is_of(const struct running *r, const struct quorum_names *names)
{
    return str_eq(r->names.election, names->election) && str_eq(r->names.kind, names->kind);
}

struct running *running_find(const struct quorum *q, const struct quorum_names *names)
{
    uint64_t hash = hash_of(q, names);
    for (struct map_node *n = map_first(&q->running, hash); n != NULL; n = map_next(n, hash)) {
        struct running *r = CONTAINER_OF(n, struct running, node);
        if (is_of(r, names)) {
            return mono_before(q->now.mono, r->until) ? r : NULL;
        }
    }
    return NULL;
}

/* --- Which nodes lack it --- */

static void thin_remove(struct quorum *q, struct running *r)
{
    *(r->thin_prev != NULL ? &r->thin_prev->thin_next : &q->thin) = r->thin_next;
    *(r->thin_next != NULL ? &r->thin_next->thin_prev : &q->thin_last) = r->thin_prev;
    q->n_thin--;
}

static void thin_append(struct quorum *q, struct running *r)
{
    r->thin_next = NULL;
    r->thin_prev = q->thin_last;
    *(q->thin_last != NULL ? &q->thin_last->thin_next : &q->thin) = r;
    q->thin_last = r;
    q->n_thin++;
}

void running_lacks(struct quorum *q, struct running *r, uint32_t nodes)
{
    if (r->lacking != 0) {
        thin_remove(q, r);
    }
    r->lacking = nodes;
    if (nodes != 0) {
        thin_append(q, r);
    }
}

struct forgetful {
    struct quorum *q;
    uint32_t node;
};

static void forget_one(struct map_node *node, void *arg)
{
    const struct forgetful *f = arg;
    struct running *r = CONTAINER_OF(node, struct running, node);
    running_lacks(f->q, r, r->lacking | f->node);
}

void running_lost(struct quorum *q, const struct node *node)
{
    struct forgetful f = {q, UINT32_C(1) << node->index};
    uint64_t cursor = 0;
    do {
        cursor = map_scan(&q->running, cursor, forget_one, &f);
    } while (cursor != 0);
}

/* --- Coming and going --- */

static void end(struct quorum *q, struct running *r)
{
    running_lacks(q, r, 0);
    wheel_stop(&q->ends, &r->timer);
    map_remove(&q->running, &r->node);
    mem_free(r);
}

void running_sweep(struct quorum *q)
{
    struct wheel_entry *entry = NULL;
    while ((entry = wheel_pop(&q->ends, q->now.mono)) != NULL) {
        struct running *r = CONTAINER_OF(entry, struct running, timer);
        if (mono_before(q->now.mono, r->until)) { /* it was extended meanwhile */
            wheel_start(&q->ends, &r->timer, r->until);
        } else {
            end(q, r);
        }
    }
}

static struct str keep(char **at, struct str name)
{
    struct str kept = {*at, name.n};
    memcpy(*at, name.p, name.n);
    *at += name.n;
    return kept;
}

void running_put(struct quorum *q, const struct quorum_names *names, struct quorum_claim claim,
                 struct mono until)
{
    HOLDS(q, I19, claim.token != 0 && mono_before(q->now.mono, until));
    uint64_t hash = hash_of(q, names);
    struct running *r = running_find(q, names);
    if (r != NULL && r->claim.token == claim.token) { /* nothing that was promised gets shorter */
        r->claim = claim;
        r->until = mono_max(r->until, until); /* its timer follows when it fires: running_sweep() */
        return;
    }
    running_drop(q, names, (struct str){NULL, 0});
    if (q->running.nodes >= q->running_max) {
        return;
    }
    r = mem_zalloc(sizeof(*r) + names->kind.n + names->election.n + names->candidate.n);
    char *at = r->bytes;
    r->names.kind = keep(&at, names->kind);
    r->names.election = keep(&at, names->election);
    r->names.candidate = keep(&at, names->candidate);
    r->names.hash = names->hash;
    r->claim = claim;
    r->until = until;
    map_add(&q->running, &r->node, hash);
    wheel_start(&q->ends, &r->timer, until);
}

uint64_t running_token(const struct quorum *q, const struct quorum_names *names)
{
    const struct running *r = running_find(q, names);
    return r != NULL && str_eq(r->names.candidate, names->candidate) ? r->claim.token : 0;
}

struct mono quorum_runs(const struct quorum *q, struct str kind, struct str election, uint64_t token)
{
    const struct quorum_names names = {
        .kind = kind, .election = election, .hash = str_hash(election, str_hash(kind, 0))};
    const struct running *r = running_find(q, &names);
    return r != NULL && r->claim.token == token ? r->until : (struct mono){0};
}

void running_drop(struct quorum *q, const struct quorum_names *names, struct str candidate)
{
    uint64_t hash = hash_of(q, names);
    for (struct map_node *n = map_first(&q->running, hash); n != NULL; n = map_next(n, hash)) {
        struct running *r = CONTAINER_OF(n, struct running, node);
        if (is_of(r, names) && (candidate.n == 0 || str_eq(r->names.candidate, candidate))) {
            end(q, r);
            return;
        }
    }
}

static void free_one(struct map_node *node, void *arg)
{
    end(arg, CONTAINER_OF(node, struct running, node));
}

void running_fini(struct quorum *q)
{
    while (q->running.nodes > 0) {
        uint64_t cursor = 0;
        do {
            cursor = map_scan(&q->running, cursor, free_one, q);
        } while (cursor != 0);
    }
    map_fini(&q->running);
}
