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

struct leader_cache {
    struct map elections;
    uint64_t seed;            /* of hashes */
    unsigned reads_in_flight; /* reads under way: until they have ended, ended tenures are remembered */
    size_t n_leaders;
};

/* An election that somebody leads, or one whose last tenure has ended while a read was under way. */
struct leader_cache_entry {
    struct map_node node;
    struct str kind;
    struct str election;
    struct str leader; /* of the last tenure */
    struct str metadata;
    uint64_t token;
    struct wall since; /* when the tenure began, or was read */
    bool has_leader;
    char bytes[]; /* of the names */
};

void leader_cache_init(struct leader_cache *cache, uint64_t seed);
void leader_cache_fini(struct leader_cache *cache);

/* Between the two, rows may come that are older than changes told meanwhile. */
void leader_cache_begin_read(struct leader_cache *cache);
void leader_cache_end_read(struct leader_cache *cache);

/* A change was told. False: it is no news. */
bool leader_cache_apply_event(struct leader_cache *cache, const struct election_event *event);

/* Between read_begin and read_end: somebody leads. False: it is no news. */
bool leader_cache_apply_row(struct leader_cache *cache, struct str kind, const struct election_leader *row,
                            struct wall since);

bool leader_cache_has_leader(const struct leader_cache *cache, struct str kind, struct str election);

/*
 * Visits the elections that somebody leads, some at a call: cursor 0 starts, the returned one goes on, 0 ends. What is
 * led during the whole walk is visited at least once, whatever changes meanwhile.
 */
uint64_t leader_cache_scan(const struct leader_cache *cache, uint64_t cursor,
                           void (*visit)(void *arg, const struct leader_cache_entry *entry), void *arg);
