#include "api/observe/leader_cache.h"

#include <assert.h>

#include "base/mem.h"

void standings_init(struct standings *standings, uint64_t seed)
{
    *standings = (struct standings){.seed = seed};
    map_init(&standings->elections);
}

static struct standing *standing_of(struct map_node *node)
{
    return CONTAINER_OF(node, struct standing, node);
}

static void forget(struct standings *standings, struct standing *standing)
{
    standings->led -= standing->led;
    map_remove(&standings->elections, &standing->node);
    mem_free(standing);
}

static void forget_visited(struct map_node *node, void *arg)
{
    forget(arg, standing_of(node));
}

void standings_fini(struct standings *standings)
{
    for (uint64_t cursor = 0; standings->elections.nodes > 0;) {
        cursor = map_scan(&standings->elections, cursor, forget_visited, standings);
    }
    map_fini(&standings->elections);
}

/* --- an election --- */

static uint64_t hash_of(const struct standings *standings, struct str kind, struct str election)
{
    return str_hash(election, str_hash(kind, standings->seed));
}

static struct standing *find(const struct standings *standings, struct str kind, struct str election)
{
    uint64_t hash = hash_of(standings, kind, election);
    for (struct map_node *n = map_first(&standings->elections, hash); n != NULL; n = map_next(n, hash)) {
        struct standing *standing = standing_of(n);
        if (str_eq(standing->election, election) && str_eq(standing->kind, kind)) {
            return standing;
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

/* What is known of the election now, instead of `old` (NULL: nothing was). */
static void replace(struct standings *standings, struct standing *old, const struct standing *now)
{
    size_t bytes = now->kind.n + now->election.n + now->leader.n + now->metadata.n;
    struct standing *standing = mem_alloc(sizeof *standing + bytes);
    char *at = standing->bytes;
    *standing = *now;
    standing->kind = put(&at, now->kind);
    standing->election = put(&at, now->election);
    standing->leader = put(&at, now->leader);
    standing->metadata = put(&at, now->metadata);
    if (old != NULL) {
        forget(standings, old);
    }
    standings->led += standing->led;
    map_add(&standings->elections, &standing->node, hash_of(standings, standing->kind, standing->election));
}

/* --- reads --- */

void standings_read_begin(struct standings *standings)
{
    standings->reading++;
}

static void forget_ended(struct map_node *node, void *arg)
{
    if (!standing_of(node)->led) {
        forget(arg, standing_of(node));
    }
}

void standings_read_end(struct standings *standings)
{
    assert(standings->reading > 0);
    if (--standings->reading > 0 || standings->led == standings->elections.nodes) {
        return;
    }
    uint64_t cursor = 0;
    do {
        cursor = map_scan(&standings->elections, cursor, forget_ended, standings);
    } while (cursor != 0);
}

bool standings_row(struct standings *standings, struct str kind, const struct election_leader *row,
                   struct wall since)
{
    assert(standings->reading > 0);
    struct standing *known = find(standings, kind, row->election);
    if (known != NULL && row->token <= known->token) {
        return false;
    }
    replace(standings, known,
            &(struct standing){.kind = kind,
                               .election = row->election,
                               .leader = row->leader,
                               .metadata = row->metadata,
                               .token = row->token,
                               .since = since,
                               .led = true});
    return true;
}

/* --- changes --- */

static bool is_start(enum election_action action)
{
    return action == ACTION_ELECTED || action == ACTION_HANDED_OVER;
}

bool standings_change(struct standings *standings, const struct election_event *event)
{
    struct standing *known = find(standings, event->kind, event->election);
    bool start = is_start(event->action);
    if (known != NULL &&
        (event->token < known->token || (event->token == known->token && (start || !known->led)))) {
        return false;
    }
    bool led = known != NULL && known->led;
    if (start || standings->reading > 0) {
        replace(standings, known,
                &(struct standing){.kind = event->kind,
                                   .election = event->election,
                                   .leader = event->leader,
                                   .metadata = event->metadata,
                                   .token = event->token,
                                   .since = event->at,
                                   .led = start});
    } else if (known != NULL) {
        forget(standings, known);
    }
    return start || led; /* the end of a tenure that was never shown is no news */
}

/* --- showing --- */

bool standings_is_led(const struct standings *standings, struct str kind, struct str election)
{
    const struct standing *standing = find(standings, kind, election);
    return standing != NULL && standing->led;
}

struct walk {
    void (*visit)(void *arg, const struct standing *standing);
    void *arg;
};

static void visit_led(struct map_node *node, void *arg)
{
    const struct walk *walk = arg;
    if (standing_of(node)->led) {
        walk->visit(walk->arg, standing_of(node));
    }
}

uint64_t standings_walk(const struct standings *standings, uint64_t cursor,
                        void (*visit)(void *arg, const struct standing *standing), void *arg)
{
    return map_scan(&standings->elections, cursor, visit_led, &(struct walk){visit, arg});
}
