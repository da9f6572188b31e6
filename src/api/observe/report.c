#include "api/observe/report.h"

#include "api/call/readiness.h"
#include "api/observe/change_log.h"
#include "metrics/elections.h"

static bool store_is_up(struct store *store)
{
    struct store_status status;
    store_status(store, &status);
    return status.state == STORE_UP;
}

/*
 * Records in the metrics whether the election has a leader and, if not, the reason. A missing leader is not
 * recorded while the store is down or the agent is in standby. Those two conditions affect all elections and
 * have their own alerts.
 */
void report_attempt(void *user, const struct election_request *request, struct mono now)
{
    struct api *api = user;
    struct metrics_elections *elections = metrics_elections(api->options.metrics);
    const char *reason = NULL;
    if (request->err == EA_OK && (request->elected || request->lease.leader.n > 0)) {
        metrics_elections_led(elections, request->kind, request->election);
        return;
    }
    if (request->blocked != BLOCK_NONE) {
        reason = election_block_name(request->blocked);
    } else if (request->err == EA_FULL) {
        reason = "store_full";
    } else if (request->err == EA_UNAVAILABLE) {
        if (!store_is_up(api->options.store)) {
            return;
        }
        reason = "store_error";
    }
    if (readiness_state(api) == READINESS_ACTIVE) {
        metrics_elections_vacant(elections, request->kind, request->election, reason, now);
    }
}

void report_result(const struct api_call *call, const struct election_request *request)
{
    struct api *api = call->worker->api;
    bool changed = request->op == OP_HANDOVER || request->op == OP_RESIGN;
    if (request->op == OP_CAMPAIGN) {
        report_attempt(api, request, loop_now(call->worker->loop));
        changed = request->elected && !request->renewed;
    }
    if (changed && request->err == EA_OK && api->options.change_log != NULL) {
        change_log_cause(api->options.change_log, call, request);
    }
}
