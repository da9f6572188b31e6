/* What a loop does at the beginning and at the end of its turns: see loop_at_start(), loop_at_end(), loop_defer(). */
#pragma once

#include "net/loop.h"

struct task_list {
    struct loop_task *head;
    struct loop_task *tail;
};

struct tasks {
    struct task_list starts;
    struct task_list stages[LOOP_STAGES];
    struct task_list requeued[LOOP_STAGES]; /* queued by themselves while they ran: for the next turn */
    struct task_list deferred;
    const struct loop_task *current;
    uint64_t queued; /* ever */
    uint64_t ran;
};

void tasks_run_starts(struct tasks *tasks, struct loop *loop);
void tasks_run_stages(struct tasks *tasks, struct loop *loop);

/* The loop must not sleep. */
bool tasks_are_pending(const struct tasks *tasks);
