/*
 * An in-memory table of checkpoints, the short texts that leaders store for their successors. It is separate
 * from the table of elections, because a checkpoint must last long after its vacant election has been
 * evicted.
 *
 * The caller owns the struct, which must not move, and the table owns copies of all strings. It is not thread-safe.
 */
#pragma once

#include <stdatomic.h>

#include "base/list.h"
#include "base/tree.h"
#include "core/election_map.h"
#include "core/request.h"

/* What a checkpoint costs besides its name and text, including its share of a compaction of the journal. */
#define CHECKPOINT_OVERHEAD_BYTES 200

/* The memory limit that the tables of several threads share. */
struct checkpoint_budget {
    atomic_size_t used_bytes;    /* without the records of retired jobs */
    atomic_size_t retired_bytes; /* which can have what the others leave */
    size_t limit_bytes;
};

struct checkpoints {
    struct election_map by_name;
    struct tree_node *ordered;        /* by kind and election */
    struct list retired;              /* the records of retired jobs, oldest first */
    struct checkpoint_budget *budget; /* Optional. Set it before the first entry is added. */
};

void checkpoints_init(struct checkpoints *table, uint64_t seed);
void checkpoints_fini(struct checkpoints *table);

/* Stores a copy of `text`, even beyond the budget. An empty text deletes the checkpoint. */
void checkpoints_put(struct checkpoints *table, struct str kind, struct str election, struct str text);

/*
 * Executes OP_SET_CHECKPOINT and returns its result. The caller must have checked that the candidate leads.
 * The budget rejects only a new checkpoint.
 */
enum err checkpoints_set(struct checkpoints *table, struct election_request *request);
/* Returns the election of the oldest retired record if the budget is exceeded, and otherwise NULL. */
const struct election_key *checkpoints_surplus(const struct checkpoints *table);
/*
 * Call this when an OP_SET_CHECKPOINT request completes. If it has failed after checkpoints_set(), its write is
 * undone, unless it has been read or replaced, or is a job record without a running attempt. The function then
 * returns true and the restored checkpoint. If there was none, `text` is empty.
 */
bool checkpoints_settle(struct checkpoints *table, const struct election_request *request, struct str *text);
/* Executes OP_GET_CHECKPOINT and returns its result. */
enum err checkpoints_get(const struct checkpoints *table, struct election_request *request);

/* Stores options instead of a text, in a table that holds only options. All 0 deletes the entry. */
void checkpoints_put_options(struct checkpoints *table, struct str kind, struct str election,
                             const struct election_options *options);

/*
 * Executes OP_LIST_CHECKPOINTS, but leaves the `leader` of each row empty. Only a complete list reads
 * `options_table`.
 */
void checkpoints_list(const struct checkpoints *table, const struct checkpoints *options_table,
                      struct election_request *request);
