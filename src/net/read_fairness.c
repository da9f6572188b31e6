#include "net/read_fairness.h"

/*
 * How long a loop iteration should take when it reads a busy connection (one whose client sends faster than
 * we read). A longer iteration halves the read size for such connections, and a shorter one increases it by
 * STEP_BYTES.
 */
#define ITERATION_TARGET_US 100
#define SHARE_MIN_BYTES     ((size_t)512)
#define STEP_BYTES          ((size_t)128)

/*
 * How long only busy connections must have been read before they get the full read size again. Small reads
 * are less efficient, and help only when other connections are waiting.
 */
#define ALONE_US 100000

void read_fairness_begin_iteration(struct read_fairness *fairness, struct mono now)
{
    fairness->began = now;
    fairness->served = false;
    fairness->seen_before = fairness->seen;
    fairness->seen = 0;
    fairness->next = fairness->next + 1 < fairness->seen_before ? fairness->next + 1 : 0;
}

void read_fairness_end_iteration(struct read_fairness *fairness, struct mono now)
{
    int64_t took_us = mono_sub(now, fairness->began);
    bool alone = mono_sub(now, fairness->last_normal_read) > ALONE_US;

    if (alone) {
        fairness->share = READ_FAIRNESS_SHARE_BYTES;
    } else if (took_us > ITERATION_TARGET_US) {
        fairness->share = fairness->share > 2 * SHARE_MIN_BYTES ? fairness->share / 2 : SHARE_MIN_BYTES;
    } else if (fairness->share + STEP_BYTES <= READ_FAIRNESS_SHARE_BYTES) {
        fairness->share += STEP_BYTES;
    }
}

bool read_fairness_may_read(struct read_fairness *fairness)
{
    bool selected = fairness->seen++ == fairness->next;

    fairness->served = fairness->served || selected;
    return selected;
}
