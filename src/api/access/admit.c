#include "api/access/admit.h"

#include "api/access/authorize.h"
#include "api/access/election_limit.h"
#include "api/access/quota.h"
#include "api/codec/pb.h"
#include "base/mem.h"

/* Refusals cost as much as answers: a caller that floods gets them late, and its connection is not read meanwhile. Not all
 * equally late: it would come back in waves, which others have to wait for. */
#define LATE_MS        100
#define LATE_SPREAD_MS 50

struct late {
    struct loop_timer timer;
    struct call *call;
    enum metrics_limit limit;
};

static void refuse_now(struct loop *loop, struct loop_timer *timer)
{
    struct late *late = CONTAINER_OF(timer, struct late, timer);
    if (late->limit == METRICS_LIMIT_CONNECTIONS) {
        call_refuse(late->call, EA_LEAVING, late->limit, "connections"); /* another agent may have room */
    } else {
        call_refuse(late->call, EA_EXHAUSTED, late->limit,
                    late->limit == METRICS_LIMIT_CALLER_RATE ? "requests from one caller"
                                                             : "connections from one caller");
    }
}

static void refuse_late(struct call *call, enum metrics_limit limit)
{
    struct late *late = arena_zalloc(call->arena, sizeof *late);
    late->timer.fire = refuse_now;
    late->call = call;
    late->limit = limit;
    if (call->method->answer == ANSWER_DIALOG) {
        refuse_now(call->worker->loop, &late->timer); /* its client goes on talking */
    } else {
        struct loop *loop = call->worker->loop;
        int64_t late_ms = LATE_MS + (int64_t)rng_below(loop_rng(loop), LATE_SPREAD_MS);
        call->waited_us = late_ms * 1000;
        loop_timer_start(loop, &late->timer, mono_add_ms(loop_now(loop), late_ms));
    }
}

bool admit_call(struct call *call)
{
    struct api_worker *worker = call->worker;
    struct api *api = worker->api;
    uint64_t per_s = atomic_load_explicit(&api->rate, memory_order_relaxed);
    uint64_t caller_per_s = atomic_load_explicit(&api->caller_rate, memory_order_relaxed);
    bool extends = call->method->action == METRICS_EXTEND;
    const struct http_caller *guest = call->ex->guest;
    call->who = authorize_caller_key(call->ex);
    if (call->method->action == METRICS_NO_ACTION) {
        return true;
    }
    if (guest != NULL && guest->over != NULL && !extends && call->method->id != METHOD_RESIGN) {
        refuse_late(call, guest->over == metrics_limit_names[METRICS_LIMIT_CONNECTIONS]
                              ? METRICS_LIMIT_CONNECTIONS
                              : METRICS_LIMIT_CALLER_CONNECTIONS);
        return false;
    }
    /* First the caller's own: whoever is refused there uses up nothing of what is everybody's. */
    if (!quota_take(api->quotas, call->who, extends, caller_per_s, call->arrived)) {
        refuse_late(call, METRICS_LIMIT_CALLER_RATE);
        return false;
    }
    if (!quota_take_shared(api->quotas, extends, per_s, call->arrived)) {
        call_refuse(call, EA_EXHAUSTED, METRICS_LIMIT_RATE, "requests");
        return false;
    }
    return true;
}

static bool is_long_lived(const struct call *call)
{
    switch (call->method->id) {
    case METHOD_OBSERVE:
    case METHOD_HOLD:
        return true;
    case METHOD_CAMPAIGN:
        return ((const PB(CampaignRequest) *)(const void *)call->request)->wait > 0;
    case METHOD_ASSIGN:
        return ((const PB(AssignRequest) *)(const void *)call->request)->wait > 0;
    default:
        return false;
    }
}

/* Whether a call that was read will last, and may. False: it was answered. */
static bool begin_lasting(struct call *call)
{
    struct api *api = call->worker->api;
    if (!is_long_lived(call)) {
        return true;
    }
    enum quota_verdict verdict = quota_begin(
        api->quotas, call->who, (uint32_t)atomic_load_explicit(&api->caller_streams, memory_order_relaxed),
        (uint32_t)atomic_load_explicit(&api->streams, memory_order_relaxed));
    if (verdict == QUOTA_FINE) {
        call->lasts = true;
        return true;
    }
    call_refuse(call, EA_EXHAUSTED,
                verdict == QUOTA_CALLER ? METRICS_LIMIT_CALLER_STREAMS : METRICS_LIMIT_ALL_STREAMS,
                verdict == QUOTA_CALLER ? "streams from one caller" : "streams");
    return false;
}

static void on_complete(struct call *call, enum err err)
{
    if (call->lasts) {
        call->lasts = false;
        quota_end(call->worker->api->quotas, call->who);
    }
    if (call->audit_as != NULL) {
        authorize_audit(call, err);
    }
}

void admit_run(struct call *call)
{
    call->on_complete = on_complete;
    if (authorize_call(call) && begin_lasting(call) && election_limit_admit(call)) {
        call->method->handle(call);
    }
}
