#include "api/transport/grpc.h"

#include "api/access/admit.h"
#include "api/codec/protobuf.h"
#include "base/mem.h"

/*
 * Size of the stack buffer for a response. It fits the longest leader name and kind with a token and a time.
 * Larger responses use the arena.
 */
#define RESPONSE_BYTES 384

static void send_response(struct api_call *call, enum err err, const ProtobufCMessage *response,
                          struct str message)
{
    struct grpc_call *grpc = call->transport_state;
    if (grpc->ended) {
        return; /* The client has disconnected, or the call has already failed at its deadline. */
    }
    if (err != EA_OK) {
        grpc_finish(grpc, (enum grpc_status)err_grpc(err), message);
        return;
    }
    if (response == NULL) {
        grpc_finish(grpc, GRPC_OK, STR(""));
        return;
    }
    char buffer[RESPONSE_BYTES];
    grpc_respond(grpc, protobuf_pack(response, call->arena, buffer, sizeof buffer));
}

static struct str encode_response(const struct api_method *method, const ProtobufCMessage *response,
                                  struct arena *arena)
{
    (void)method;
    return protobuf_pack(response, arena, NULL, 0);
}

static void send_encoded(struct api_call *call, struct str encoded)
{
    struct grpc_call *grpc = call->transport_state;
    if (!grpc->ended) {
        grpc_respond(grpc, encoded);
    }
}

static size_t send_event(struct api_call *call, struct str packed, struct str event)
{
    return packed.n > 0 ? grpc_send(call->transport_state, packed) : 0;
}

static void abort_call(struct api_call *call, enum err err, struct str message)
{
    send_response(call, err, NULL, message);
}

static void on_client_gone(struct grpc_call *grpc)
{
    struct api_call *call = grpc->user;
    if (call->is_bidi && !call->has_first_message) {
        call_fail(call, EA_CANCELLED, STR("")); /* The handler has not run yet, so complete the call here. */
    } else {
        call_client_gone(call);
    }
}

static const struct call_protocol protocol = {
    .send = send_response,
    .encode = encode_response,
    .send_encoded = send_encoded,
    .send_event = send_event,
    .abort = abort_call,
};

static struct api_call *begin_call(const struct api_method *method, struct grpc_call *grpc)
{
    struct api_call *call = call_new(grpc->server_user, method, grpc->ex);
    call->deadline = grpc->deadline;
    call->protocol = &protocol;
    call->transport_state = grpc;
    grpc->user = call;
    grpc->on_cancel = on_client_gone;
    return admit_call(call) ? call : NULL;
}

static void bind_unary(const struct api_method *method, struct grpc_call *grpc, struct str message)
{
    struct api_call *call = begin_call(method, grpc);
    if (call == NULL) {
        return;
    }
    struct error error = ERROR_NONE;
    ProtobufCMessage *request = NULL;
    enum err err = protobuf_unpack(call->method->request, message, call->arena, &request, &error);
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    call->request = request;
    admit_run(call); /* The decoded request is in the arena, so `message` is no longer needed. */
}

/* --- Bidirectional streams --- */

static void on_first_message(struct grpc_call *grpc, struct str message)
{
    struct api_call *call = grpc->user;
    struct error error = ERROR_NONE;
    ProtobufCMessage *request = NULL;
    call->has_first_message = true;
    call->first_message = mem_alloc(sizeof *call->first_message);
    arena_init(&call->first_message->arena, call->first_message->block, sizeof call->first_message->block);
    enum err err =
        protobuf_unpack(call->method->request, message, &call->first_message->arena, &request, &error);
    grpc_consumed(grpc, message.n);
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
    } else {
        call->request = request;
        admit_run(call);
    }
}

static void on_message(struct grpc_call *grpc, struct str message)
{
    struct api_call *call = grpc->user;
    ProtobufCMessage *request = NULL;
    /* Decode into temporary memory, because the call's arena would grow with every message of the stream. */
    struct call_message memory;
    if (!call->has_first_message) {
        on_first_message(grpc, message);
        return;
    }
    arena_init(&memory.arena, memory.block, sizeof memory.block);
    enum err err = protobuf_unpack(call->method->request, message, &memory.arena, &request, NULL);
    grpc_consumed(grpc, message.n);
    if (err == EA_OK && call->on_message != NULL) {
        call->on_message(call, request);
    }
    arena_fini(&memory.arena);
}

static void on_client_end(struct grpc_call *grpc)
{
    struct api_call *call = grpc->user;
    if (!call->has_first_message) {
        call_fail(call, EA_INVALID, STR("the stream ended before its first message"));
    } else if (call->on_end != NULL) {
        call->on_end(call);
    }
}

static void bind_bidi(const struct api_method *method, struct grpc_call *grpc)
{
    struct api_call *call = begin_call(method, grpc);
    if (call != NULL) {
        call->is_bidi = true;
        grpc->on_message = on_message;
        grpc->on_client_end = on_client_end;
    }
}

void grpc_bind(const struct api_method *method, struct grpc_call *grpc, struct str message)
{
    if (method->format == RESPONSE_BIDI) {
        bind_bidi(method, grpc);
    } else {
        bind_unary(method, grpc, message);
    }
}
