#include "net/gather.h"

#include <sys/epoll.h>
#include <unistd.h>

#include "base/mem.h"

#define SECOND_US  INT64_C(1000000)
#define EVENTS_MAX 256

/* At each look: to be watched by the loop again takes system calls. */
#define DISMISSED_MAX 16

static void judge(struct gather *gather)
{
    struct mono now = loop_now(gather->loop);
    int64_t took_us = mono_sub(now, gather->since);

    if (took_us >= SECOND_US) {
        gather->pays = gather->pays && gather->messages * SECOND_US / took_us >= GATHER_RATE / 2;
        gather->messages = 0;
        gather->since = now;
    }
}

bool gather_count(struct gather *gather)
{
    judge(gather);
    gather->pays = ++gather->messages >= GATHER_RATE || gather->pays;
    return gather->pays;
}

/* All that waits, however much: after a pause of the loop the next timers would take who was not read for silent. The kernel
 * names those first that it has not named for longest. */
static void read_all(struct gather *gather)
{
    struct epoll_event events[EVENTS_MAX];
    int n = EVENTS_MAX;

    for (size_t left = gather->n_members / EVENTS_MAX + 1; left > 0 && n == EVENTS_MAX; left--) {
        n = gather->n_members > 0 ? epoll_wait(gather->epoll, events, EVENTS_MAX, 0) : 0;
        for (int i = 0; i < n; i++) {
            struct gather_member *member = events[i].data.ptr;

            if (!list_is_empty(&member->link)) { /* what another said may have ended it */
                gather->ops->ready(member, (events[i].events & EPOLLERR) != 0);
            }
        }
    }
}

/* Timers fire in whole milliseconds: from within one, the look would come a millisecond later. */
static void look_later(struct gather *gather)
{
    struct mono now = loop_now(gather->loop);

    loop_timer_start(gather->loop, &gather->timer,
                     mono_add_us(now, GATHER_MS * INT64_C(1000) - now.us % 1000));
}

static void look(struct loop *loop, struct loop_timer *timer)
{
    struct gather *gather = CONTAINER_OF(timer, struct gather, timer);

    look_later(gather);
    read_all(gather);
    judge(gather);
    for (unsigned i = 0; i < DISMISSED_MAX && !gather->pays && gather->n_members > 0; i++) {
        gather->ops->dismiss(CONTAINER_OF(gather->members.next, struct gather_member, link));
    }
}

static void close_if_empty(struct gather *gather)
{
    if (gather->n_members == 0) {
        loop_timer_stop(gather->loop, &gather->timer);
        (void)close(gather->epoll);
        gather->epoll = -1;
    }
}

bool gather_join(struct gather *gather, struct gather_member *member, int fd, const struct gather_ops *ops)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = member};

    if (!list_is_empty(&member->link)) {
        return true;
    }
    if (gather->n_members == 0) {
        gather->epoll = epoll_create1(EPOLL_CLOEXEC);
        if (gather->epoll < 0) {
            return false;
        }
        gather->ops = ops;
        look_later(gather);
    }
    if (epoll_ctl(gather->epoll, EPOLL_CTL_ADD, fd, &event) != 0) {
        close_if_empty(gather);
        return false;
    }
    list_insert(&gather->members, &member->link);
    gather->n_members++;
    return true;
}

void gather_leave(struct gather *gather, struct gather_member *member, int fd)
{
    if (!list_is_empty(&member->link)) {
        (void)epoll_ctl(gather->epoll, EPOLL_CTL_DEL, fd, NULL);
        list_remove(&member->link);
        gather->n_members--;
        close_if_empty(gather);
    }
}

void gather_init(struct gather *gather, struct loop *loop)
{
    *gather = (struct gather){.loop = loop, .timer.fire = look, .epoll = -1};
    list_init(&gather->members);
}
