/*
 * A fixed-size, expiring cache of election options (core/options.h). Redis nodes store the options as "SINCE
 * OPTIONS", where SINCE is the time at which they were first set. If nodes disagree, the options with the
 * lowest SINCE apply.
 *
 * The module does no I/O. The caller owns the cache, zeroes it before use, and uses it on one thread.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "core/options.h"

#define OPTIONS_CACHE_ENTRIES 2048  /* must be a power of two */
#define OPTIONS_CACHE_TTL_MS  60000 /* an entry expires if it is not updated for this long */
/* how often options are sent again, in case a node has lost its data */
#define OPTIONS_CACHE_RESEND_MS  60000
#define OPTIONS_CACHE_TEXT_BYTES (21 + ELECTION_OPTIONS_TEXT_BYTES)

/* An election's options, as a node stores them. */
struct stored_options {
    uint64_t since; /* when they were set, in microseconds since 1970, or 0 if none are known */
    struct election_options options;
};

/* Replaces *stored with *other if *other was set earlier, or if *stored is empty (zeroed). */
void stored_options_merge(struct stored_options *stored, const struct stored_options *other);

/* Formats the options as a node stores them, and returns the length. */
size_t stored_options_write(const struct stored_options *stored, char out[OPTIONS_CACHE_TEXT_BYTES]);
[[nodiscard]] bool stored_options_read(struct str text, struct stored_options *out);

struct options_cache {
    struct options_cache_entry {
        uint64_t hash; /* the hash of the election, or 0 for an unused entry */
        struct mono updated_at;
        struct mono sent_at; /* when the options were last sent to the nodes, or 0 if never */
        struct stored_options stored;
    } entries[OPTIONS_CACHE_ENTRIES];
};

/* Merges options that a node returned into the cache. */
void options_cache_put(struct options_cache *cache, uint64_t hash, const struct stored_options *stored,
                       struct mono now);

/* Returns the cached options. Their `since` is 0 if there are none. */
struct stored_options options_cache_find(const struct options_cache *cache, uint64_t hash, struct mono now);

/*
 * Returns true if the options are due to be sent to the nodes. In that case it also records `now` as the time
 * they were sent.
 */
bool options_cache_should_send(struct options_cache *cache, uint64_t hash, struct mono now);
