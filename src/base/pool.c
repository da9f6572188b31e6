#include "base/pool.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

#include "base/poison.h"

#define UNIT_BYTES   ((size_t)16)
#define STEPS        4  /* the number of size classes per power of two */
#define LARGEST_BITS 26 /* the largest block is 64 MiB */

/* The header that precedes each block. Its size is 16 bytes, which keeps the block aligned. */
struct pool_header {
    size_t bytes;
    size_t class;
};

static_assert(sizeof(struct pool_header) == UNIT_BYTES, "blocks stay aligned");

static unsigned bits(size_t n)
{
    return (unsigned)(sizeof n * 8) - (unsigned)__builtin_clzl(n);
}

/*
 * Returns the size class for `n` bytes, and sets *bytes to its block size: 16, 32, 48, 64, 80, 96, 112, 128,
 * 160, 192 and so on.
 */
static size_t class_of(size_t n, size_t *bytes)
{
    if (n <= UNIT_BYTES * STEPS) {
        size_t units = n > 0 ? (n + UNIT_BYTES - 1) / UNIT_BYTES : 1;
        *bytes = units * UNIT_BYTES;
        return units - 1;
    }
    unsigned power = bits(n - 1); /* 2^(power-1) < n <= 2^power */
    size_t step = ((size_t)1 << (power - 1)) / STEPS;
    size_t steps = (n - ((size_t)1 << (power - 1)) + step - 1) / step;
    *bytes = ((size_t)1 << (power - 1)) + steps * step;
    return STEPS - 1 + (size_t)(power - bits(UNIT_BYTES * STEPS)) * STEPS + steps;
}

bool pool_init(struct pool *pool, size_t bytes)
{
    memset(pool, 0, sizeof *pool);
    void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (p == MAP_FAILED) {
        return false;
    }
    pool->first = p;
    pool->at = p;
    pool->end = pool->first + bytes;
    return true;
}

void pool_fini(struct pool *pool)
{
    if (pool->first != NULL) {
        /* The next mapping may get the addresses of poisoned blocks. */
        UNPOISON(pool->first, (size_t)(pool->at - pool->first));
        (void)munmap(pool->first, (size_t)(pool->end - pool->first));
    }
    memset(pool, 0, sizeof *pool);
}

static bool is_aligned(const void *p, size_t alignment)
{
    return ((uintptr_t)p & (alignment - 1)) == 0;
}

/*
 * Removes and returns a suitably aligned block from the class's free list, or returns NULL. With the default
 * alignment, the first block always fits. The list's links are in the freed blocks, which are poisoned.
 */
__attribute__((no_sanitize_address)) static void *take_freed(struct pool *pool, size_t class,
                                                             size_t alignment)
{
    void **at = &pool->freed[class];
    while (*at != NULL && !is_aligned(*at, alignment)) {
        at = *at;
    }
    void *p = *at;
    if (p != NULL) {
        *at = *(void **)p;
    }
    return p;
}

void *pool_alloc_aligned(struct pool *pool, size_t alignment, size_t n)
{
    size_t bytes;
    if (n > (size_t)1 << LARGEST_BITS) {
        return NULL;
    }
    size_t class = class_of(n, &bytes);
    assert(class < POOL_CLASSES && bytes >= n);
    void *p = take_freed(pool, class, alignment);
    if (p != NULL) {
        UNPOISON(p, bytes);
        return p;
    }
    size_t block = (uintptr_t)pool->at + sizeof(struct pool_header);
    size_t skip = (alignment - block) & (alignment - 1);
    size_t left = (size_t)(pool->end - pool->at);
    if (left < skip || left - skip < sizeof(struct pool_header) + bytes) {
        return NULL;
    }
    struct pool_header *header = (struct pool_header *)(void *)(pool->at + skip);
    *header = (struct pool_header){bytes, class};
    pool->at += skip + sizeof *header + bytes;
    return header + 1;
}

void *pool_alloc(struct pool *pool, size_t n)
{
    return pool_alloc_aligned(pool, UNIT_BYTES, n);
}

static const struct pool_header *header_of(const void *p)
{
    return (const struct pool_header *)p - 1;
}

void pool_free(struct pool *pool, void *p)
{
    const struct pool_header *header = header_of(p);
    assert(pool_owns(pool, p) && header->class < POOL_CLASSES);
    memcpy(p, &pool->freed[header->class], sizeof(void *));
    pool->freed[header->class] = p;
    POISON(p, header->bytes);
}

size_t pool_size(const void *p)
{
    return header_of(p)->bytes;
}
