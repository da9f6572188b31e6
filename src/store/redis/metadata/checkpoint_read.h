/*
 * Merges the nodes' replies to the read of one checkpoint, and decides whether the result must be written back.
 * The caller owns the struct, which starts zeroed. The module does no I/O, and any one thread may use it.
 */
#pragma once

#include "base/arena.h"
#include "base/str.h"

/*
 * The stored text of a removed checkpoint. It is not UTF-8, so releases up to 1.1 ignore the value. They would
 * return an empty text, which the libraries reject.
 */
#define CHECKPOINT_REMOVED "\xfe"

/*
 * How long a read waits for the remaining nodes after a majority has replied. If that majority has recovered
 * without them, they can have a newer value.
 */
#define CHECKPOINT_READ_LINGER_MS 250

struct stored_checkpoint {
    /*
     * The fencing token of the leader that wrote the checkpoint, or 0 if there is no checkpoint. The value
     * never decreases: if the previous checkpoint had a higher token, a write keeps that token.
     */
    uint64_t token;
    uint64_t sequence;
    struct str text;
    /* `sequence` is a position (core/write_order.h). It is stored with a leading 0, which earlier releases ignore. */
    bool has_position;
};

struct checkpoint_read {
    struct stored_checkpoint newest;
    size_t n_copies; /* the number of nodes that returned exactly `newest` */
};

/* Adds one node's value, which is empty if the node has none. The newest text is copied to `arena`. */
void checkpoint_read_add(struct checkpoint_read *read, struct str value, struct arena *arena);

/*
 * Returns true if the checkpoint must be written to the nodes before it is returned. A listing skips the write
 * if all `n_nodes` nodes have returned the same value, because the write would change none of them. A majority
 * is not enough, because a node that has not replied may need the repair.
 */
bool checkpoint_read_needs_write_back(const struct checkpoint_read *read, size_t n_nodes,
                                      bool is_for_listing);
