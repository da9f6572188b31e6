/* Translates names of settings in messages from the agent's (redis.urls) to those of struct election_config (redis_urls). */
#pragma once

#include <stddef.h>

/* Writes `from` with every name of a setting replaced, cut to `bytes` with the terminator. */
void words_translate(char *out, size_t bytes, const char *from);

/* A table of replacements ends with a NULL `from`. */
struct words_pair {
    const char *from;
    const char *to;
};

/* The same with another table. */
void words_replace(char *out, size_t bytes, const char *from, const struct words_pair *pairs);
