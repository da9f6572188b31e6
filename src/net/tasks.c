/* The loop's task queues: loop_at_start(), loop_at_end() and loop_defer(). */
#include "base/queue.h"
#include "net/loop_private.h"

static void push(struct tasks *tasks, struct task_list *list, struct loop_task *task)
{
    tasks->queued++;
    task->queued = true;
    QUEUE_PUSH(list, task, next);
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

    QUEUE_REMOVE_HEAD(list, next);
    task->queued = false;
    tasks->current = task;
    tasks->ran++;
    task->run(loop, task); /* The callback may free the task. */
    tasks->current = NULL;
}

static void run_all(struct tasks *tasks, struct loop *loop, struct task_list *list)
{
    while (list->head != NULL) {
        run_next(tasks, loop, list);
    }
}

void tasks_run_starts(struct tasks *tasks, struct loop *loop)
{
    struct task_list starts = take(&tasks->starts);

    run_all(tasks, loop, &starts);
}

void tasks_run_stages(struct tasks *tasks, struct loop *loop)
{
    for (unsigned stage = 0; stage < LOOP_STAGES; stage++) {
        run_all(tasks, loop, &tasks->stages[stage]);
        tasks->stages[stage] = take(&tasks->requeued[stage]);
    }
    if (tasks->deferred.head != NULL) {
        struct mono end = loop_time_budget(loop);

        do {
            run_next(tasks, loop, &tasks->deferred);
        } while (tasks->deferred.head != NULL && !loop_time_budget_is_spent(loop, end));
    }
}

bool tasks_are_pending(const struct tasks *tasks)
{
    bool pending = tasks->starts.head != NULL || tasks->deferred.head != NULL;

    for (unsigned stage = 0; stage < LOOP_STAGES; stage++) {
        pending = pending || tasks->stages[stage].head != NULL;
    }
    return pending;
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
        push(tasks, task == tasks->current ? &tasks->requeued[stage] : &tasks->stages[stage], task);
    }
}

void loop_defer(struct loop *loop, struct loop_task *task)
{
    struct tasks *tasks = loop_tasks(loop);

    if (!task->queued) {
        push(tasks, &tasks->deferred, task);
    }
}

bool loop_has_deferred_tasks(struct loop *loop)
{
    return loop_tasks(loop)->deferred.head != NULL;
}
