/*
 * A fixed-size, expiring cache of election options (core/options.h). Nodes store them as "SINCE OPTIONS";
 * if nodes disagree, the earliest entry applies. Pure logic, single-threaded.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "core/options.h"

#define OPTIONS_CACHE_ENTRIES    2048  /* elections; a power of two */
#define OPTIONS_CACHE_TTL_MS     60000 /* without a word of it */
#define OPTIONS_CACHE_RESEND_MS  60000 /* nodes are told again: one of them may have lost its memory */
#define OPTIONS_CACHE_TEXT_BYTES (21 + ELECTION_OPTIONS_TEXT_BYTES)

/* What a node keeps. */
struct stored_options {
    uint64_t since; /* when they were named, in microseconds since 1970; 0: none are known */
    struct election_options options;
};

/* Zeroed is none. Takes what is earlier. */
void stored_options_merge(struct stored_options *stored, const struct stored_options *other);

/* Writes the text, and returns its length. */
size_t stored_options_write(const struct stored_options *stored, char out[OPTIONS_CACHE_TEXT_BYTES]);
bool stored_options_read(struct str text, struct stored_options *out) __attribute__((warn_unused_result));

struct options_cache {
    struct options_cache_entry {
        uint64_t hash; /* of the election; 0: nothing */
        struct mono updated_at;
        struct mono sent_at; /* when nodes were told last; 0: never */
        struct stored_options stored;
    } entries[OPTIONS_CACHE_ENTRIES];
};

/* All zero is a new one. */
void options_cache_put(struct options_cache *cache, uint64_t hash, const struct stored_options *stored,
                       struct mono now);

/* since 0: nothing is known. */
struct stored_options options_cache_find(const struct options_cache *cache, uint64_t hash, struct mono now);

/* Whether the nodes are to be told now, and that is remembered. */
bool options_cache_should_send(struct options_cache *cache, uint64_t hash, struct mono now);
