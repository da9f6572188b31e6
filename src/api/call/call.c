#include "api/call/call.h"

#include <assert.h>

#include "base/mem.h"

struct call *call_new(struct api_worker *worker, const struct api_method *method, struct exchange *ex)
{
    struct call *call = arena_alloc(&ex->arena, sizeof *call);
    *call = (struct call){
        .method = method,
        .worker = worker,
        .ex = ex,
        .arena = &ex->arena,
        .arrived = ex->arrived,
        .deadline = MONO_NEVER,
    };
    exchange_hold(ex);
    list_insert(&worker->calls, &call->of_worker);
    metrics_request_begin(worker->metrics, method->action);
    return call;
}

void call_refuse(struct call *call, enum err err, enum metrics_limit limit, const char *what)
{
    (void)atomic_fetch_add_explicit(&call->worker->api->limited[limit], 1, memory_order_relaxed);
    call_fail(call, err,
              arena_format(call->arena, "too many %s: %s is reached", what, metrics_limit_names[limit]));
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
    struct metrics_worker *metrics = call->worker->metrics;
    int64_t took_us = mono_sub(loop_now(call->ex->loop), call->arrived) - call->waited_us;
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
        metrics_stream(call->worker->metrics, call->method->action, 1);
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
        metrics_stream(call->worker->metrics, call->method->action, -1);
    } else {
        call_answered(call, err);
    }
    if (call->on_complete != NULL) {
        call->on_complete(call, err);
    }
    call->on_gone = NULL;
    list_remove(&call->of_worker);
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

char *call_text(const struct call *call, struct str text)
{
    char *copy = arena_alloc(call->arena, text.n + 1);
    if (text.n > 0) {
        memcpy(copy, text.p, text.n);
    }
    copy[text.n] = '\0';
    return copy;
}
