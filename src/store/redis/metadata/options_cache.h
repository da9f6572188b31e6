/*
 * A fixed-size, expiring cache of election options (core/options.h). Nodes store them as "SINCE OPTIONS";
 * if nodes disagree, the earliest entry applies. Pure logic, single-threaded.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "core/options.h"

#define OPTIONS_CACHE_MARKS      2048  /* elections; a power of two */
#define OPTIONS_CACHE_KNOWN_MS   60000 /* without a word of it */
#define OPTIONS_CACHE_AGAIN_MS   60000 /* nodes are told again: one of them may have lost its memory */
#define OPTIONS_CACHE_TEXT_BYTES (21 + ELECTION_OPTIONS_TEXT_BYTES)

/* What a node keeps. */
struct kept_strategy {
    uint64_t since; /* when they were named, in microseconds since 1970; 0: none are known */
    struct election_options options;
};

/* Zeroed is none. Takes what is earlier. */
void kept_strategy_merge(struct kept_strategy *kept, const struct kept_strategy *other);

/* Writes the text, and returns its length. */
size_t kept_strategy_write(const struct kept_strategy *kept, char out[OPTIONS_CACHE_TEXT_BYTES]);
bool kept_strategy_read(struct str text, struct kept_strategy *out) __attribute__((warn_unused_result));

struct options_cache {
    struct options_cache_mark {
        uint64_t hash; /* of the election; 0: nothing */
        struct mono heard;
        struct mono told; /* when nodes were told last; 0: never */
        struct kept_strategy kept;
    } marks[OPTIONS_CACHE_MARKS];
};

/* All zero is a new one. */
void options_cache_hear(struct options_cache *known, uint64_t hash, const struct kept_strategy *kept,
                        struct mono now);

/* since 0: nothing is known. */
struct kept_strategy options_cache_find(const struct options_cache *known, uint64_t hash, struct mono now);

/* Whether the nodes are to be told now, and that is remembered. */
bool options_cache_tell(struct options_cache *known, uint64_t hash, struct mono now);
