/*
 * Keeps busy connections from delaying the other connections. A connection is busy if its client sends faster
 * than the agent reads.
 *
 * Each loop iteration reads from only one busy connection, chosen round-robin. The other connections
 * therefore wait for at most one large read. While the other connections have traffic, the read size for busy
 * connections is adjusted to keep iterations short.
 *
 * Each loop embeds one struct read_fairness, used only on its thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

/*
 * The number of bytes to read from a client connection at once, enough for a few dozen requests. The read
 * size for busy connections starts at this value and never exceeds it.
 */
#define READ_FAIRNESS_MAX_BYTES ((size_t)4 * 1024)

struct read_fairness {
    unsigned n_busy;        /* The number of readable busy connections so far in this iteration. */
    unsigned n_busy_before; /* The number of readable busy connections in the previous iteration. */
    /*
     * The index of the busy connection to read in this iteration. Busy connections are numbered from 0 in the
     * order in which libuv reports them as readable.
     */
    unsigned next;
    bool has_read_busy;     /* A busy connection was read in this iteration. */
    size_t busy_read_bytes; /* The current size limit for one read from a busy connection. */
    struct mono iteration_start;
    struct mono last_normal_read; /* When a connection that is not busy was last read. */
};

void read_fairness_begin_iteration(struct read_fairness *fairness, struct mono now);

/*
 * Adjusts the read size for busy connections, based on how long the iteration took. Call it at the end of an
 * iteration that read a busy connection.
 */
void read_fairness_end_iteration(struct read_fairness *fairness, struct mono now);

/*
 * Call this once for each busy connection that is readable. Returns true if the caller should read that
 * connection now. At most one call per iteration returns true.
 */
bool read_fairness_may_read(struct read_fairness *fairness);
