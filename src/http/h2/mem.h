/*
 * Memory of nghttp2's sessions. Loop thread.
 *
 * A session allocates a dozen small blocks per request. They come from slabs that all sessions of a loop share.
 *
 * The sessions also share one frame buffer (16 KiB). It holds a frame from when nghttp2 packs it until
 * nghttp2_session_mem_send() returns it, and the caller copies the bytes immediately. All other memory comes from the heap.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <nghttp2/nghttp2.h>

#include "base/slab.h"

/* Of small blocks: sizes in steps of so many bytes. */
#define H2_MEM_STEP_BYTES ((size_t)32)
#define H2_MEM_STEPS      8

/* A loop's. */
struct h2_mem {
    struct slab small[H2_MEM_STEPS];
    void *frame; /* the shared frame buffer; NULL until the first session wants it */
    size_t frame_bytes;
};

/* A session's; must stay where it is as long as the session. */
struct h2_session_mem {
    struct h2_mem *mem;
    bool building; /* the session is being made */
};

void h2_mem_init(struct h2_mem *mem);
/* All sessions must be gone. */
void h2_mem_fini(struct h2_mem *mem);

/* nghttp2_session_server_new3() with our memory. Never fails for want of memory (see base/mem.h). */
nghttp2_session *h2_mem_session(struct h2_session_mem *session_mem, struct h2_mem *mem,
                                const nghttp2_session_callbacks *callbacks, void *user,
                                const nghttp2_option *option);
