/*
 * Rewrites the names of settings in messages. The stores use the agent's names (redis.urls), but users of
 * libelection know the fields of struct election_config (redis_urls). Stateless and thread-safe.
 */
#pragma once

#include <stddef.h>

/*
 * Copies the message `from` to `out`, replacing the agent's setting names with libelection's. Quoted text,
 * paths and addresses are copied unchanged. Truncates the result to `bytes`, including the terminator.
 */
void setting_names_translate(char *out, size_t bytes, const char *from);

/* A name to replace, and its replacement. A table of these ends with an entry whose `from` is NULL. */
struct name_replacement {
    const char *from;
    const char *to;
};

/* Like setting_names_translate(), with the caller's table of replacements. */
void setting_names_replace(char *out, size_t bytes, const char *from, const struct name_replacement *pairs);
