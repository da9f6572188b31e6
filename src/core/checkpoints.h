/*
 * An in-memory table of checkpoints, the short texts that leaders store for their successors. It is separate
 * from the table of elections, because a checkpoint must last long after its vacant election has been
 * evicted.
 *
 * The caller owns the struct, and the table owns copies of all strings. It is not thread-safe.
 */
#pragma once

#include "base/list.h"
#include "base/tree.h"
#include "core/election_map.h"
#include "core/request.h"

#define CHECKPOINTS_MAX 100000

struct checkpoints {
    struct election_map by_name;
    struct tree_node *ordered; /* by kind and election */
    struct list by_age[2];     /* ordinary checkpoints and job records, each oldest first */
};

/* Returns how long a store keeps this checkpoint after it was written. */
int64_t checkpoint_kept_ms(struct str text);

void checkpoints_init(struct checkpoints *table, uint64_t seed);
void checkpoints_fini(struct checkpoints *table);

/* Stores a copy of `text`, even if the table already has CHECKPOINTS_MAX entries. */
void checkpoints_put(struct checkpoints *table, struct str kind, struct str election, struct str text,
                     struct wall now);

/*
 * Deletes a few checkpoints that are older than checkpoint_kept_ms(). The optional callback `dropped` is called
 * for each.
 */
void checkpoints_expire(struct checkpoints *table, struct wall now,
                        void (*dropped)(void *arg, struct str kind, struct str election), void *arg);

/*
 * Executes OP_SET_CHECKPOINT and returns its result. The caller must have checked that the candidate leads.
 */
enum err checkpoints_set(struct checkpoints *table, struct election_request *request, struct wall now);
/*
 * Call this when an OP_SET_CHECKPOINT request completes. If it has failed after checkpoints_set(), its write is
 * undone, unless it has been read or replaced, or is a job record without a running attempt. The function then
 * returns true and the restored checkpoint. If there was none, `text` is empty and `written` is 0.
 */
bool checkpoints_settle(struct checkpoints *table, const struct election_request *request, struct str *text,
                        struct wall *written);
/* Executes OP_GET_CHECKPOINT and returns its result. */
enum err checkpoints_get(const struct checkpoints *table, struct election_request *request);

/* Executes OP_LIST_CHECKPOINTS, but leaves the `leader` of each row empty. */
void checkpoints_list(const struct checkpoints *table, struct election_request *request);
