/*
 * The names of the elections that servers hold, in order: of each kind in byte order. It is filled by what servers were found to
 * hold and by what they publish (catalog.c), and may have names that nobody leads any more; who leads is not its affair.
 * Any thread: each call takes its lock.
 */
#ifndef EA_STORE_REDIS_ROSTER_H
#define EA_STORE_REDIS_ROSTER_H

#include <stdbool.h>
#include <stddef.h>

#include <uv.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"
#include "core/names.h"

struct roster {
    uv_mutex_t lock;
    void *tree; /* of <search.h> */
    size_t n;
    size_t bytes;
};

/* False: there is no lock to be had. */
bool roster_init(struct roster *roster);
void roster_fini(struct roster *roster);
void roster_clear(struct roster *roster);

/* It was seen, or heard of, just now. False: there are too many of them. */
bool roster_add(struct roster *roster, struct str kind, struct str election, struct mono now);

/* Nobody led it when that was asked at `asked`: it goes, unless it was heard of since. */
void roster_drop(struct roster *roster, struct str kind, struct str election, struct mono asked);

/* Drops what was not heard of since then, `most` names a call, and goes on where the last one ended: `place` begins as zeros.
 * True when all were looked at. */
struct roster_place {
    char kind[KIND_BYTES_MAX];
    char election[NAME_BYTES_MAX];
    size_t kind_n;
    size_t election_n;
};
bool roster_sweep(struct roster *roster, struct mono since, struct roster_place *place, size_t most);

/* At most n names of the kind, greater than `after`; or kinds. They are copied to the arena. */
size_t roster_names(struct roster *roster, struct str kind, struct str after, struct str *out, size_t n,
                    struct arena *arena);
size_t roster_kinds(struct roster *roster, struct str after, struct str *out, size_t n, struct arena *arena);

#endif
