#include "core/event.h"

#include <assert.h>

const char *election_action_name(enum election_action action)
{
    static const char *const names[] = {
#define EVENT(name, text) text,
        ELECTION_ACTIONS(EVENT)
#undef EVENT
    };
    assert((unsigned)action < ACTION_COUNT);
    return names[action];
}
