/*
 * An intrusive, singly linked FIFO queue. Each element has a pointer to the next element, and the
 * macros take the name of that member as `link`. The queue never allocates, the caller owns the
 * elements, and a zeroed queue is empty. It is not thread-safe. Use base/list.h if elements must be
 * removed from the middle.
 *
 *     QUEUE(struct job) jobs = {0};
 *     QUEUE_PUSH(&jobs, job, next);
 *     while (jobs.head != NULL) {
 *         struct job *first = jobs.head;
 *         QUEUE_REMOVE_HEAD(&jobs, next);
 *     }
 *
 * `tail` is meaningful only while `head` is not NULL. To take all elements at once, save `head` and
 * set it to NULL. The macros evaluate their arguments more than once.
 */
#pragma once

#include <stddef.h>

#define QUEUE(type) \
    struct {        \
        type *head; \
        type *tail; \
    }

/* Appends `element`, which must not be in a queue that uses the same link. */
#define QUEUE_PUSH(queue, element, link)                                                  \
    ((void)((element)->link = NULL,                                                       \
            *((queue)->head != NULL ? &(queue)->tail->link : &(queue)->head) = (element), \
            (queue)->tail = (element)))

/* Unlinks the first element. The queue must not be empty. */
#define QUEUE_REMOVE_HEAD(queue, link) ((void)((queue)->head = (queue)->head->link))
