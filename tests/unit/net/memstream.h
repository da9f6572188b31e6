/* A pair of connected streams in memory: what is written to one arrives at the other in the next
 * turn of the loop. */
#ifndef EA_TESTS_NET_MEMSTREAM_H
#define EA_TESTS_NET_MEMSTREAM_H

#include "net/stream.h"

struct memstream_options {
    size_t capacity; /* bytes one direction takes before the backlog grows; 0: no limit */
    size_t fragment; /* bytes are delivered at most so many at a time; 0: as written */
};

/* options may be NULL: no limits. Both streams must be closed or aborted, also those never started. */
void memstream_pair(struct loop *loop, const struct memstream_options *options, struct stream **a,
                    struct stream **b);

/* Sets what stream_input_is_queued() returns at the other end. */
void memstream_set_queued(struct stream *sender, bool is_queued);

#endif
