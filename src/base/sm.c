#include "base/sm.h"

#include <assert.h>

#include "base/fatal.h"

void sm_init(struct sm *sm, const struct sm_state *table, unsigned states, unsigned first)
{
    assert(states > 0 && states <= SM_STATES_MAX && first < states);
    *sm = (struct sm){.table = table, .states = states, .now = first};
}

static const char *name_of(const struct sm *sm, unsigned state)
{
    return state < sm->states ? sm->table[state].name : "(no state)";
}

void sm_move(struct sm *sm, unsigned to)
{
    if (to >= sm->states || (sm->table[sm->now].next & SM_TO(to)) == 0) {
        fatal_error("invalid state transition from %s to %s", name_of(sm, sm->now), name_of(sm, to));
    }
    sm->now = to;
}
