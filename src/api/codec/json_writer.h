/* A streaming JSON writer that inserts commas and escapes values. Keys must need no escaping. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/str.h"

struct json_writer {
    char *p;
    size_t n;
    size_t cap;
    struct arena *arena;
    uint64_t arrays;  /* a bit per open level, the innermost lowest: whether it is an array */
    bool needs_comma; /* the next element needs one before it */
};

/* Writes into `buffer`, the caller's; when that is full, into the arena, which then has what was written too. */
void json_writer_init(struct json_writer *json, struct arena *arena, char *buffer, size_t buffer_bytes);

/* `key` is NULL inside an array and at the top. At most 64 levels. */
void json_writer_object(struct json_writer *json, const char *key);
void json_writer_array(struct json_writer *json, const char *key);
void json_writer_end(struct json_writer *json);

/* Bytes that are not UTF-8 become U+FFFD, so that the result is always JSON. */
void json_writer_text(struct json_writer *json, const char *key, struct str value);
void json_writer_int(struct json_writer *json, const char *key, int64_t value);
void json_writer_bool(struct json_writer *json, const char *key, bool value);
/* As a string: a number of 64 bits does not survive JavaScript. */
void json_writer_token(struct json_writer *json, const char *key, uint64_t value);

/* Ends the whole with a line feed, for people at a terminal. */
void json_writer_end_line(struct json_writer *json);

static inline struct str json_writer_str(const struct json_writer *json)
{
    return str_from(json->p, json->n);
}
