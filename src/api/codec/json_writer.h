/*
 * A streaming JSON writer that inserts commas and escapes values. Keys must need no escaping. The output is
 * in the caller's buffer or arena, and a writer is used by one thread.
 */
#pragma once

#include <stdint.h>

#include "base/arena.h"
#include "base/str.h"

struct json_writer {
    char *p;
    size_t n;
    size_t cap;
    struct arena *arena;
    uint64_t arrays; /* one bit per open level, set for an array; the lowest bit is the innermost level */
    bool needs_comma;
};

/*
 * The writer starts in the caller's `buffer`. If the output outgrows it, the whole output moves to the arena.
 */
void json_writer_init(struct json_writer *json, struct arena *arena, char *buffer, size_t buffer_bytes);

/* `key` is NULL for an array element and for the top-level value. Nesting is limited to 64 levels. */
void json_writer_object(struct json_writer *json, const char *key);
void json_writer_array(struct json_writer *json, const char *key);
void json_writer_end(struct json_writer *json);

/* Bytes that are not UTF-8 become U+FFFD, so that the result is always JSON. */
void json_writer_text(struct json_writer *json, const char *key, struct str value);
void json_writer_int(struct json_writer *json, const char *key, int64_t value);
void json_writer_bool(struct json_writer *json, const char *key, bool value);
/* Writes a fencing token as a string, because JavaScript numbers cannot hold 64 bits. */
void json_writer_token(struct json_writer *json, const char *key, uint64_t value);

/* Appends a newline, so that the output displays well in a terminal. */
void json_writer_end_line(struct json_writer *json);

static inline struct str json_writer_str(const struct json_writer *json)
{
    return str_from(json->p, json->n);
}
