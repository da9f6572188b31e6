/* The scheduler's invariants, for the unit tests and the session simulation. */
#pragma once

#include "base/mem.h"
#include "scheduler/queue.h"

static inline const char *scheduler_check_waiter(const struct waiter *waiter)
{
    const struct waiter_work *work = waiter->work;
    bool is_scheduled = wheel_started(&work->timer.entry) || !list_is_empty(&work->throttled);
    if (waiter_is(waiter, WAITER_IDLE) || waiter_is(waiter, WAITER_RETURNING) ||
        waiter_is(waiter, WAITER_LEADING) || waiter->is_leaving) {
        return "a waiter that no longer waits is in a queue";
    }
    if (!waiter_is(waiter, WAITER_QUEUED)) {
        return is_scheduled ? "a waiter is scheduled for a second concurrent store operation" : NULL;
    }
    bool must_act = wait_queue_is_first(&waiter->entry) || waiter->offered_token != 0;
    return must_act && !is_scheduled && list_is_empty(&waiter->wakeups) ? "nothing will wake the next leader"
                                                                        : NULL;
}

/* Describes the first violated invariant, or returns NULL. No worker may be running. */
static inline const char *scheduler_check(const struct scheduler *scheduler)
{
    const char *violation = NULL;
    for (unsigned i = 0; i < scheduler->options.n_workers; i++) {
        const struct scheduler_worker *worker = &scheduler->workers[i];
        if (!list_is_empty(&worker->wakeups) && !worker->posted) {
            return "a wake-up was not posted to its worker";
        }
        for (struct list *at = worker->waiters.next; at != &worker->waiters && violation == NULL;
             at = at->next) {
            violation = scheduler_check_waiter(CONTAINER_OF(at, struct waiter_work, worker_link)->waiter);
        }
    }
    return violation;
}
