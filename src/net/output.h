/*
 * A queue of bytes waiting to be written, and the pool of fixed-size chunks that holds them. The loop owns
 * the pool, and each stream owns its queues. Internal to net/; use only on the loop's thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "net/loop.h"

struct chunk {
    struct chunk *next;
    uint32_t begin; /* The queued data is bytes[begin..end). */
    uint32_t end;
    uint8_t bytes[LOOP_CHUNK_BYTES];
};

/*
 * A stack of idle chunks. The most recently returned chunk is reused first, because it is most likely still
 * in the CPU cache.
 */
struct chunk_pool {
    struct chunk *idle;
    size_t n;    /* The number of idle chunks. */
    size_t lent; /* The number of chunks in use. */
    /*
     * The number of chunks that have stayed idle since the last chunk_pool_trim(). This is the lowest value
     * of `n` in that time.
     */
    size_t unused;
};

/* chunk_pool_trim() does not shrink the pool below this many idle chunks. */
#define CHUNK_POOL_KEEP ((size_t)8)
/* The maximum number of idle chunks. */
#define CHUNK_POOL_MAX ((size_t)256)

struct chunk *chunk_pool_get(struct chunk_pool *pool) __attribute__((returns_nonnull));
void chunk_pool_put(struct chunk_pool *pool, struct chunk *chunk);

/* Frees the chunks that were not needed since the last trim. Returns true if a later trim may free more. */
bool chunk_pool_trim(struct chunk_pool *pool);
void chunk_pool_fini(struct chunk_pool *pool);

/* A queue of bytes, stored in a list of chunks. A zeroed struct is an empty queue. */
struct output {
    struct chunk *head;
    struct chunk *tail;
    size_t bytes;
};

/* Returns space at the end of the queue, like stream_reserve(). */
uint8_t *output_reserve(struct output *out, struct loop *loop, size_t min, size_t *capacity)
    __attribute__((returns_nonnull));
void output_commit(struct output *out, size_t n);
void output_write(struct output *out, struct loop *loop, const void *bytes, size_t n);

/*
 * Describes the front of the queue in at most `max` iovecs, without consuming it. Returns the number of
 * iovecs, and sets *n to their total size.
 */
unsigned output_peek(const struct output *out, struct iovec *pieces, unsigned max, size_t *n);

/* Removes n bytes from the front, and returns emptied chunks to the pool. */
void output_consume(struct output *out, struct loop *loop, size_t n);
void output_clear(struct output *out, struct loop *loop);
