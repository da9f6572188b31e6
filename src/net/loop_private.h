/*
 * Parts of the loop that only the files in net/ use. The loop owns all returned memory. Call these functions
 * on the loop's thread.
 */
#pragma once

#include "base/slab.h"
#include "net/loop.h"

struct chunk_pool;
struct read_fairness;
struct tasks;

struct chunk_pool *loop_chunks(struct loop *loop);

/* Returns a buffer of LOOP_CHUNK_BYTES for output that will be discarded. */
uint8_t *loop_scratch(struct loop *loop);

/* Returns the slab from which socket streams are allocated. The first call sets its object size. */
struct slab *loop_stream_slab(struct loop *loop, size_t object_bytes);

struct read_fairness *loop_read_fairness(struct loop *loop);

/*
 * Returns the deadline for one batch of background work, such as accepting or closing connections: 50 µs from
 * now, or a quarter of the iteration so far if that is longer. Work that does not fit waits for the next
 * iteration, so that a burst does not delay requests. Callers always process at least one item.
 */
struct mono loop_time_budget(const struct loop *loop);
bool loop_time_budget_is_spent(const struct loop *loop, struct mono end);

/*
 * Limits the CPU time that TLS handshakes take in one iteration. `steps` counts the handshake steps of the
 * current iteration.
 */
struct loop_handshake_budget {
    unsigned steps;
    struct mono end;  /* The end of the time budget. Set by the first step. */
    unsigned waiting; /* The number of connections whose step is postponed to a later iteration. */
};
struct loop_handshake_budget *loop_handshake_budget(struct loop *loop);

/*
 * Queues a low-priority task. Such tasks run after the stages and share one time budget per iteration. Those
 * that do not fit wait for a later iteration.
 */
void loop_defer(struct loop *loop, struct loop_task *task);

/* Returns true if tasks queued by loop_defer() are waiting. */
bool loop_has_deferred_tasks(struct loop *loop);

struct tasks *loop_tasks(struct loop *loop);
