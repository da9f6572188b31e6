/* Translates names of settings in messages from the agent's (redis.urls) to those of struct election_config (redis_urls). */
#pragma once

#include <stddef.h>

/* Writes `from` with every name of a setting replaced, cut to `bytes` with the terminator. */
void setting_names_translate(char *out, size_t bytes, const char *from);

/* A table of replacements ends with a NULL `from`. */
struct name_replacement {
    const char *from;
    const char *to;
};

/* The same with another table. */
void setting_names_replace(char *out, size_t bytes, const char *from, const struct name_replacement *pairs);
