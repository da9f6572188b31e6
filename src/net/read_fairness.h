/*
 * Keeps busy connections from delaying all others. A connection is busy if its client sends faster than the
 * agent reads.
 *
 * Each loop iteration reads only one busy connection, in round-robin order, so ordinary clients wait for at
 * most one of them. While ordinary clients are active, the size of that read adapts to keep iterations short.
 *
 * Each loop embeds one struct read_fairness, used only on its thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

/*
 * The read size for client connections, enough for a few dozen requests. Also the initial and maximum
 * `share`.
 */
#define READ_FAIRNESS_SHARE_BYTES ((size_t)4 * 1024)

struct read_fairness {
    unsigned seen;        /* The number of readable busy connections so far in this iteration. */
    unsigned seen_before; /* The same count for the previous iteration. */
    unsigned next;     /* The position, in polling order, of the busy connection to read in this iteration. */
    bool served;       /* A busy connection was read in this iteration. */
    size_t share;      /* The number of bytes to read from a busy connection. */
    struct mono began; /* When this iteration started. */
    struct mono last_normal_read; /* When a connection that is not busy was last read. */
};

void read_fairness_begin_iteration(struct read_fairness *fairness, struct mono now);

/*
 * Adjusts `share` to the duration of the iteration. Call it at the end of an iteration that read a busy
 * connection.
 */
void read_fairness_end_iteration(struct read_fairness *fairness, struct mono now);

/*
 * Call this for each busy connection that is readable. Returns true for the one that may be read in this
 * iteration.
 */
bool read_fairness_may_read(struct read_fairness *fairness);
