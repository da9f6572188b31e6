#include "net/read_fairness.h"

/* A turn in which one of the crowd is read should take so long at most: after a longer one the share is halved, else it grows. */
#define TURN_US     100
#define LEAST_BYTES ((size_t)512)
#define STEP_BYTES  ((size_t)128)

/* Somebody who was read so long ago is no reason for short turns: long ones cost less. */
#define ALONE_US 100000

void read_fairness_begin_turn(struct read_fairness *fairness, struct mono now)
{
    fairness->began = now;
    fairness->served = false;
    fairness->were = fairness->seen;
    fairness->seen = 0;
    fairness->next = fairness->next + 1 < fairness->were ? fairness->next + 1 : 0;
}

void read_fairness_end_turn(struct read_fairness *fairness, struct mono now)
{
    int64_t took_us = mono_sub(now, fairness->began);
    bool alone = mono_sub(now, fairness->other) > ALONE_US;

    if (alone) {
        fairness->share = READ_FAIRNESS_SHARE_BYTES;
    } else if (took_us > TURN_US) {
        fairness->share = fairness->share > 2 * LEAST_BYTES ? fairness->share / 2 : LEAST_BYTES;
    } else if (fairness->share + STEP_BYTES <= READ_FAIRNESS_SHARE_BYTES) {
        fairness->share += STEP_BYTES;
    }
}

bool read_fairness_may_read(struct read_fairness *fairness)
{
    bool now = fairness->seen++ == fairness->next;

    fairness->served = fairness->served || now;
    return now;
}
