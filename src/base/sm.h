/*
 * Table-driven state machines. A static table lists the valid successors of each state, and sm_move() aborts
 * on any other transition, in release builds too. The caller owns the `struct sm`, which is not thread-safe.
 */
#pragma once

#include <stdint.h>

struct sm_state {
    const char *name;
    uint32_t next; /* bit mask of the valid next states, built with SM_TO() */
    bool final;    /* true if the state has no successors */
};

#define SM_STATES_MAX 32U
#define SM_TO(state)  (UINT32_C(1) << (state))

struct sm {
    const struct sm_state *table;
    unsigned states; /* number of rows in `table` */
    unsigned now;
};

/*
 * sm_init() starts the machine in the state `first`. sm_move() aborts if the table does not allow the
 * transition.
 */
void sm_init(struct sm *sm, const struct sm_state *table, unsigned states, unsigned first);
void sm_move(struct sm *sm, unsigned to);

static inline unsigned sm_now(const struct sm *sm)
{
    return sm->now;
}
