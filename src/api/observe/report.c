#include "api/observe/report.h"

#include "api/call/overload.h"
#include "api/call/readiness.h"
#include "api/observe/change_log.h"
#include "base/log.h"
#include "base/mem.h"
#include "metrics/elections.h"

#define LEADER_CHECKS_MAX 1000 /* The maximum number of reads that check_leader() has in progress. */

struct leader_check {
    struct election_request request;
    struct arena arena;
    struct api *api;
};

static void on_leader_checked(struct election_request *request)
{
    struct leader_check *check = request->user;
    if (request->err == EA_OK && !request->lease.is_overdue) {
        metrics_elections_led(metrics_elections(check->api->options.metrics), request->kind,
                              request->election);
    }
    atomic_fetch_sub(&check->api->leader_checks, 1);
    arena_reset(&check->arena);
    mem_free(check);
}

/*
 * A hold-off rejects campaigns even if the leader has kept its lease, possibly through another agent. Reads the
 * election, and withdraws the recorded vacancy if it has a leader that still renews.
 */
static void check_leader(struct api *api, const struct election_request *campaign, struct mono now)
{
    if (atomic_load(&api->draining) || atomic_load(&api->leader_checks) >= LEADER_CHECKS_MAX) {
        return;
    }
    atomic_fetch_add(&api->leader_checks, 1);
    struct leader_check *check = mem_zalloc(sizeof *check);
    check->api = api;
    arena_init(&check->arena, NULL, 0);
    check->request = (struct election_request){
        .op = OP_GET,
        .kind = arena_str(&check->arena, campaign->kind),
        .election = arena_str(&check->arena, campaign->election),
        .start = now,
        .deadline = mono_add_ms(now, api->options.operation_timeout_ms),
        .arena = &check->arena,
        .done = on_leader_checked,
        .user = check,
    };
    store_submit(api->options.store, campaign->worker, &check->request);
}

static bool store_is_up(struct store *store)
{
    struct store_status status;
    store_status(store, &status);
    return status.state == STORE_UP;
}

static void log_store_error(struct api *api, const struct election_request *request, struct mono now)
{
    uint64_t suppressed = 0;
    if (log_limit_allow(&api->failed_campaigns, now, &suppressed)) {
        log_warning("api", "campaign failed although the store is available", LOG_STR("kind", request->kind),
                    LOG_STR("election", request->election), LOG_STR("why", request->reason),
                    LOG_UINT("suppressed", suppressed));
    }
}

/*
 * Records in the metrics whether the election has a leader and, if not, the reason. A missing leader is not
 * recorded while the store is down, or the agent is overloaded or in standby. Those conditions affect all
 * elections and have their own alerts.
 */
void report_attempt(void *user, const struct election_request *request, struct mono now)
{
    struct api *api = user;
    struct metrics_elections *elections = metrics_elections(api->options.metrics);
    const char *reason = NULL;
    if (request->err == EA_OK && (request->elected || request->lease.leader.n > 0) &&
        !request->lease.is_overdue) {
        metrics_elections_led(elections, request->kind, request->election);
        return;
    }
    if (request->blocked != BLOCK_NONE) {
        reason = election_block_name(request->blocked);
    } else if (request->err == EA_FULL) {
        reason = "store_full";
    } else if (request->err == EA_UNAVAILABLE) {
        if (overload_is_cause(request->reason) || !store_is_up(api->options.store)) {
            return;
        }
        reason = "store_error";
        log_store_error(api, request, now);
    }
    if (readiness_state(api) == READINESS_ACTIVE) {
        metrics_elections_vacant(elections, request->kind, request->election, reason, request->term_ms, now);
        if (request->blocked == BLOCK_HOLD_OFF && request->op == OP_CAMPAIGN) {
            check_leader(api, request, now);
        }
    }
}

void report_result(const struct api_call *call, const struct election_request *request)
{
    struct api *api = call->worker->api;
    bool changed = request->op == OP_HANDOVER || request->op == OP_RESIGN;
    if (request->op == OP_CAMPAIGN) {
        report_attempt(api, request, loop_now(call->worker->loop));
        changed = request->elected;
    }
    if (changed && request->err == EA_OK && api->options.change_log != NULL) {
        change_log_cause(api->options.change_log, call, request);
    }
}
