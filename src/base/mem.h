/*
 * Memory allocation, for any thread. Only the mem_try_* functions can return NULL. If memory runs out, the
 * others abort the process, which is safe because its leases then expire.
 *
 * libelection must not abort its host process, so it installs a `struct mem_source` on its thread with
 * mem_use(). Allocations then come from the source's pool first, and from the heap second. If both are
 * exhausted, the source's callback leaves the failing call with longjmp(). The interrupted work cannot be
 * resumed, and the only cleanup is to discard the pool. Memory from a pool must be freed on a thread that has
 * the same source installed.
 */
#pragma once

#include <stddef.h>

#include "base/str.h"

struct pool;

struct mem_source {
    struct pool *pool;
    void (*exhausted)(struct mem_source *source); /* called when memory runs out; must not return */
};

/*
 * Sets the calling thread's memory source, and returns the previous source. Pass NULL to use only the heap.
 */
struct mem_source *mem_use(struct mem_source *new_source);

/* Like malloc(), calloc() and realloc(). mem_dup() returns a copy of `n` bytes. `n` may be 0. */
[[nodiscard]] void *mem_alloc(size_t n) __attribute__((malloc, returns_nonnull, alloc_size(1)));
[[nodiscard]] void *mem_zalloc(size_t n) __attribute__((malloc, returns_nonnull, alloc_size(1)));
[[nodiscard]] void *mem_realloc(void *p, size_t n) __attribute__((returns_nonnull, alloc_size(2)));
[[nodiscard]] void *mem_dup(const void *p, size_t n) __attribute__((malloc, returns_nonnull));
/* Returns a NUL-terminated copy of `s`. An empty slice becomes "". */
[[nodiscard]] char *mem_text(struct str s) __attribute__((malloc, returns_nonnull));
/* `alignment` must be a power of two and a multiple of the size of a pointer. */
[[nodiscard]] void *mem_alloc_aligned(size_t alignment, size_t n)
    __attribute__((malloc, returns_nonnull, alloc_align(1), alloc_size(2)));
void mem_free(void *p);

/*
 * Allocator hooks for third-party libraries. They try the thread's pool and then the heap, and return NULL if
 * both are exhausted.
 */
void *mem_try_alloc(size_t n);
void *mem_try_zalloc(size_t count, size_t n);
void *mem_try_realloc(void *p, size_t n);

/* Given a pointer to `member`, returns a pointer to the struct that contains it. */
#define CONTAINER_OF(pointer, type, member) ((type *)(void *)((char *)(pointer) - offsetof(type, member)))
#define ARRAY_LENGTH(a)                     (sizeof(a) / sizeof((a)[0]))
