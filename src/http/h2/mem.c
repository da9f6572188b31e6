#include "http/h2/mem.h"

#include <assert.h>
#include <stdckdint.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/*
 * All sessions share one buffer for outgoing frames. h2_realloc() recognizes nghttp2's allocation of that
 * buffer by its size, which lies in this range. The minimum is a frame header plus the default maximum
 * payload.
 */
#define FRAME_BYTES_MIN ((size_t)9 + 16384)
#define FRAME_BYTES_MAX ((size_t)32 * 1024)
/* The number of free blocks to keep in each size class, enough for about a hundred concurrent requests. */
#define SMALL_KEEP 256

/*
 * The header that precedes each allocation. It stores the size, because nghttp2 does not pass the size when
 * it frees memory. The shared frame buffer has no header.
 */
struct block {
    /* The usable size. Blocks up to SMALL_BYTES_MAX come from a slab. */
    alignas(max_align_t) size_t capacity;
};

#define SMALL_BYTES_MAX (H2_MEM_STEPS * H2_MEM_STEP_BYTES)

void h2_mem_init(struct h2_mem *mem)
{
    *mem = (struct h2_mem){.frame = NULL};
    for (size_t i = 0; i < H2_MEM_STEPS; i++) {
        slab_init(&mem->small[i], sizeof(struct block) + (i + 1) * H2_MEM_STEP_BYTES, SMALL_KEEP);
    }
}

void h2_mem_fini(struct h2_mem *mem)
{
    mem_free(mem->frame);
    for (size_t i = 0; i < H2_MEM_STEPS; i++) {
        slab_fini(&mem->small[i]);
    }
    h2_mem_init(mem);
}

/* --- blocks --- */

static void *small_alloc(struct h2_mem *mem, size_t n)
{
    size_t step = n > 0 ? (n - 1) / H2_MEM_STEP_BYTES : 0;
    struct block *block = slab_alloc(&mem->small[step]);
    block->capacity = (step + 1) * H2_MEM_STEP_BYTES;
    return block + 1;
}

static void *block_alloc(struct h2_mem *mem, size_t n, bool zeros)
{
    if (n <= SMALL_BYTES_MAX) {
        void *p = small_alloc(mem, n);
        return zeros ? memset(p, 0, n) : p;
    }
    assert(n < SIZE_MAX / 2);
    struct block *block = zeros ? mem_zalloc(sizeof *block + n) : mem_alloc(sizeof *block + n);
    block->capacity = n;
    return block + 1;
}

static void block_free(struct h2_mem *mem, void *p)
{
    struct block *block = (struct block *)p - 1;
    if (block->capacity <= SMALL_BYTES_MAX) {
        slab_free(&mem->small[block->capacity / H2_MEM_STEP_BYTES - 1], block);
    } else {
        mem_free(block);
    }
}

/* --- the callbacks of nghttp2_mem --- */

static void *h2_malloc(size_t n, void *user)
{
    struct h2_session_mem *session_mem = user;
    return block_alloc(session_mem->mem, n, false);
}

static void *h2_calloc(size_t count, size_t n, void *user)
{
    struct h2_session_mem *session_mem = user;
    size_t total = 0;
    if (ckd_mul(&total, count, n)) {
        return NULL;
    }
    return block_alloc(session_mem->mem, total, true);
}

static void h2_free(void *p, void *user)
{
    struct h2_session_mem *session_mem = user;
    if (p == NULL || p == session_mem->mem->frame) {
        return;
    }
    block_free(session_mem->mem, p);
}

/*
 * Returns the usable size of an allocation. The size of the shared frame buffer is stored separately, because
 * that buffer has no header. Current nghttp2 versions never reallocate that buffer.
 */
static size_t capacity_of(const struct h2_session_mem *session_mem, const void *p)
{
    if (p == session_mem->mem->frame) {
        return session_mem->mem->frame_bytes;
    }
    return ((const struct block *)p - 1)->capacity;
}

static void *h2_realloc(void *p, size_t n, void *user)
{
    struct h2_session_mem *session_mem = user;
    struct h2_mem *mem = session_mem->mem;
    if (p == NULL && session_mem->building && n >= FRAME_BYTES_MIN && n <= FRAME_BYTES_MAX) {
        if (mem->frame == NULL) {
            mem->frame = mem_alloc(n);
            mem->frame_bytes = n;
        }
        if (n <= mem->frame_bytes) {
            return mem->frame;
        }
    }
    if (p == NULL) {
        return block_alloc(mem, n, false);
    }
    size_t capacity = capacity_of(session_mem, p);
    if (n <= capacity) {
        return p;
    }
    void *moved = block_alloc(mem, n, false);
    memcpy(moved, p, capacity);
    h2_free(p, user);
    return moved;
}

nghttp2_session *h2_mem_session(struct h2_session_mem *session_mem, struct h2_mem *mem,
                                const nghttp2_session_callbacks *callbacks, void *user,
                                const nghttp2_option *option)
{
    *session_mem = (struct h2_session_mem){.mem = mem, .building = true};
    nghttp2_mem table = {
        .mem_user_data = session_mem,
        .malloc = h2_malloc,
        .free = h2_free,
        .calloc = h2_calloc,
        .realloc = h2_realloc,
    };
    nghttp2_session *session = NULL;
    int rv = nghttp2_session_server_new3(&session, callbacks, user, option, &table);
    assert(rv == 0);
    session_mem->building = false;
    return session;
}
