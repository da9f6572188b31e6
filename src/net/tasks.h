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
    struct task_list again[LOOP_STAGES]; /* queued by themselves while they ran: for the next turn */
    struct task_list leisure;
    const struct loop_task *running;
    uint64_t queued; /* ever */
    uint64_t ran;
};

void tasks_begin_turn(struct tasks *tasks, struct loop *loop);
void tasks_end_turn(struct tasks *tasks, struct loop *loop);

/* The loop must not sleep. */
bool tasks_wait(const struct tasks *tasks);
