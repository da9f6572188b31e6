#include "base/arena.h"

#include <assert.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include "base/mem.h"

#define ALIGNMENT       16
#define BLOCK_BYTES     ((size_t)4 * 1024)
#define BLOCK_BYTES_MAX ((size_t)64 * 1024)

/* The header of a heap block. The block's data follows it. */
struct arena_block {
    struct arena_block *next;
    size_t bytes;
};

static_assert(sizeof(struct arena_block) % ALIGNMENT == 0, "what follows the head of a block is aligned");

static void rewind_to_first_block(struct arena *arena)
{
    /*
     * Stands in for the first block if the caller supplied none. Without it, a zero-byte allocation would
     * return NULL.
     */
    static alignas(ALIGNMENT) char empty_block[ALIGNMENT];
    arena->at = arena->first != NULL ? arena->first : empty_block;
    arena->end = arena->at + arena->first_bytes;
}

void arena_init(struct arena *arena, void *block, size_t bytes)
{
    assert((uintptr_t)block % ALIGNMENT == 0);
    arena->first = block;
    arena->first_bytes = block != NULL ? bytes & ~(size_t)(ALIGNMENT - 1) : 0;
    arena->blocks = NULL;
    arena->exact = false;
    rewind_to_first_block(arena);
}

void arena_init_exact(struct arena *arena, void *block, size_t bytes)
{
    arena_init(arena, block, bytes);
    arena->exact = true;
}

void arena_reset(struct arena *arena)
{
    while (arena->blocks != NULL) {
        struct arena_block *block = arena->blocks;
        arena->blocks = block->next;
        mem_free(block);
    }
    rewind_to_first_block(arena);
    POISON(arena->first, arena->first_bytes);
}

void arena_fini(struct arena *arena)
{
    arena_reset(arena);
    UNPOISON(arena->first, arena->first_bytes);
}

/*
 * Heap blocks double in size up to BLOCK_BYTES_MAX, so a large arena needs few blocks. Normally the new block
 * becomes the current block, and any free space in the previous block is wasted. A large allocation gets a
 * block of its own, and the current block stays in use.
 */
void *arena_alloc_slow(struct arena *arena, size_t n)
{
    size_t previous_bytes = arena->blocks != NULL ? arena->blocks->bytes : 0;
    size_t bytes = previous_bytes == 0 ? BLOCK_BYTES : 2 * previous_bytes;
    if (bytes > BLOCK_BYTES_MAX) {
        bytes = BLOCK_BYTES_MAX;
    }
    assert(n < SIZE_MAX / 2);
    n = (n + ALIGNMENT - 1) & ~(size_t)(ALIGNMENT - 1);
    bool is_dedicated = arena->exact || n > bytes / 2;
    struct arena_block *block = mem_alloc(sizeof *block + (is_dedicated ? n : bytes));
    char *memory = (char *)(block + 1);
    if (is_dedicated && arena->blocks != NULL) {
        block->next = arena->blocks->next;
        arena->blocks->next = block;
    } else {
        block->next = arena->blocks;
        arena->blocks = block;
    }
    block->bytes = is_dedicated ? 0 : bytes;
    if (!is_dedicated) {
        arena->at = memory + n;
        arena->end = memory + bytes;
    }
    return memory;
}

void *arena_zalloc(struct arena *arena, size_t n)
{
    return memset(arena_alloc(arena, n), 0, n);
}

struct str arena_str(struct arena *arena, struct str s)
{
    char *copy = arena_alloc(arena, s.n + 1);
    if (s.n > 0) {
        memcpy(copy, s.p, s.n);
    }
    copy[s.n] = '\0';
    return (struct str){copy, s.n};
}

struct str arena_format(struct arena *arena, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    /* Free space may be poisoned, and then cannot be written before it is allocated. */
    size_t available = POISON_ENABLED ? 0 : (size_t)(arena->end - arena->at);
    va_list args_copy;
    va_copy(args_copy, args);
    int length = vsnprintf(arena->at, available, format, args);
    va_end(args);
    assert(length >= 0); /* vsnprintf fails only on an invalid format or %ls argument */
    size_t n = (size_t)length;
    /*
     * If the text fit, vsnprintf() has already written it to arena->at, and arena_alloc() returns that same
     * address. Otherwise the text is formatted again below.
     */
    char *text = arena_alloc(arena, n + 1);
    if (n + 1 > available) {
        vsnprintf(text, n + 1, format, args_copy);
    }
    va_end(args_copy);
    return (struct str){text, n};
}
