/*
 * An arena allocator: all allocations are freed together. Each API call has an arena, which is reset when the
 * response has been sent.
 *
 * The caller may supply the first block, so that a typical request does not touch the heap. Further blocks
 * come from the heap and are freed by arena_reset(). An arena is not thread-safe. Allocations are 16-byte
 * aligned and never return NULL (see mem.h).
 */
#pragma once

#include <stddef.h>

#include "base/poison.h"
#include "base/str.h"

struct arena_block;

struct arena {
    char *at;    /* next free byte */
    char *end;   /* end of the current block */
    char *first; /* the block that the caller supplied, or NULL */
    size_t first_bytes;
    struct arena_block *blocks; /* heap blocks, newest first */
    bool exact; /* true if heap blocks have exactly the requested size, without spare capacity */
};

/*
 * `block` must be 16-byte aligned and must outlive the arena. The caller still owns it. Pass NULL and 0 to
 * use only the heap.
 */
void arena_init(struct arena *arena, void *block, size_t bytes);

/*
 * Like arena_init(), but heap blocks have exactly the requested size. Use this for a few long-lived objects,
 * where spare capacity would be wasted.
 */
void arena_init_exact(struct arena *arena, void *block, size_t bytes);

/*
 * Frees all heap blocks. The arena can be used again, starting with the caller's block. AddressSanitizer
 * reports any access to that block until it is allocated again.
 */
void arena_reset(struct arena *arena);

/*
 * Like arena_reset(), but returns the block to the caller. Use this if the block is on the stack or in a
 * pool, where AddressSanitizer would otherwise report the next user of that memory.
 */
void arena_fini(struct arena *arena);

/* The slow path of arena_alloc(): allocates `n` bytes from a new heap block. */
void *arena_alloc_slow(struct arena *arena, size_t n) __attribute__((returns_nonnull));

static inline void *arena_alloc(struct arena *arena, size_t n)
{
    /*
     * It is safe to check `n` before rounding it up to a multiple of 16. The free space is also a multiple of
     * 16, so the rounded size cannot exceed the free space or overflow.
     */
    if (n > (size_t)(arena->end - arena->at)) {
        return arena_alloc_slow(arena, n);
    }
    void *p = arena->at;
    arena->at += (n + 15) & ~(size_t)15;
    UNPOISON(p, n);
    return p;
}

void *arena_zalloc(struct arena *arena, size_t n);

/* Returns a NUL-terminated copy of `s`. The terminator is not included in the length. */
struct str arena_str(struct arena *arena, struct str s);

/* Formats a string in the arena, like printf. The result is NUL-terminated. */
struct str arena_format(struct arena *arena, const char *format, ...) __attribute__((format(printf, 2, 3)));
