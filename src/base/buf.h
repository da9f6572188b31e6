/*
 * A growable byte buffer, used for commands, metrics pages and files. The caller owns the struct and releases
 * its memory with buf_fini(). A buffer is not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

struct buf {
    char *p;
    size_t n;
    size_t cap;
};

#define BUF_EMPTY ((struct buf){NULL, 0, 0})

/* buf_fini() frees the memory and leaves BUF_EMPTY. buf_clear() empties the buffer but keeps its memory. */
void buf_fini(struct buf *b);
void buf_clear(struct buf *b);

/* The slow path of buf_reserve(). */
char *buf_grow(struct buf *b, size_t n) __attribute__((returns_nonnull));

/* Returns space for `n` more bytes at the end. The caller fills it and then increases b->n. */
static inline char *buf_reserve(struct buf *b, size_t n)
{
    return b->p != NULL && n <= b->cap - b->n ? b->p + b->n : buf_grow(b, n);
}

void buf_add(struct buf *b, const void *p, size_t n);
void buf_add_str(struct buf *b, struct str s);
void buf_add_u64(struct buf *b, uint64_t v);
void buf_format(struct buf *b, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Appends `s` as a quoted JSON string. Invalid UTF-8 becomes U+FFFD, so the result is always valid JSON. */
void buf_add_json(struct buf *b, struct str s);

/*
 * Appends `s`, writing each byte for which `is_literal` returns false as %XX. str_percent_decode() reverses
 * this.
 */
void buf_add_percent(struct buf *b, struct str s, bool (*is_literal)(unsigned char byte));

/*
 * Appends `s` as a URL path segment or query value: all but the unreserved characters of RFC 3986 are
 * percent-encoded.
 */
void buf_add_url_component(struct buf *b, struct str s);

static inline struct str buf_str(const struct buf *b)
{
    return (struct str){b->p, b->n};
}
