/*
 * The line before an election: who waits for it inside one agent, in the order of their turns. A lower priority number
 * goes first; of equal ones, who came first. Only the first of a line campaigns, so that nobody passes those before
 * him. Deciding code; one thread at a time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

struct lines {
    struct map map; /* struct line */
    uint64_t seed;
    uint64_t arrivals;
};

struct line {
    struct map_node node;
    struct list places;
    uint16_t kind_bytes;
    uint16_t election_bytes;
    char names[]; /* kind, then election */
};

/* The caller's memory, while it is in a line. */
struct line_place {
    struct list link;
    struct line *line; /* NULL: in none */
    int32_t priority;
    uint64_t arrival;
};

/* Free: nobody may be in a line. */
void lines_init(struct lines *lines, uint64_t seed);
void lines_fini(struct lines *lines);

/* At the place that its priority gives it. */
void line_join(struct lines *lines, struct line_place *place, struct str kind, struct str election,
               int32_t priority);

/* Returns who has become the first by that; NULL: nobody. */
struct line_place *line_leave(struct lines *lines, struct line_place *place);

/* NULL: nobody waits for this election. */
struct line_place *line_first(const struct lines *lines, struct str kind, struct str election);

/* NULL: it is the last. */
struct line_place *line_next(const struct line_place *place);

static inline bool line_is_first(const struct line_place *place)
{
    return place->line != NULL && place->line->places.next == &place->link;
}
