/*
 * The allocator for nghttp2 sessions. Each server owns one struct h2_mem and uses it only on its loop's
 * thread.
 *
 * A session allocates about a dozen small blocks per request. They come from slabs that all sessions share.
 * Larger blocks come from the heap.
 *
 * The sessions also share one 16 KiB frame buffer. This is safe because the buffer holds a frame only until
 * nghttp2_session_mem_send() returns it, and the caller copies the frame immediately.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <nghttp2/nghttp2.h>

#include "base/slab.h"

/* Small blocks have H2_MEM_STEPS size classes, in multiples of H2_MEM_STEP_BYTES. */
#define H2_MEM_STEP_BYTES ((size_t)32)
#define H2_MEM_STEPS      8

/* The memory shared by all sessions of a server. */
struct h2_mem {
    struct slab small[H2_MEM_STEPS];
    void *frame; /* The shared frame buffer, or NULL before the first session is created. */
    size_t frame_bytes;
};

/* The allocator state of one session. It must not move while the session exists. */
struct h2_session_mem {
    struct h2_mem *mem;
    bool building; /* The session is being created, which is when nghttp2 allocates its frame buffer. */
};

void h2_mem_init(struct h2_mem *mem);
/* All sessions must have been deleted. */
void h2_mem_fini(struct h2_mem *mem);

/*
 * Creates a server session that uses this allocator. Never returns NULL, because running out of memory is
 * fatal (base/mem.h).
 */
nghttp2_session *h2_mem_session(struct h2_session_mem *session_mem, struct h2_mem *mem,
                                const nghttp2_session_callbacks *callbacks, void *user,
                                const nghttp2_option *option);
