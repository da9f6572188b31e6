/* The invariants of a Hold session, for the unit tests and the session simulation. */
#pragma once

#include "api/hold/session.h"
#include "base/mem.h"

static inline bool hold_state_is_in(uint32_t state, uint32_t set)
{
    return (state & set) != 0;
}

/* Describes the first violated invariant, or returns NULL. */
static inline const char *hold_session_check(const struct hold_session *session)
{
    uint32_t state = SM_TO(sm_now(&session->state));
    uint32_t leads = SM_TO(SESSION_LEADING) | SM_TO(SESSION_DRAINING) | SM_TO(SESSION_CLOSING);
    bool is_campaigning = hold_state_is_in(state, SM_TO(SESSION_CAMPAIGNING));
    bool registered = waiter_is(&session->waiter, WAITER_LEADING);
    bool armed = wheel_started(&session->timer.entry);
    const struct {
        bool holds;
        const char *violation;
    } invariants[] = {
        {(session->hold.token != 0) == hold_state_is_in(state, leads | SM_TO(SESSION_RESUMING)),
         "the fencing token does not match the state"},
        {(session->deadline.us != MONO_NEVER.us) ==
             hold_state_is_in(state, SM_TO(SESSION_DRAINING) | SM_TO(SESSION_CLOSING) |
                                         SM_TO(SESSION_PASSING) | SM_TO(SESSION_YIELDING)),
         "the deadline does not match the state"},
        {is_campaigning == (!registered && !waiter_is(&session->waiter, WAITER_IDLE)),
         "the waiter does not match the state"},
        {registered == hold_state_is_in(state, leads | SM_TO(SESSION_PASSING)) ||
             hold_state_is_in(state, SM_TO(SESSION_RESIGNING)),
         "the registration as leader does not match the state"},
        {(session->operation != NULL) == (is_campaigning || session->is_busy),
         "a store operation is leaked or missing"},
        {armed == (!session->is_busy || (hold_state_is_in(state, leads) && !session->call->is_bidi)) ||
             hold_state_is_in(state, SM_TO(SESSION_CAMPAIGNING) | SM_TO(SESSION_SILENT)),
         "the timer does not match the state"},
        {session->ending == ENDING_NONE || session->is_busy ||
             hold_state_is_in(state, SM_TO(SESSION_PASSING)) ||
             (is_campaigning && session->waiter.is_leaving),
         "the client's ending is not being carried out"},
        {!session->owes_reply || hold_state_is_in(state, leads), "a reply is owed without a lease"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(invariants); i++) {
        if (!invariants[i].holds) {
            return invariants[i].violation;
        }
    }
    return NULL;
}
