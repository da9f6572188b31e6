#include "net/tasks.h"

#include "net/loop_private.h"

static void push(struct tasks *tasks, struct task_list *list, struct loop_task *task)
{
    tasks->queued++;
    task->queued = true;
    task->next = NULL;
    if (list->tail != NULL) {
        list->tail->next = task;
    } else {
        list->head = task;
    }
    list->tail = task;
}

static struct task_list take(struct task_list *list)
{
    struct task_list taken = *list;

    *list = (struct task_list){NULL, NULL};
    return taken;
}

static void run_next(struct tasks *tasks, struct loop *loop, struct task_list *list)
{
    struct loop_task *task = list->head;

    list->head = task->next;
    if (list->head == NULL) {
        list->tail = NULL;
    }
    task->queued = false;
    tasks->running = task;
    tasks->ran++;
    task->run(loop, task); /* may free the task */
    tasks->running = NULL;
}

static void run_all(struct tasks *tasks, struct loop *loop, struct task_list *list)
{
    while (list->head != NULL) {
        run_next(tasks, loop, list);
    }
}

void tasks_begin_turn(struct tasks *tasks, struct loop *loop)
{
    struct task_list starts = take(&tasks->starts);

    run_all(tasks, loop, &starts);
}

void tasks_end_turn(struct tasks *tasks, struct loop *loop)
{
    for (unsigned stage = 0; stage < LOOP_STAGES; stage++) {
        run_all(tasks, loop, &tasks->stages[stage]);
        tasks->stages[stage] = take(&tasks->again[stage]);
    }
    if (tasks->leisure.head != NULL) {
        struct mono end = loop_time_budget(loop);

        do {
            run_next(tasks, loop, &tasks->leisure);
        } while (tasks->leisure.head != NULL && !loop_time_budget_is_spent(loop, end));
    }
}

bool tasks_wait(const struct tasks *tasks)
{
    bool wait = tasks->starts.head != NULL || tasks->leisure.head != NULL;

    for (unsigned stage = 0; stage < LOOP_STAGES; stage++) {
        wait = wait || tasks->stages[stage].head != NULL;
    }
    return wait;
}

void loop_at_start(struct loop *loop, struct loop_task *task)
{
    struct tasks *tasks = loop_tasks(loop);

    if (!task->queued) {
        push(tasks, &tasks->starts, task);
    }
}

void loop_at_end(struct loop *loop, enum loop_stage stage, struct loop_task *task)
{
    struct tasks *tasks = loop_tasks(loop);

    if (!task->queued) {
        push(tasks, task == tasks->running ? &tasks->again[stage] : &tasks->stages[stage], task);
    }
}

void loop_defer(struct loop *loop, struct loop_task *task)
{
    struct tasks *tasks = loop_tasks(loop);

    if (!task->queued) {
        push(tasks, &tasks->leisure, task);
    }
}

bool loop_is_behind(struct loop *loop)
{
    return loop_tasks(loop)->leisure.head != NULL;
}
