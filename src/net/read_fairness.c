#include "net/read_fairness.h"

/*
 * The target duration of a loop iteration that reads a busy connection (see read_fairness.h). If the
 * iteration exceeds the target, busy_read_bytes is halved. Otherwise busy_read_bytes grows by STEP_BYTES.
 */
#define ITERATION_TARGET_US 100
#define BUSY_READ_MIN_BYTES ((size_t)512)
#define STEP_BYTES          ((size_t)128)

/*
 * If only busy connections have been read for this long, they get the full read size again. Small reads are
 * less efficient, and help only when other connections are waiting.
 */
#define UNCONTENDED_AFTER_US 100000

void read_fairness_begin_iteration(struct read_fairness *fairness, struct mono now)
{
    fairness->iteration_start = now;
    fairness->has_read_busy = false;
    fairness->n_busy_before = fairness->n_busy;
    fairness->n_busy = 0;
    fairness->next = fairness->next + 1 < fairness->n_busy_before ? fairness->next + 1 : 0;
}

void read_fairness_end_iteration(struct read_fairness *fairness, struct mono now)
{
    int64_t took_us = mono_sub(now, fairness->iteration_start);
    bool is_uncontended = mono_sub(now, fairness->last_normal_read) > UNCONTENDED_AFTER_US;

    if (is_uncontended) {
        fairness->busy_read_bytes = READ_FAIRNESS_MAX_BYTES;
    } else if (took_us > ITERATION_TARGET_US) {
        fairness->busy_read_bytes = fairness->busy_read_bytes > 2 * BUSY_READ_MIN_BYTES
                                        ? fairness->busy_read_bytes / 2
                                        : BUSY_READ_MIN_BYTES;
    } else if (fairness->busy_read_bytes + STEP_BYTES <= READ_FAIRNESS_MAX_BYTES) {
        fairness->busy_read_bytes += STEP_BYTES;
    }
}

bool read_fairness_may_read(struct read_fairness *fairness)
{
    bool selected = fairness->n_busy++ == fairness->next;

    fairness->has_read_busy = fairness->has_read_busy || selected;
    return selected;
}
