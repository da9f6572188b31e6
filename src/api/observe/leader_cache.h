/*
 * Who leads, in a set of elections, as reads and changes tell: what observers are shown. Deciding code; one thread at a
 * time.
 *
 * A read and a change that cross each other on their way are put in order by their tokens: a tenure's beginning comes
 * before its end, and both before a tenure with a greater token. What is not later than what is known already is no
 * news.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/map.h"
#include "core/request.h"

struct standings {
    struct map elections;
    uint64_t seed;    /* of hashes */
    unsigned reading; /* reads under way: until they have ended, ended tenures are remembered */
    size_t led;
};

/* An election that somebody leads, or one whose last tenure has ended while a read was under way. */
struct standing {
    struct map_node node;
    struct str kind;
    struct str election;
    struct str leader; /* of the last tenure */
    struct str metadata;
    uint64_t token;
    struct wall since; /* when the tenure began, or was read */
    bool led;
    char bytes[]; /* of the names */
};

void standings_init(struct standings *standings, uint64_t seed);
void standings_fini(struct standings *standings);

/* Between the two, rows may come that are older than changes told meanwhile. */
void standings_read_begin(struct standings *standings);
void standings_read_end(struct standings *standings);

/* A change was told. False: it is no news. */
bool standings_change(struct standings *standings, const struct election_event *event);

/* Between read_begin and read_end: somebody leads. False: it is no news. */
bool standings_row(struct standings *standings, struct str kind, const struct election_leader *row,
                   struct wall since);

bool standings_is_led(const struct standings *standings, struct str kind, struct str election);

/*
 * Visits the elections that somebody leads, some at a call: cursor 0 starts, the returned one goes on, 0 ends. What is
 * led during the whole walk is visited at least once, whatever changes meanwhile.
 */
uint64_t standings_walk(const struct standings *standings, uint64_t cursor,
                        void (*visit)(void *arg, const struct standing *standing), void *arg);
