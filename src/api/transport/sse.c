#include "api/transport/sse.h"

#include "api/codec/json_encode.h"
#include "api/codec/protobuf.h"
#include "base/mem.h"
#include "http/sse.h"

/*
 * Interval between keepalives. Proxies close a connection that is idle for a minute, and some do so sooner.
 */
#define KEEPALIVE_MS 15000

/*
 * How long a stream may carry only keepalives: 40 days, just below the limit of Spring WebFlux. Separators must
 * be rare, because some clients, such as Python's httpx-sse, report one as an event without data.
 */
#define IDLE_MAX_US (40 * INT64_C(86400000000))

/*
 * How long the response to an HTTP/1.1 POST is delayed. Proxies written in Go cut off a response that begins
 * while they are still reading the request body (https://go.dev/issue/40747). The delay is safe, because a
 * Hold client must allow for network latency anyway.
 */
#define START_DELAY_MS 10

bool sse_call_is_requested(const struct exchange *ex)
{
    const struct str type = STR("text/event-stream");
    struct str accept = ex->header[HTTP_ACCEPT];
    return accept.n > 0 && memmem(accept.p, accept.n, type.p, type.n) != NULL;
}

enum err sse_call_read(ProtobufCMessage *request, const struct exchange *ex, struct arena *arena,
                       struct error *error)
{
    const ProtobufCFieldDescriptor *field = protobuf_field(request->descriptor, STR("last_event_id"));
    struct str id = sse_last_id(ex);
    return field != NULL && id.n > 0 ? protobuf_set_text(request, field, id, arena, error) : EA_OK;
}

struct sse_call {
    struct loop_timer keepalive;
    struct api_call *call;
    struct mono idle_since; /* When the last event or separator was sent. */
    bool has_started;
    struct buf pending; /* Events that were produced before the response started. */
};

static void start_response(struct sse_call *events)
{
    struct exchange *ex = events->call->ex;
    events->has_started = true;
    sse_start(ex);
    if (events->pending.n > 0) {
        (void)exchange_write(ex, buf_str(&events->pending));
        buf_fini(&events->pending);
    }
}

static void on_keepalive(struct loop *loop, struct loop_timer *timer)
{
    struct sse_call *events = CONTAINER_OF(timer, struct sse_call, keepalive);
    if (!events->has_started) {
        start_response(events);
    } else if (mono_sub(loop_now(loop), events->idle_since) < IDLE_MAX_US) {
        (void)sse_send_keepalive(events->call->ex);
    } else {
        /* These events report changes, so none can be repeated. */
        events->idle_since = loop_now(loop);
        (void)sse_send_separator(events->call->ex);
    }
    loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), KEEPALIVE_MS));
}

size_t sse_call_send(struct api_call *call, struct str packed, struct str event)
{
    struct sse_call *events = call->transport_state;
    struct exchange *ex = call->ex;
    if (events == NULL) {
        bool has_body = ex->version == 1 && ex->method == HTTP_METHOD_POST;
        events = arena_zalloc(call->arena, sizeof *events);
        events->call = call;
        events->keepalive.fire = on_keepalive;
        events->pending = BUF_EMPTY;
        call->transport_state = events;
        loop_timer_start(ex->loop, &events->keepalive,
                         mono_add_ms(loop_now(ex->loop), has_body ? START_DELAY_MS : KEEPALIVE_MS));
        if (!has_body) {
            start_response(events);
        }
    }
    events->idle_since = loop_now(ex->loop);
    if (events->has_started) {
        return exchange_write(ex, event);
    }
    buf_add(&events->pending, event.p, event.n);
    return events->pending.n;
}

/*
 * Sends an `error` event. Besides the error's code and message, the event has all fields of a normal event,
 * because existing clients need those fields to parse it.
 */
static void send_error(struct api_call *call, enum err err, struct str message)
{
    ProtobufCMessage *event = protobuf_new(call->method->response, call->arena);
    if (protobuf_set_text(event, protobuf_field(event->descriptor, STR("action")), STR("error"), call->arena,
                          NULL) != EA_OK) {
        return;
    }
    struct json_writer json;
    json_writer_init(&json, call->arena, NULL, 0);
    json_writer_object(&json, NULL);
    json_encode_members(&json, event);
    json_writer_text(&json, "code", str_of(err_name(err)));
    json_writer_text(&json, "message", message);
    json_writer_end(&json);
    (void)sse_send(call->ex, &(struct sse_event){.name = STR("error"), .data = json_writer_str(&json)});
}

void sse_call_end(struct api_call *call, enum err err, struct str message)
{
    struct sse_call *events = call->transport_state;
    loop_timer_stop(call->ex->loop, &events->keepalive);
    if (!events->has_started) {
        start_response(events);
    }
    if (err != EA_OK && err != EA_CANCELLED) {
        send_error(call, err, message);
    }
    exchange_finish(call->ex, NULL, 0);
}
