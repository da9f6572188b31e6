#include "api/call/call.h"

#include <assert.h>

#include "api/call/overload.h"
#include "base/mem.h"

struct api_call *call_new(struct api_worker *worker, const struct api_method *method, struct exchange *ex)
{
    struct api_call *call = arena_alloc(&ex->arena, sizeof *call);
    *call = (struct api_call){
        .method = method,
        .worker = worker,
        .ex = ex,
        .arena = &ex->arena,
        .arrived = ex->arrived,
        .deadline = MONO_NEVER,
    };
    exchange_hold(ex);
    list_insert(&worker->calls, &call->worker_link);
    metrics_request_begin(worker->metrics, method->action);
    return call;
}

void call_client_gone(struct api_call *call)
{
    if (call->gone) {
        return;
    }
    call->gone = true;
    if (call->on_gone != NULL) {
        call->on_gone(call);
    }
}

/* Records the metrics of a response, or of the first message of a stream. */
static void count_response(const struct api_call *call, enum err err, struct str message)
{
    struct metrics_worker *metrics = call->worker->metrics;
    int64_t took_us = mono_sub(loop_now(call->ex->loop), call->arrived) - call->waited_us;
    /*
     * The failure metrics count only store failures. EA_UNAVAILABLE from GetPods means that the Kubernetes
     * API server is unavailable, so it is not counted.
     */
    bool is_store_failure = err == EA_UNAVAILABLE && call->method->action != METRICS_GET_PODS;
    metrics_request_end(metrics, call->method->action, !is_store_failure, took_us);
    if (is_store_failure && !overload_is_cause(message)) {
        metrics_unavailable(metrics);
    }
}

size_t call_send_event(struct api_call *call, struct str packed, struct str event)
{
    if (!call->is_streaming) {
        call->is_streaming = true;
        call->ex->long_lived = true;
        count_response(call, EA_OK, STR(""));
        metrics_stream(call->worker->metrics, call->method->action, 1);
    }
    return call->protocol->send_event(call, packed, event);
}

static void free_first_message(struct api_call *call)
{
    if (call->first_message != NULL) {
        arena_reset(&call->first_message->arena);
        mem_free(call->first_message);
        call->first_message = NULL;
    }
}

void call_forget_request(struct api_call *call, const struct waiter_candidacy *candidacy)
{
    call->request = NULL;
    call->candidacy = candidacy;
    free_first_message(call);
}

static void call_count_end(struct api_call *call, enum err err, struct str message)
{
    if (call->is_streaming) {
        metrics_stream(call->worker->metrics, call->method->action, -1);
    } else {
        count_response(call, err, message);
    }
    if (call->on_complete != NULL) {
        call->on_complete(call, err);
    }
    call->on_gone = NULL;
    list_remove(&call->worker_link);
}

static void call_end(struct api_call *call, enum err err, const ProtobufCMessage *response,
                     struct str message)
{
    assert(call->protocol != NULL);
    call_count_end(call, err, message);
    struct exchange *ex = call->ex;
    if (!call->has_responded) {
        call->protocol->send(call, err, response, message);
    }
    free_first_message(call);
    exchange_release(ex); /* This may free the call. */
}

void call_respond(struct api_call *call, const ProtobufCMessage *response)
{
    assert(response->descriptor == call->method->response);
    call_end(call, EA_OK, response, STR(""));
}

void call_respond_early(struct api_call *call, const ProtobufCMessage *response)
{
    assert(response->descriptor == call->method->response && !call->has_responded);
    call->has_responded = call->gone = true;
    call->protocol->send(call, EA_OK, response, STR(""));
}

static void encode_async(uv_work_t *work)
{
    struct call_async_response *async = CONTAINER_OF(work, struct call_async_response, work);
    async->encoded = async->call->protocol->encode(async->call->method, async->response, async->arena);
}

static void on_encoded(uv_work_t *work, int status)
{
    struct call_async_response *async = CONTAINER_OF(work, struct call_async_response, work);
    struct exchange *ex = async->call->ex;
    assert(status == 0); /* Only canceled work has a nonzero status, and this work is never canceled. */
    loop_enter(ex->loop);
    call_count_end(async->call, EA_OK, STR(""));
    async->call->protocol->send_encoded(async->call, async->encoded);
    exchange_release(ex);
    async->done(async);
}

void call_respond_async(struct call_async_response *async)
{
    assert(async->response->descriptor == async->call->method->response && !async->call->is_streaming);
    if (uv_queue_work(loop_uv(async->call->ex->loop), &async->work, encode_async, on_encoded) != 0) {
        call_respond(async->call, async->response);
        async->done(async);
    }
}

void call_fail(struct api_call *call, enum err err, struct str message)
{
    assert(err != EA_OK);
    call_end(call, err, NULL, message);
}

void call_finish(struct api_call *call)
{
    /* The client of a bidirectional stream may leave before any event was sent. */
    assert(call->is_streaming || call->is_bidi);
    call_end(call, EA_OK, NULL, STR(""));
}

char *call_text(const struct api_call *call, struct str text)
{
    char *copy = arena_alloc(call->arena, text.n + 1);
    if (text.n > 0) {
        memcpy(copy, text.p, text.n);
    }
    copy[text.n] = '\0';
    return copy;
}
