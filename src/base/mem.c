#include "base/mem.h"

#include <stdckdint.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/fatal.h"
#include "base/pool.h"

/*
 * The calling thread's memory source, or NULL. The initial-exec model avoids dynamic thread-local storage,
 * which is allocated on first use and aborts the process if that fails.
 */
static thread_local struct mem_source *source __attribute__((tls_model("initial-exec")));

struct mem_source *mem_use(struct mem_source *new_source)
{
    struct mem_source *previous = source;
    source = new_source;
    return previous;
}

/* Calls the memory source's callback, if any, or aborts. */
[[noreturn]] static void out_of_memory(void)
{
    if (source != NULL && source->exhausted != NULL) {
        source->exhausted(source);
    }
    fatal_error("out of memory");
}

/* malloc(0) may return NULL, which would look like failure. */
static size_t at_least_one(size_t n)
{
    return n > 0 ? n : 1;
}

static void *from_pool(size_t n)
{
    return source != NULL ? pool_alloc(source->pool, n) : NULL;
}

void *mem_try_alloc(size_t n)
{
    void *p = from_pool(n);
    return p != NULL ? p : malloc(at_least_one(n));
}

void *mem_try_zalloc(size_t count, size_t n)
{
    size_t bytes;
    if (ckd_mul(&bytes, count, n)) {
        return NULL;
    }
    void *p = from_pool(bytes);
    if (p != NULL) {
        memset(p, 0, bytes);
        return p;
    }
    return calloc(1, at_least_one(bytes));
}

void *mem_try_realloc(void *p, size_t n)
{
    if (p == NULL) {
        return mem_try_alloc(n);
    }
    if (source == NULL || !pool_owns(source->pool, p)) {
        return realloc(p, at_least_one(n));
    }
    size_t capacity = pool_size(p);
    if (n <= capacity) {
        return p;
    }
    void *q = mem_try_alloc(n);
    if (q != NULL) {
        memcpy(q, p, capacity);
        pool_free(source->pool, p);
    }
    return q;
}

void *mem_alloc(size_t n)
{
    void *p = mem_try_alloc(n);
    if (p == NULL) {
        out_of_memory();
    }
    return p;
}

void *mem_zalloc(size_t n)
{
    void *p = mem_try_zalloc(1, n);
    if (p == NULL) {
        out_of_memory();
    }
    return p;
}

void *mem_realloc(void *p, size_t n)
{
    void *q = mem_try_realloc(p, n);
    if (q == NULL) {
        out_of_memory();
    }
    return q;
}

void *mem_dup(const void *p, size_t n)
{
    void *q = mem_alloc(n);
    if (n > 0) {
        memcpy(q, p, n);
    }
    return q;
}

char *mem_text(struct str s)
{
    char *copy = mem_alloc(s.n + 1);
    if (s.n > 0) {
        memcpy(copy, s.p, s.n);
    }
    copy[s.n] = '\0';
    return copy;
}

void *mem_alloc_aligned(size_t alignment, size_t n)
{
    void *p = source != NULL ? pool_alloc_aligned(source->pool, alignment, n) : NULL;
    if (p == NULL && posix_memalign(&p, alignment, at_least_one(n)) != 0) {
        out_of_memory();
    }
    return p;
}

void mem_free(void *p)
{
    if (source != NULL && pool_owns(source->pool, p)) {
        pool_free(source->pool, p);
    } else {
        free(p);
    }
}
