#include "store/postgres/state.h"

#include "base/mem.h"

static const struct sm_state states[] = {
    [PG_STARTING] = {"starting", SM_TO(PG_UP) | SM_TO(PG_START_FAILED), false},
    [PG_START_FAILED] = {"start failed", SM_TO(PG_UP), false},
    [PG_UP] = {"up", SM_TO(PG_RECONNECTING), false},
    [PG_RECONNECTING] = {"reconnecting", SM_TO(PG_UP) | SM_TO(PG_DOWN), false},
    [PG_DOWN] = {"down", SM_TO(PG_UP), false},
};

void pg_state_init(struct sm *state)
{
    sm_init(state, states, ARRAY_LENGTH(states), PG_STARTING);
}

void pg_state_record(struct sm *state, enum pg_state_event event)
{
    if (event == PG_CONNECTION_VERIFIED && !pg_is_up(state)) {
        sm_move(state, PG_UP);
    } else if (event == PG_CONNECTION_LOST && pg_is_up(state)) {
        sm_move(state, PG_RECONNECTING);
    } else if (event == PG_FAILURE_REPORTED && !pg_has_failed(state)) {
        sm_move(state, pg_was_ever_up(state) ? PG_DOWN : PG_START_FAILED);
    }
}
