#include "api/transport/sse.h"

#include "api/codec/json_encode.h"
#include "api/codec/protobuf.h"
#include "base/mem.h"
#include "http/sse.h"

/* Proxies close what is silent for a minute, some for less. */
#define AWAKE_MS 15000

/* Proxies written in Go cut off an answer that begins while they still look whether the request's body goes on, over HTTP/1.1
 * (https://go.dev/issue/40747): so it begins a moment later. What it tells is as old by then as on a slow network, which who holds
 * over HTTP has to reckon with. */
#define BODY_MS 10

bool sse_call_wanted(const struct exchange *ex)
{
    const struct str type = STR("text/event-stream");
    struct str accept = ex->header[HTTP_ACCEPT];
    return accept.n > 0 && memmem(accept.p, accept.n, type.p, type.n) != NULL;
}

void sse_call_head(struct exchange *ex)
{
    sse_start(ex);
    exchange_finish(ex, NULL, 0);
}

enum err sse_call_read(ProtobufCMessage *request, const struct exchange *ex, struct arena *arena,
                       struct error *error)
{
    const ProtobufCFieldDescriptor *field = protobuf_field(request->descriptor, STR("last_event_id"));
    struct str id = sse_last_id(ex);
    return field != NULL && id.n > 0 ? protobuf_set_text(request, field, id, arena, error) : EA_OK;
}

struct sse_call {
    struct loop_timer awake;
    struct call *call;
    bool begun;
    struct buf early; /* what was told before */
};

static void begin(struct sse_call *events)
{
    struct exchange *ex = events->call->ex;
    events->begun = true;
    sse_start(ex);
    if (events->early.n > 0) {
        (void)exchange_write(ex, buf_str(&events->early));
        buf_fini(&events->early);
    }
}

static void keep_awake(struct loop *loop, struct loop_timer *timer)
{
    struct sse_call *events = CONTAINER_OF(timer, struct sse_call, awake);
    if (events->begun) {
        (void)sse_keep_awake(events->call->ex);
    } else {
        begin(events);
    }
    loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), AWAKE_MS));
}

size_t sse_call_send(struct call *call, struct str packed, struct str event)
{
    struct sse_call *events = call->carrier;
    struct exchange *ex = call->ex;
    if (events == NULL) {
        bool has_body = ex->version == 1 && ex->method == HTTP_METHOD_POST;
        events = arena_zalloc(call->arena, sizeof *events);
        events->call = call;
        events->awake.fire = keep_awake;
        events->early = BUF_EMPTY;
        call->carrier = events;
        loop_timer_start(ex->loop, &events->awake,
                         mono_add_ms(loop_now(ex->loop), has_body ? BODY_MS : AWAKE_MS));
        if (!has_body) {
            begin(events);
        }
    }
    if (events->begun) {
        return exchange_write(ex, event);
    }
    buf_add(&events->early, event.p, event.n);
    return events->early.n;
}

/* The event has all fields of the stream's other events, so that existing clients can parse it. */
static void send_error(struct call *call, enum err err, struct str message)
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

void sse_call_end(struct call *call, enum err err, struct str message)
{
    struct sse_call *events = call->carrier;
    loop_timer_stop(call->ex->loop, &events->awake);
    if (!events->begun) {
        begin(events);
    }
    if (err != EA_OK && err != EA_CANCELLED) {
        send_error(call, err, message);
    }
    exchange_finish(call->ex, NULL, 0);
}
