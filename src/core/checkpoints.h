/*
 * An in-memory table of checkpoints (request.h). It is separate from the elections, because those are forgotten soon after they
 * become vacant. Pure logic, single-threaded.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/request.h"

#define CHECKPOINTS_MAX 100000

struct checkpoints {
    struct map by_name;
    struct list by_age; /* oldest first */
    size_t n;
    uint64_t seed;
};

void checkpoints_init(struct checkpoints *table, uint64_t seed);
void checkpoints_fini(struct checkpoints *table);

/* Stores a copy, regardless of CHECKPOINTS_MAX. */
void checkpoints_put(struct checkpoints *table, struct str kind, struct str election, struct str text,
                     struct wall now);

/* Drops a few checkpoints older than CHECKPOINT_KEPT_MS, and reports each to `dropped`, which may be NULL. */
void checkpoints_expire(struct checkpoints *table, struct wall now,
                        void (*dropped)(void *arg, struct str kind, struct str election), void *arg);

/* OP_SET_CHECKPOINT, after the caller has checked the leader, and OP_GET_CHECKPOINT. Both return the request's `err`. */
enum err checkpoints_set(struct checkpoints *table, struct election_request *request, struct wall now);
enum err checkpoints_get(const struct checkpoints *table, struct election_request *request);

/* OP_LIST_CHECKPOINTS, without the leaders. */
void checkpoints_list(const struct checkpoints *table, struct election_request *request);
