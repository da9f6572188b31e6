/* Validates the transition table of a state machine, for the unit test of each table. */
#pragma once

#include <stddef.h>

#include "base/sm.h"

/*
 * Returns true if the table has at most 32 states, every transition leads to a state of the table, exactly
 * the states without successors are final, and every state is reachable from `first`.
 */
static inline bool sm_table_is_sound(const struct sm_state *table, unsigned states, unsigned first)
{
    if (states == 0 || states > SM_STATES_MAX || first >= states) {
        return false;
    }
    uint32_t all = states == SM_STATES_MAX ? UINT32_MAX : SM_TO(states) - 1;
    uint32_t reached = SM_TO(first);
    for (unsigned round = 0; round < states; round++) {
        for (unsigned i = 0; i < states; i++) {
            reached |= (reached & SM_TO(i)) != 0 ? table[i].next : 0;
        }
    }
    for (unsigned i = 0; i < states; i++) {
        const struct sm_state *state = &table[i];
        if (state->name == NULL || (state->next & ~all) != 0 || state->final != (state->next == 0)) {
            return false;
        }
    }
    return reached == all;
}
