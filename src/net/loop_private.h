/*
 * Parts of the loop that only the files in net/ use. The loop owns all returned memory. Call these functions
 * on the loop's thread.
 */
#pragma once

#include "base/slab.h"
#include "net/loop.h"

struct chunk_pool;
struct read_fairness;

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

/* --- the queues behind loop_at_start(), loop_at_end() and loop_defer(), in tasks.c --- */

struct task_list {
    struct loop_task *head;
    struct loop_task *tail;
};

struct tasks {
    struct task_list starts;
    struct task_list stages[LOOP_STAGES];
    /* Tasks that queued themselves while running. They run in the next iteration. */
    struct task_list requeued[LOOP_STAGES];
    struct task_list deferred;
    const struct loop_task *current;
    uint64_t queued; /* The total number of tasks ever queued. */
    uint64_t ran;
};

void tasks_run_starts(struct tasks *tasks, struct loop *loop);
void tasks_run_stages(struct tasks *tasks, struct loop *loop);

/* Returns true if any task is queued, in which case the loop must not sleep. */
bool tasks_are_pending(const struct tasks *tasks);

struct tasks *loop_tasks(struct loop *loop);
