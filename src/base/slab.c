#include "base/slab.h"

#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/poison.h"

#define ALIGNMENT      16
#define PAGE_BYTES_MIN ((size_t)16 * 1024)
#define PER_PAGE_MIN   8

/* A freed object stores the free list's link in its first bytes. */
struct free_object {
    struct free_object *next;
};

/*
 * The header at the start of a page. New objects are taken from the page in address order, so its unused part
 * is never touched and needs no physical memory.
 */
struct slab_page {
    struct slab_page *prev;
    struct slab_page *next;
    struct slab *owner; /* detects an object that is freed to the wrong slab */
    struct free_object *free;
    size_t used;
    size_t n_initialized; /* objects that have been allocated at least once */
};

/*
 * The size of the header that malloc stores before each block. Each page is allocated with page_bytes -
 * MALLOC_HEADER_BYTES bytes. This leaves space for the next block's header before the next page boundary, so
 * malloc can place aligned pages back to back.
 */
#define MALLOC_HEADER_BYTES ((size_t)16)

#define HEAD_BYTES ((sizeof(struct slab_page) + ALIGNMENT - 1) & ~(size_t)(ALIGNMENT - 1))

void slab_init(struct slab *slab, size_t object_bytes, size_t keep)
{
    assert(object_bytes > 0 && object_bytes < SIZE_MAX / 64);
    size_t bytes = (object_bytes + ALIGNMENT - 1) & ~(size_t)(ALIGNMENT - 1);
    size_t page_bytes = PAGE_BYTES_MIN;
    while (page_bytes < HEAD_BYTES + PER_PAGE_MIN * bytes + MALLOC_HEADER_BYTES) {
        page_bytes *= 2;
    }
    *slab = (struct slab){
        .object_bytes = bytes,
        .page_bytes = page_bytes,
        .per_page = (page_bytes - HEAD_BYTES - MALLOC_HEADER_BYTES) / bytes,
        .keep = keep,
    };
}

static void list_add(struct slab_page **head, struct slab_page *page)
{
    page->prev = NULL;
    page->next = *head;
    if (*head != NULL) {
        (*head)->prev = page;
    }
    *head = page;
}

static void list_remove(struct slab_page **head, struct slab_page *page)
{
    if (page->prev != NULL) {
        page->prev->next = page->next;
    } else {
        *head = page->next;
    }
    if (page->next != NULL) {
        page->next->prev = page->prev;
    }
}

static void page_new(struct slab *slab)
{
    struct slab_page *page = mem_alloc_aligned(slab->page_bytes, slab->page_bytes - MALLOC_HEADER_BYTES);
    *page = (struct slab_page){.owner = slab};
    POISON((char *)page + HEAD_BYTES, slab->page_bytes - HEAD_BYTES - MALLOC_HEADER_BYTES);
    list_add(&slab->partial, page);
    slab->idle += slab->per_page;
}

static void page_free(struct slab *slab, struct slab_page *page)
{
    list_remove(&slab->partial, page);
    slab->idle -= slab->per_page;
    UNPOISON(page, slab->page_bytes - MALLOC_HEADER_BYTES);
    mem_free(page);
}

void slab_fini(struct slab *slab)
{
    assert(slab->used == 0);
    while (slab->partial != NULL) {
        page_free(slab, slab->partial);
    }
    assert(slab->full == NULL && slab->idle == 0);
}

void *slab_alloc(struct slab *slab)
{
    if (slab->partial == NULL) {
        page_new(slab);
    }
    struct slab_page *page = slab->partial;
    void *object = page->free;
    if (object != NULL) {
        UNPOISON(object, slab->object_bytes);
        page->free = page->free->next;
    } else {
        object = (char *)page + HEAD_BYTES + page->n_initialized * slab->object_bytes;
        page->n_initialized++;
        UNPOISON(object, slab->object_bytes);
    }
    page->used++;
    slab->used++;
    slab->idle--;
    if (page->used == slab->per_page) {
        list_remove(&slab->partial, page);
        list_add(&slab->full, page);
    }
    return object;
}

void slab_free(struct slab *slab, void *object)
{
    if (object == NULL) {
        return;
    }
    size_t in_page = (uintptr_t)object & (slab->page_bytes - 1);
    struct slab_page *page = (struct slab_page *)(void *)((char *)object - in_page);
    assert(page->owner == slab && page->used > 0);
    if (page->used == slab->per_page) {
        list_remove(&slab->full, page);
        list_add(&slab->partial, page);
    } else if (page != slab->partial) {
        /* Move the page to the front, so that this object is reused while it is still in the CPU cache. */
        list_remove(&slab->partial, page);
        list_add(&slab->partial, page);
    }
    struct free_object *freed = object;
    freed->next = page->free;
    page->free = freed;
    POISON(object, slab->object_bytes);
    page->used--;
    slab->used--;
    slab->idle++;
    if (page->used == 0 && slab->idle > slab->keep) {
        page_free(slab, page);
    }
}
