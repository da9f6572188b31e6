#include "scheduler/wait_queue.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

static uint64_t hash_of(const struct lines *lines, struct str kind, struct str election)
{
    return str_hash(election, str_hash(kind, lines->seed));
}

static struct line_place *place_of(struct list *link)
{
    return CONTAINER_OF(link, struct line_place, link);
}

void lines_init(struct lines *lines, uint64_t seed)
{
    *lines = (struct lines){.seed = seed};
    map_init(&lines->map);
}

void lines_fini(struct lines *lines)
{
    assert(lines->map.nodes == 0);
    map_fini(&lines->map);
}

static struct line *find(const struct lines *lines, struct str kind, struct str election)
{
    uint64_t hash = hash_of(lines, kind, election);
    for (struct map_node *n = map_first(&lines->map, hash); n != NULL; n = map_next(n, hash)) {
        struct line *line = CONTAINER_OF(n, struct line, node);
        if (str_eq(str_from(line->names + line->kind_bytes, line->election_bytes), election) &&
            str_eq(str_from(line->names, line->kind_bytes), kind)) {
            return line;
        }
    }
    return NULL;
}

static struct line *add(struct lines *lines, struct str kind, struct str election)
{
    struct line *line = mem_zalloc(sizeof *line + kind.n + election.n);
    assert(kind.n <= UINT16_MAX && election.n <= UINT16_MAX);
    memcpy(line->names, kind.p, kind.n);
    memcpy(line->names + kind.n, election.p, election.n);
    line->kind_bytes = (uint16_t)kind.n;
    line->election_bytes = (uint16_t)election.n;
    list_init(&line->places);
    map_add(&lines->map, &line->node, hash_of(lines, kind, election));
    return line;
}

void line_join(struct lines *lines, struct line_place *place, struct str kind, struct str election,
               int32_t priority)
{
    assert(place->line == NULL);
    struct line *line = find(lines, kind, election);
    line = line != NULL ? line : add(lines, kind, election);
    place->line = line;
    place->priority = priority;
    place->arrival = ++lines->arrivals;
    /* Mostly all have the same priority: from the end it is one look. */
    struct list *at = &line->places;
    while (at->prev != &line->places && place_of(at->prev)->priority > priority) {
        at = at->prev;
    }
    list_insert(at, &place->link);
}

struct line_place *line_leave(struct lines *lines, struct line_place *place)
{
    struct line *line = place->line;
    if (line == NULL) {
        return NULL;
    }
    bool was_first = line_is_first(place);
    list_remove(&place->link);
    place->line = NULL;
    if (list_is_empty(&line->places)) {
        map_remove(&lines->map, &line->node);
        mem_free(line);
        return NULL;
    }
    return was_first ? place_of(line->places.next) : NULL;
}

struct line_place *line_first(const struct lines *lines, struct str kind, struct str election)
{
    const struct line *line = find(lines, kind, election);
    return line != NULL ? place_of(line->places.next) : NULL;
}

struct line_place *line_next(const struct line_place *place)
{
    return place->link.next != &place->line->places ? place_of(place->link.next) : NULL;
}
