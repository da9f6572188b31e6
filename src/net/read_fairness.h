/*
 * Clients that send faster than they are read take turns: one of them is read in each turn of the loop, so that everybody else
 * waits for one at most, however many there are. While there is somebody else, what is read of it at a time is as much as
 * keeps turns short.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

/* What is read at a time of a client among many: some dozens of requests. `share` begins with it. */
#define READ_FAIRNESS_SHARE_BYTES ((size_t)4 * 1024)

struct read_fairness {
    unsigned seen;                /* of them, in this turn */
    unsigned seen_before;         /* in the one before */
    unsigned next;                /* whose turn it is: so many come before it */
    bool served;                  /* one was read in this turn */
    size_t share;                 /* what the next one is read */
    struct mono began;            /* this turn */
    struct mono last_normal_read; /* when somebody else was read last */
};

void read_fairness_begin_iteration(struct read_fairness *fairness, struct mono now);

/* One of them was served, and all is done. */
void read_fairness_end_iteration(struct read_fairness *fairness, struct mono now);

/* One of the crowd has something to read: true if it is its turn. If not, it is asked about again in the next. */
bool read_fairness_may_read(struct read_fairness *fairness);
