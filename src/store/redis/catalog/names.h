/*
 * A sorted set of election names per kind, filled by catalog.c. It may contain elections that no longer have
 * a leader. The caller owns the struct, and the set copies the names. It is thread-safe.
 */
#pragma once

#include <stddef.h>

#include <uv.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"
#include "core/names.h"

struct redis_names {
    uv_mutex_t lock;
    void *tree; /* the root of a tsearch() tree */
    size_t n;
    size_t bytes;
};

/* Returns false if the mutex cannot be created. */
bool redis_names_init(struct redis_names *names);
void redis_names_fini(struct redis_names *names);
void redis_names_clear(struct redis_names *names);

/* Adds an election, or updates the time at which it was last seen. Returns false if the set is full. */
bool redis_names_add(struct redis_names *names, struct str kind, struct str election, struct mono now);

/*
 * Removes an election that a read found vacant. The election is kept if redis_names_add() has been called for
 * it since `requested_at`, the time of that read.
 */
void redis_names_drop(struct redis_names *names, struct str kind, struct str election,
                      struct mono requested_at);

/* The position at which redis_names_sweep() continues. Zero it before the first call. */
struct redis_names_cursor {
    char kind[KIND_BYTES_MAX];
    char election[NAME_BYTES_MAX];
    size_t kind_n;
    size_t election_n;
};
/*
 * Examines up to `max_names` names after the cursor, and removes those not seen since `since`. Returns true
 * when it reaches the end.
 */
bool redis_names_sweep(struct redis_names *names, struct mono since, struct redis_names_cursor *cursor,
                       size_t max_names);

/*
 * These functions return one page of names that sort after `after`: the elections of one kind, or the kinds.
 * They copy up to n names to the arena, store them in `out`, and return the count.
 */
size_t redis_names_page(struct redis_names *names, struct str kind, struct str after, struct str *out,
                        size_t n, struct arena *arena);
size_t redis_names_kinds(struct redis_names *names, struct str after, struct str *out, size_t n,
                         struct arena *arena);
