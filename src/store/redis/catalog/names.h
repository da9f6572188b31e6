/*
 * A sorted set of election names per kind, filled by catalog.c. It may contain elections that no longer have
 * a leader. Thread-safe.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <uv.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"
#include "core/names.h"

struct redis_names {
    uv_mutex_t lock;
    void *tree; /* of <search.h> */
    size_t n;
    size_t bytes;
};

/* False: there is no lock to be had. */
bool redis_names_init(struct redis_names *names);
void redis_names_fini(struct redis_names *names);
void redis_names_clear(struct redis_names *names);

/* It was seen, or heard of, just now. False: there are too many of them. */
bool redis_names_add(struct redis_names *names, struct str kind, struct str election, struct mono now);

/* Nobody led it when that was asked at `requested_at`: it goes, unless it was heard of since. */
void redis_names_drop(struct redis_names *names, struct str kind, struct str election,
                      struct mono requested_at);

/* Drops what was not heard of since then, `max_names` names a call, and goes on where the last one ended: `cursor` begins as zeros.
 * True when all were looked at. */
struct redis_names_cursor {
    char kind[KIND_BYTES_MAX];
    char election[NAME_BYTES_MAX];
    size_t kind_n;
    size_t election_n;
};
bool redis_names_sweep(struct redis_names *names, struct mono since, struct redis_names_cursor *cursor,
                       size_t max_names);

/* At most n names of the kind, greater than `after`; or kinds. They are copied to the arena. */
size_t redis_names_page(struct redis_names *names, struct str kind, struct str after, struct str *out,
                        size_t n, struct arena *arena);
size_t redis_names_kinds(struct redis_names *names, struct str after, struct str *out, size_t n,
                         struct arena *arena);
