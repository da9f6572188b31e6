/*
 * Chooses the version of a new checkpoint. It must exceed that of every earlier write of the lease, including a failed
 * one that no node of the last read has returned. The module does no I/O, and any thread may use it.
 */
#pragma once

#include "base/clock.h"
#include "store/redis/metadata/checkpoint_read.h"

struct checkpoint_write {
    uint64_t token;    /* of the writer's lease */
    uint64_t sequence; /* the client's, or 0 */
    struct str text;   /* empty for a deletion */
    struct wall now;
    uint64_t random;
};

/* Unless the write is new, the stored checkpoint is written back, as in a read. */
enum checkpoint_write_effect {
    CHECKPOINT_WRITE_IS_NEW,
    CHECKPOINT_WRITE_REPEATS,
    CHECKPOINT_WRITE_IS_OVERTAKEN
};

/* Replaces `stored`, the newest checkpoint on a majority, if the write is new. It then borrows the write's text. */
enum checkpoint_write_effect checkpoint_write_apply(const struct checkpoint_write *write,
                                                    struct stored_checkpoint *stored);
