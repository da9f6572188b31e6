/*
 * Sockets whose input may wait a moment, such as heartbeats, are read in batches while much of it comes: to wake the loop for
 * each message is dear, since the processor's caches are cold by then. They are in an epoll set of their
 * own, which wakes nobody and is looked at every GATHER_MS. To all above that is a network that much slower; other sockets are
 * read at once, and so are these while they are few. Internal to net/. Loop thread.
 */
#ifndef EA_NET_GATHER_H
#define EA_NET_GATHER_H

#include <stdbool.h>
#include <stddef.h>

#include "base/list.h"
#include "net/loop.h"

#define GATHER_MS 3

/* Batches begin with so many messages within a second, and end after a second with less than half of them. */
#define GATHER_RATE 800

/* A socket's; list_init() it. */
struct gather_member {
    struct list link;
};

struct gather_ops {
    /* Input, an end or an error waits. No member may be freed in it. */
    void (*ready)(struct gather_member *member, bool broken);
    /* Batches are over: it has to call gather_leave(). */
    void (*dismiss)(struct gather_member *member);
};

struct gather {
    struct loop *loop;
    const struct gather_ops *ops;
    struct loop_timer timer; /* runs while there are members */
    struct list members;
    size_t n_members;
    int epoll; /* open while there are members */
    bool pays;
    unsigned messages;
    struct mono since; /* they are counted */
};

/* It holds nothing once its last member has left. */
void gather_init(struct gather *gather, struct loop *loop);

/* Counts a message that could have waited. True: they come so often that its socket should join. */
bool gather_count(struct gather *gather);

/* False: the kernel has no room for it, and it has to be watched like any other. A member stays one. All have the same `ops`. */
bool gather_join(struct gather *gather, struct gather_member *member, int fd, const struct gather_ops *ops);

/* Before its socket is closed. Harmless if it is no member. */
void gather_leave(struct gather *gather, struct gather_member *member, int fd);

#endif
