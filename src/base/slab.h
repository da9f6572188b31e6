/*
 * A slab allocator for objects of one size that are allocated and freed often, such as connections, streams
 * and calls. The most recently freed object is reused first. An empty page is returned to the heap if more
 * than `keep` objects are idle.
 *
 * The slab owns its pages and is not thread-safe. Allocation never returns NULL (see mem.h). Under
 * AddressSanitizer, freed objects are poisoned.
 */
#pragma once

#include <stddef.h>

struct slab_page;

struct slab {
    size_t object_bytes; /* the size of each object, rounded up to a multiple of 16 */
    /*
     * The size of a page, a power of two. Pages are aligned to it, so masking an object's address gives its
     * page.
     */
    size_t page_bytes;
    size_t per_page;
    size_t keep;               /* empty pages are kept while at most this many objects are idle */
    size_t used;               /* allocated objects */
    size_t idle;               /* free objects in all pages */
    struct slab_page *partial; /* pages with at least one free object */
    struct slab_page *full;
};

/*
 * `object_bytes` must be positive. Up to `keep` idle objects are retained instead of being returned to the
 * heap.
 */
void slab_init(struct slab *slab, size_t object_bytes, size_t keep);

/* All objects must have been freed. */
void slab_fini(struct slab *slab);

/* Returns an uninitialized object. */
[[nodiscard]] void *slab_alloc(struct slab *slab) __attribute__((returns_nonnull));
void slab_free(struct slab *slab, void *object);
