#include "api/transport/grpc.h"

#include "api/access/admit.h"
#include "api/codec/protobuf.h"
#include "base/mem.h"

/* Most answers are smaller: a leader's name and a kind at their longest, a token, and a time. */
#define ANSWER_BYTES 384

static void send_answer(struct call *call, enum err err, const ProtobufCMessage *response, struct str message)
{
    struct grpc_call *grpc = call->carrier;
    if (grpc->ended) {
        return; /* the client is gone, or its deadline was answered */
    }
    if (err != EA_OK) {
        grpc_finish(grpc, (enum grpc_status)err_grpc(err), message);
        return;
    }
    if (response == NULL) {
        grpc_finish(grpc, GRPC_OK, STR(""));
        return;
    }
    char room[ANSWER_BYTES];
    grpc_answer(grpc, protobuf_pack(response, call->arena, room, sizeof room));
}

static struct str write_aside(const struct api_method *method, const ProtobufCMessage *response,
                              struct arena *arena)
{
    (void)method;
    return protobuf_pack(response, arena, NULL, 0);
}

static void send_written(struct call *call, struct str written)
{
    struct grpc_call *grpc = call->carrier;
    if (!grpc->ended) {
        grpc_answer(grpc, written);
    }
}

static size_t tell(struct call *call, struct str packed, struct str event)
{
    return packed.n > 0 ? grpc_send(call->carrier, packed) : 0;
}

static void abort_call(struct call *call, enum err err, struct str message)
{
    send_answer(call, err, NULL, message);
}

static void lost(struct grpc_call *grpc)
{
    struct call *call = grpc->user;
    if (call->dialog && !call->begun) {
        call_fail(call, EA_CANCELLED, STR("")); /* no service owns the call yet */
    } else {
        call_lost(call);
    }
}

static const struct call_protocol protocol = {
    .send = send_answer,
    .write = write_aside,
    .send_written = send_written,
    .tell = tell,
    .abort = abort_call,
};

static struct call *begin(const struct api_method *method, struct grpc_call *grpc)
{
    struct call *call = call_new(grpc->server_user, method, grpc->ex);
    call->deadline = grpc->deadline;
    call->protocol = &protocol;
    call->carrier = grpc;
    grpc->user = call;
    grpc->on_cancel = lost;
    return admit_call(call) ? call : NULL;
}

static void bind_unary(const struct api_method *method, struct grpc_call *grpc, struct str message)
{
    struct call *call = begin(method, grpc);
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
    admit_run(call); /* all that it needs is in the arena now */
}

/* --- dialogs --- */

static void on_first(struct grpc_call *grpc, struct str message)
{
    struct call *call = grpc->user;
    struct error error = ERROR_NONE;
    ProtobufCMessage *request = NULL;
    call->begun = true;
    call->first = mem_alloc(sizeof *call->first);
    arena_init(&call->first->arena, call->first->block, sizeof call->first->block);
    enum err err = protobuf_unpack(call->method->request, message, &call->first->arena, &request, &error);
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
    struct call *call = grpc->user;
    ProtobufCMessage *request = NULL;
    struct call_message memory; /* thousands may come on one stream */
    if (!call->begun) {
        on_first(grpc, message);
        return;
    }
    arena_init(&memory.arena, memory.block, sizeof memory.block);
    enum err err = protobuf_unpack(call->method->request, message, &memory.arena, &request, NULL);
    grpc_consumed(grpc, message.n);
    if (err == EA_OK && call->on_message != NULL) {
        call->on_message(call, request);
    }
    arena_reset(&memory.arena);
}

static void on_client_end(struct grpc_call *grpc)
{
    struct call *call = grpc->user;
    if (!call->begun) {
        call_fail(call, EA_INVALID, STR("the stream ended before its first message"));
    } else if (call->on_end != NULL) {
        call->on_end(call);
    }
}

static void bind_dialog(const struct api_method *method, struct grpc_call *grpc)
{
    struct call *call = begin(method, grpc);
    if (call != NULL) {
        call->dialog = true;
        grpc->on_message = on_message;
        grpc->on_client_end = on_client_end;
    }
}

void grpc_bind(const struct api_method *method, struct grpc_call *grpc, struct str message)
{
    if (method->answer == ANSWER_DIALOG) {
        bind_dialog(method, grpc);
    } else {
        bind_unary(method, grpc, message);
    }
}
