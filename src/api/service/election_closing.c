/* The part of the Election service's unary methods in the closing phase of a private agent (api/call/closing.h). */
#include "api/call/closing.h"
#include "api/call/postpone.h"
#include "api/service/election.h"
#include "core/placeholders.h"

static struct closing *closing_of(const struct election_call *state)
{
    return state->call->worker->api->options.closing;
}

void election_update_closing(const struct election_call *state)
{
    const struct election_request *request = &state->request;
    bool has_ended = request->err == EA_HELD || request->err == EA_NOT_FOUND;
    if (request->err == EA_OK &&
        (request->op == OP_RENEW || (request->op == OP_CAMPAIGN && request->elected))) {
        closing_note_lease(closing_of(state), request,
                           state->preemptible ? CLOSING_BY_SUCCESSOR : CLOSING_NO_NOTICE,
                           loop_now(state->call->worker->loop));
    } else if (request->op == OP_HANDOVER && request->err == EA_OK) {
        closing_forget_lease(closing_of(state), request, request->from);
    } else if ((request->op == OP_RESIGN && request->err == EA_OK) ||
               ((request->op == OP_RESIGN || request->op == OP_RENEW) && has_ended)) {
        closing_forget_lease(closing_of(state), request, request->candidate);
    }
}

bool election_reject_while_closing(struct election_call *state)
{
    struct api_call *call = state->call;
    struct election_request *request = &state->request;
    if (!closing_has_begun(closing_of(state))) {
        return false;
    }
    if (request->op == OP_CAMPAIGN) {
        struct str message = STR("campaign rejected: the command of election-agent exec has exited");
        if (state->wait_ms > 0) {
            call_fail_leaving(call, message);
        } else {
            call_fail(call, EA_LEAVING, message);
        }
        return true;
    }
    /* A client that sends no priority does not read `successor`, and would never stop. */
    if (request->op == OP_RENEW && !state->preemptible &&
        !closing_is_streamed(closing_of(state), request, call->arrived)) {
        call_fail(call, EA_HELD,
                  STR("the command of election-agent exec has exited; stop leading, then resign"));
        return true;
    }
    if (request->op == OP_HANDOVER && str_eq(request->candidate, STR(SUCCESSOR_EXITING))) {
        if (request->from.n == 0) {
            call_fail(call, EA_INVALID, STR("from: required for a handover to \"" SUCCESSOR_EXITING "\""));
            return true;
        }
        request->op = OP_RESIGN;
        request->candidate = request->from;
        request->from = STR("");
    }
    return false;
}
