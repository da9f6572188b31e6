/*
 * The queues behind loop_at_start(), loop_at_end() and loop_defer(). Each loop embeds one struct tasks, used
 * only on its thread. The queued tasks belong to their callers.
 */
#pragma once

#include "net/loop.h"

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
