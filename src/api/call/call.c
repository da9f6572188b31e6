#include "api/call/call.h"

#include <assert.h>

#include "api/access/authorize.h"
#include "api/access/election_limit.h"
#include "api/access/quota.h"
#include "api/codec/pb.h"

#include "base/mem.h"

struct call *call_new(struct api_lane *lane, const struct api_method *method, struct exchange *ex)
{
    struct call *call = arena_alloc(&ex->arena, sizeof *call);
    *call = (struct call){
        .method = method,
        .lane = lane,
        .ex = ex,
        .arena = &ex->arena,
        .arrived = ex->arrived,
        .deadline = MONO_NEVER,
        .who = guard_hash(ex),
    };
    exchange_hold(ex);
    list_insert(&lane->calls, &call->of_lane);
    metrics_request_begin(lane->metrics, method->action);
    return call;
}

void call_refuse(struct call *call, enum err err, enum metrics_limit limit, const char *what)
{
    (void)atomic_fetch_add_explicit(&call->lane->api->limited[limit], 1, memory_order_relaxed);
    call_fail(call, err,
              arena_format(call->arena, "too many %s: %s is reached", what, metrics_limit_names[limit]));
}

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
                    late->limit == METRICS_LIMIT_CALLER_RATE ? "requests of one caller"
                                                             : "connections of one caller");
    }
}

static void refuse_late(struct call *call, enum metrics_limit limit)
{
    struct late *late = arena_zalloc(call->arena, sizeof *late);
    late->timer.fire = refuse_now;
    late->call = call;
    late->limit = limit;
    if (call->method->answer == ANSWER_DIALOG) {
        refuse_now(call->lane->loop, &late->timer); /* its client goes on talking */
    } else {
        struct loop *loop = call->lane->loop;
        int64_t late_ms = LATE_MS + (int64_t)rng_below(loop_rng(loop), LATE_SPREAD_MS);
        loop_timer_start(loop, &late->timer, mono_add_ms(loop_now(loop), late_ms));
    }
}

bool call_admit(struct call *call)
{
    struct api_lane *lane = call->lane;
    struct api *api = lane->api;
    uint64_t per_s = atomic_load_explicit(&api->rate, memory_order_relaxed);
    uint64_t caller_per_s = atomic_load_explicit(&api->caller_rate, memory_order_relaxed);
    bool extends = call->method->action == METRICS_EXTEND;
    const struct http_guest *guest = call->ex->guest;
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
    if (!rate_take(extends ? &lane->extensions : &lane->rate, per_s, call->arrived)) {
        call_refuse(call, EA_EXHAUSTED, METRICS_LIMIT_RATE, "requests");
        return false;
    }
    return true;
}

/* Whether a call that was read will last, and may. False: it was answered. */
static bool begin_lasting(struct call *call)
{
    struct api *api = call->lane->api;
    const PB(CampaignRequest) *campaign = (const PB(CampaignRequest) *)(const void *)call->request;
    enum method_id method = call->method->id;
    if (method != METHOD_OBSERVE && method != METHOD_HOLD &&
        (method != METHOD_CAMPAIGN || campaign->wait <= 0)) {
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
                verdict == QUOTA_CALLER ? "streams of one caller" : "streams");
    return false;
}

void call_run(struct call *call)
{
    if (guard_allows(call) && begin_lasting(call) && room_for(call)) {
        call->method->handle(call);
    }
}

void call_lost(struct call *call)
{
    if (call->gone) {
        return;
    }
    call->gone = true;
    if (call->on_gone != NULL) {
        call->on_gone(call);
    }
}

/* Counts the answer, or the first part of it. */
static void call_answered(const struct call *call, enum err err)
{
    struct metrics_lane *metrics = call->lane->metrics;
    int64_t took_us = mono_sub(loop_now(call->ex->loop), call->arrived);
    /* These two speak of the store; GetPods asks another server. */
    bool undecided = err == EA_UNAVAILABLE && call->method->action != METRICS_GET_PODS;
    metrics_request_end(metrics, call->method->action, !undecided, took_us);
    if (undecided) {
        metrics_unavailable(metrics);
    }
}

size_t call_tell(struct call *call, struct str packed, struct str event)
{
    if (!call->streams) {
        call->streams = true;
        call->ex->lasts = true;
        call_answered(call, EA_OK);
        metrics_stream(call->lane->metrics, call->method->action, 1);
    }
    return call->protocol->tell(call, packed, event);
}

static void drop_first(struct call *call)
{
    if (call->first != NULL) {
        arena_reset(&call->first->arena);
        mem_free(call->first);
        call->first = NULL;
    }
}

void call_forget_request(struct call *call, const struct waiter_bid *bid)
{
    call->request = NULL;
    call->bid = bid;
    drop_first(call);
}

static void call_count_end(struct call *call, enum err err)
{
    if (call->streams) {
        metrics_stream(call->lane->metrics, call->method->action, -1);
    } else {
        call_answered(call, err);
    }
    if (call->lasts) {
        call->lasts = false;
        quota_end(call->lane->api->quotas, call->who);
    }
    if (call->noted) {
        guard_note(call, err);
    }
    call->on_gone = NULL;
    list_remove(&call->of_lane);
}

static void call_end(struct call *call, enum err err, const ProtobufCMessage *response, struct str message)
{
    assert(call->protocol != NULL);
    call_count_end(call, err);
    struct exchange *ex = call->ex;
    call->protocol->send(call, err, response, message);
    drop_first(call);
    exchange_release(ex); /* the call's memory may go with it */
}

void call_answer(struct call *call, const ProtobufCMessage *response)
{
    assert(response->descriptor == call->method->response);
    call_end(call, EA_OK, response, STR(""));
}

static void write_aside(uv_work_t *work)
{
    struct call_aside *aside = CONTAINER_OF(work, struct call_aside, work);
    aside->written = aside->call->protocol->write(aside->call->method, aside->response, aside->arena);
}

static void on_written(uv_work_t *work, int status)
{
    struct call_aside *aside = CONTAINER_OF(work, struct call_aside, work);
    struct exchange *ex = aside->call->ex;
    assert(status == 0); /* nobody cancels it */
    loop_enter(ex->loop);
    call_count_end(aside->call, EA_OK);
    aside->call->protocol->send_written(aside->call, aside->written);
    exchange_release(ex);
    aside->done(aside);
}

void call_answer_aside(struct call_aside *aside)
{
    assert(aside->response->descriptor == aside->call->method->response && !aside->call->streams);
    if (uv_queue_work(loop_uv(aside->call->ex->loop), &aside->work, write_aside, on_written) != 0) {
        call_answer(aside->call, aside->response);
        aside->done(aside);
    }
}

void call_fail(struct call *call, enum err err, struct str message)
{
    assert(err != EA_OK);
    call_end(call, err, NULL, message);
}

void call_finish(struct call *call)
{
    assert(call->streams || call->dialog); /* who talks may go before it was told anything */
    call_end(call, EA_OK, NULL, STR(""));
}
