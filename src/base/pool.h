/*
 * A memory pool that is reserved in advance, for code that must keep working when the heap is exhausted.
 *
 * Blocks come in size classes, four per power of two. Freed blocks are reused within their class and never
 * merged, so a repeating workload stops growing after its first few cycles. Untouched pages use no physical
 * memory. The pool owns its blocks, and only one thread may use it at a time.
 *
 * AddressSanitizer reports any access to a freed block until that block is allocated again. It does not report
 * an overrun into a block that is in use.
 */
#pragma once

#include <stddef.h>

#define POOL_CLASSES 96

struct pool {
    char *first; /* start of the mapping */
    char *at;    /* start of the space that was never allocated */
    char *end;
    void *freed[POOL_CLASSES];
};

/* Reserves `bytes` of memory. Returns false if the kernel refuses. */
bool pool_init(struct pool *pool, size_t bytes);
void pool_fini(struct pool *pool); /* also releases all blocks that are still allocated */

/* Returns a 16-byte aligned block, or NULL if the pool is exhausted. */
void *pool_alloc(struct pool *pool, size_t n);
/* Like pool_alloc(), with a larger alignment, which must be a power of two. */
void *pool_alloc_aligned(struct pool *pool, size_t alignment, size_t n);
void pool_free(struct pool *pool, void *p);

/* Returns the usable size of a block, which is at least the requested size. */
size_t pool_size(const void *p);

static inline bool pool_owns(const struct pool *pool, const void *p)
{
    return (const char *)p >= pool->first && (const char *)p < pool->end;
}
