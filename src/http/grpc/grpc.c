#include "http/grpc/grpc.h"

#include <assert.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "http/conn.h"
#include "http/grpc/gzip.h"
#include "http/grpc/message.h"
#include "http/incomplete.h"

/* The private state of a gRPC call. The exchange's `user` points to it. */
struct grpc_state {
    struct grpc_call call; /* The part that the service sees. Must be the first member. */
    struct grpc_reader reader;
    struct str message; /* The request of a call without client streaming, once `has_message` is set. */
    /* The size of `message` on the wire, to be returned to HTTP/2 flow control after on_call. */
    uint32_t unconsumed;
    /*
     * The number of bytes that decompression has added to streamed messages. grpc_consumed() subtracts these
     * bytes from what the service acknowledges, because HTTP/2 flow control counts only bytes on the wire.
     */
    uint32_t inflated_excess;
    char *inflated; /* The current message after decompression, on the heap, or NULL. */
    bool has_message;
    bool compressed;
    bool gzip;                /* The request has grpc-encoding: gzip. */
    bool advertise_encodings; /* Include grpc-accept-encoding in the response headers. */
    bool in_callback;         /* The service is processing a message, so its buffer must not be freed yet. */
};

/*
 * The maximum length of a status message before percent-encoding. Encoding can triple it, and some clients
 * accept only 8 KiB of headers.
 */
#define STATUS_TEXT_BYTES_MAX 1024
#define TRAILERS_MAX          4

static inline struct grpc_state *state_of(struct grpc_call *call)
{
    return CONTAINER_OF(call, struct grpc_state, call);
}

/* --- ending a call --- */

/* Marks the call as ended, stops its timer and frees its input buffers. */
static void grpc_call_end(struct grpc_state *state)
{
    state->call.ended = true;
    loop_timer_stop(state->call.ex->loop, &state->call.timer);
    if (!state->in_callback) {
        grpc_reader_fini(&state->reader);
        mem_free(state->inflated);
        state->inflated = NULL;
    }
}

/* Calls the service's on_cancel, at most once per call. */
static void grpc_call_notify_cancel(struct grpc_state *state)
{
    struct grpc_call *call = &state->call;
    void (*on_cancel)(struct grpc_call *call) = call->on_cancel;
    call->on_cancel = NULL;
    if (on_cancel != NULL) {
        on_cancel(call);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct grpc_call *call = CONTAINER_OF(timer, struct grpc_call, timer);
    bool deadline = !mono_before(loop_now(loop), call->deadline);
    grpc_finish(call, GRPC_DEADLINE_EXCEEDED,
                deadline ? STR("deadline exceeded") : STR("timed out waiting for the request message"));
    grpc_call_notify_cancel(state_of(call));
}

/* Starts or reschedules the call's timer. MONO_NEVER stops it. */
static void grpc_call_set_timer(struct grpc_state *state, struct mono at)
{
    struct grpc_call *call = &state->call;
    call->timer.fire = on_timer;
    if (at.us == MONO_NEVER.us) {
        loop_timer_stop(call->ex->loop, &call->timer);
    } else {
        loop_timer_start(call->ex->loop, &call->timer, at);
    }
}

/* --- responses --- */

static const struct http_field type_field = {STR_INIT("content-type"), STR_INIT("application/grpc")};
static const struct http_field encodings_field = {STR_INIT("grpc-accept-encoding"),
                                                  STR_INIT("identity,gzip")};

static void send_headers(struct grpc_state *state)
{
    const struct http_field fields[] = {type_field, encodings_field};
    exchange_start(state->call.ex, 200, fields, state->advertise_encodings ? 2 : 1);
}

static size_t send_message(struct grpc_call *call, struct str message)
{
    uint8_t prefix[GRPC_PREFIX_BYTES];
    grpc_prefix(prefix, false, message.n);
    (void)exchange_write(call->ex, str_from(prefix, sizeof prefix));
    return exchange_write(call->ex, message);
}

void grpc_respond(struct grpc_call *call, struct str message)
{
    if (call->ended) {
        return;
    }
    assert(!call->ex->started);
    static const struct http_field ok = {STR_INIT("grpc-status"), STR_INIT("0")};
    send_headers(state_of(call));
    send_message(call, message);
    grpc_call_end(state_of(call));
    exchange_finish(call->ex, &ok, 1);
}

size_t grpc_send(struct grpc_call *call, struct str message)
{
    if (call->ended) {
        return 0;
    }
    if (!call->ex->started) {
        send_headers(state_of(call));
    }
    return send_message(call, message);
}

void grpc_finish(struct grpc_call *call, enum grpc_status status, struct str message)
{
    if (call->ended) {
        return;
    }
    struct exchange *ex = call->ex;
    struct http_field fields[TRAILERS_MAX];
    size_t n = 0;
    if (!ex->started) {
        fields[n++] = type_field;
        if (state_of(call)->advertise_encodings) {
            fields[n++] = encodings_field;
        }
    }
    char digits[20];
    assert(status >= GRPC_OK && status <= GRPC_UNAUTHENTICATED);
    fields[n++] =
        (struct http_field){STR("grpc-status"), str_from(digits, str_from_u64((uint64_t)status, digits))};
    if (message.n > 0) {
        struct str text = grpc_truncate(message, STATUS_TEXT_BYTES_MAX);
        char *encoded = arena_alloc(&ex->arena, 3 * text.n);
        fields[n++] =
            (struct http_field){STR("grpc-message"), str_from(encoded, grpc_percent_encode(text, encoded))};
    }
    assert(n <= TRAILERS_MAX);
    grpc_call_end(state_of(call));
    exchange_finish(ex, fields, n);
}

void grpc_consumed(struct grpc_call *call, size_t message_bytes)
{
    struct grpc_state *state = state_of(call);
    size_t excess = message_bytes < state->inflated_excess ? message_bytes : state->inflated_excess;
    state->inflated_excess -= (uint32_t)excess;
    exchange_consumed(call->ex, message_bytes - excess);
}

/* --- the method table --- */

/* A hash table with open addressing. It is at most half full and never changes after creation. */
struct grpc_server {
    void *user;
    size_t mask;
    const struct grpc_method *slots[];
};

/* Clients cannot insert keys, so the hash seed need not be secret. */
#define TABLE_SEED 0

struct grpc_server *grpc_server_new(const struct grpc_method *const *methods, size_t n, void *user)
{
    size_t size = 8;
    while (size < 2 * n) {
        size *= 2;
    }
    struct grpc_server *server = mem_zalloc(sizeof *server + size * sizeof(const struct grpc_method *));
    server->user = user;
    server->mask = size - 1;
    for (size_t i = 0; i < n; i++) {
        size_t at = (size_t)str_hash(methods[i]->path, TABLE_SEED) & server->mask;
        while (server->slots[at] != NULL) {
            assert(!str_eq(server->slots[at]->path, methods[i]->path));
            at = (at + 1) & server->mask;
        }
        server->slots[at] = methods[i];
    }
    return server;
}

void grpc_server_free(struct grpc_server *server)
{
    mem_free(server);
}

static const struct grpc_method *find_method(const struct grpc_server *server, struct str path)
{
    size_t at = (size_t)str_hash(path, TABLE_SEED) & server->mask;
    while (server->slots[at] != NULL && !str_eq(server->slots[at]->path, path)) {
        at = (at + 1) & server->mask;
    }
    return server->slots[at];
}

bool grpc_server_has(const struct grpc_server *server, struct str path)
{
    return find_method(server, path) != NULL;
}

/* --- input --- */

static void begin_callback(struct grpc_state *state)
{
    state->in_callback = true;
}

/* Frees the message buffers, which had to stay valid during the service's callback. */
static void end_callback(struct grpc_state *state)
{
    state->in_callback = false;
    mem_free(state->inflated);
    state->inflated = NULL;
    if (state->call.ended) {
        grpc_reader_fini(&state->reader);
    }
}

/* Decompresses *message if necessary. On failure, ends the call with an error and returns false. */
static bool decompress(struct grpc_state *state, struct str *message, bool compressed)
{
    if (!compressed) {
        return true;
    }
    struct grpc_call *call = &state->call;
    if (!state->gzip) {
        grpc_finish(call, GRPC_INTERNAL,
                    STR("message is compressed, but grpc-encoding is missing or identity"));
        return false;
    }
    size_t n = 0;
    switch (grpc_gunzip(*message, GRPC_MESSAGE_BYTES_MAX, &state->inflated, &n)) {
    case EA_OK:
        *message = n > 0 ? str_from(state->inflated, n) : str_from("", 0);
        return true;
    case EA_TOO_LARGE:
        grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, STR("message is larger than 64 KiB uncompressed"));
        return false;
    default:
        grpc_finish(call, GRPC_INTERNAL, STR("cannot decompress message: invalid gzip data"));
        return false;
    }
}

/* Returns true if `read` is not a framing error. On a framing error, ends the call and returns false. */
static bool check_read_result(struct grpc_call *call, enum grpc_read read)
{
    switch (read) {
    case GRPC_READ_BAD_FLAG:
        grpc_finish(call, GRPC_INTERNAL, STR("message has an invalid compression flag"));
        return false;
    case GRPC_READ_TOO_LARGE:
        grpc_finish(call, GRPC_RESOURCE_EXHAUSTED, STR("message is larger than 64 KiB"));
        return false;
    default:
        return true;
    }
}

static const struct str truncated = STR_INIT("request ended with an incomplete message");

static void unary_call(struct grpc_state *state)
{
    struct grpc_call *call = &state->call;
    struct str message = state->message;
    if (!decompress(state, &message, state->compressed)) {
        return;
    }
    call->client_closed = true;
    /*
     * The request message has arrived, so replace the timeout for receiving it with the grpc-timeout
     * deadline.
     */
    grpc_call_set_timer(state, call->deadline);
    begin_callback(state);
    call->method->on_call(call, message);
    end_callback(state);
    /* Free the buffer now, because no more messages follow and the call may last a long time. */
    grpc_reader_fini(&state->reader);
    exchange_consumed(call->ex, state->unconsumed);
    state->unconsumed = 0;
}

static void unary_data(struct grpc_state *state, struct str piece, bool last)
{
    struct grpc_call *call = &state->call;
    state->unconsumed += (uint32_t)piece.n;
    if (piece.n > 0 && !state->has_message) {
        enum grpc_read read = grpc_reader_next(&state->reader, &piece, &state->message, &state->compressed);
        if (!check_read_result(call, read)) {
            return;
        }
        state->has_message = read == GRPC_READ_MESSAGE;
        if (state->has_message && !last && state->message.n > 0 && state->reader.n == 0) {
            /*
             * Copy the message. It points into the loop's read buffer, which is reused before the rest of the
             * request arrives.
             */
            state->message = arena_str(&call->ex->arena, state->message);
        }
    }
    /* The status codes for a wrong number of messages follow doc/statuscodes.md in the gRPC repository. */
    if (state->has_message && piece.n > 0) {
        grpc_finish(call, GRPC_UNIMPLEMENTED, STR("expected one request message, got several"));
    } else if (last && state->has_message) {
        unary_call(state);
    } else if (last && grpc_reader_partial(&state->reader)) {
        grpc_finish(call, GRPC_INTERNAL, truncated);
    } else if (last) {
        grpc_finish(call, GRPC_UNIMPLEMENTED, STR("expected one request message, got none"));
    }
}

/*
 * Corrects HTTP/2 flow control for a message whose size on the wire differs from its decoded size. Flow
 * control counts wire bytes, but the service acknowledges only the decoded size, in grpc_consumed(). Any
 * extra wire bytes are acknowledged now. Any extra decoded bytes are recorded, so that grpc_consumed() can
 * subtract them.
 */
static void adjust_flow_control(struct grpc_state *state, size_t wire, size_t message)
{
    if (wire >= message) {
        exchange_consumed(state->call.ex, wire - message);
    } else {
        state->inflated_excess += (uint32_t)(message - wire);
    }
}

static void deliver_message(struct grpc_state *state, struct str message, bool compressed)
{
    struct grpc_call *call = &state->call;
    size_t wire = GRPC_PREFIX_BYTES + message.n;
    if (!decompress(state, &message, compressed)) {
        return;
    }
    if (!call->is_expendable) {
        http_incomplete_forget(call->ex);
    }
    adjust_flow_control(state, wire, message.n);
    begin_callback(state);
    if (call->on_message != NULL) {
        call->on_message(call, message);
    } else {
        grpc_consumed(call, message.n);
    }
    end_callback(state);
}

static void stream_data(struct grpc_state *state, struct str piece, bool last)
{
    struct grpc_call *call = &state->call;
    while (!call->ended && piece.n > 0) {
        struct str message = {NULL, 0};
        bool compressed = false;
        enum grpc_read read = grpc_reader_next(&state->reader, &piece, &message, &compressed);
        if (!check_read_result(call, read)) {
            return;
        }
        if (read == GRPC_READ_MESSAGE) {
            deliver_message(state, message, compressed);
        }
    }
    if (!last || call->ended) {
        return;
    }
    if (grpc_reader_partial(&state->reader)) {
        grpc_finish(call, GRPC_INTERNAL, truncated);
        return;
    }
    call->client_closed = true;
    if (call->on_client_end != NULL) {
        call->on_client_end(call);
    }
}

static void on_data(struct exchange *ex, struct str piece, bool last)
{
    struct grpc_state *state = ex->user;
    if (state->call.ended) {
        return;
    }
    if (state->call.method->client_streams) {
        stream_data(state, piece, last);
    } else {
        unary_data(state, piece, last);
    }
}

static void on_writable(struct exchange *ex)
{
    struct grpc_state *state = ex->user;
    if (!state->call.ended && state->call.on_writable != NULL) {
        state->call.on_writable(&state->call);
    }
}

static void on_drain(struct exchange *ex)
{
    struct grpc_state *state = ex->user;
    struct grpc_call *call = &state->call;
    if (call->ended) {
        return;
    }
    if (call->on_drain != NULL) {
        call->on_drain(call);
    } else if (!ex->long_lived && (call->method->client_streams || call->method->server_streams)) {
        grpc_finish(call, GRPC_UNAVAILABLE, STR("connection is closing; reopen the stream"));
        grpc_call_notify_cancel(state);
    }
}

static void on_gone(struct exchange *ex)
{
    struct grpc_state *state = ex->user;
    if (!state->call.ended) {
        grpc_call_end(state);
        grpc_call_notify_cancel(state);
    }
}

/* --- request headers --- */

bool grpc_is_request(const struct exchange *ex)
{
    struct str type = ex->header[HTTP_CONTENT_TYPE];
    const struct str grpc = STR("application/grpc");
    if (type.n < grpc.n || !str_eq_nocase(str_from(type.p, grpc.n), grpc)) {
        return false;
    }
    /* Check the next character, so that "application/grpc-web", a different protocol, does not match. */
    return type.n == grpc.n || type.p[grpc.n] == '+' || type.p[grpc.n] == ';';
}

/*
 * gRPC requires "TE: trailers" as proof that no proxy in the path drops the trailers, which carry the status.
 */
static bool accepts_trailers(struct str te)
{
    struct str part = {NULL, 0};
    while (str_split(&te, ',', &part)) {
        if (str_eq_nocase(str_trim(part), STR("trailers"))) {
            return true;
        }
    }
    return false;
}

/* gRPC requires a POST over HTTP/2. For any other request, sends an HTTP error and returns true. */
static bool reject_bad_transport(struct exchange *ex)
{
    const struct http_field fields[] = {
        {STR("content-type"), STR("text/plain; charset=utf-8")},
        {STR("allow"), STR("POST")},
    };
    if (ex->version != 2) {
        exchange_respond(ex, 505, fields, 1, STR("gRPC requires HTTP/2\n"));
        return true;
    }
    if (ex->method != HTTP_METHOD_POST) {
        exchange_respond(ex, 405, fields, ARRAY_LENGTH(fields), STR("gRPC requires the POST method\n"));
        return true;
    }
    return false;
}

/*
 * Reads the method, deadline and encoding from the headers. On failure, ends the call with an error and
 * returns false.
 */
static bool read_head(struct grpc_state *state, const struct grpc_server *server)
{
    struct grpc_call *call = &state->call;
    struct exchange *ex = call->ex;
    call->method = find_method(server, ex->path);
    if (call->method == NULL) {
        grpc_finish(
            call, GRPC_UNIMPLEMENTED,
            arena_format(&ex->arena, "unknown method %.*s", (int)grpc_truncate(ex->path, 200).n, ex->path.p));
        return false;
    }
    if (!accepts_trailers(ex->header[HTTP_TE])) {
        grpc_finish(call, GRPC_INTERNAL, STR("missing header te: trailers"));
        return false;
    }
    struct str timeout = ex->header[HTTP_GRPC_TIMEOUT];
    if (timeout.p != NULL) {
        int64_t us = 0;
        if (grpc_timeout_us(timeout, &us) != EA_OK) {
            grpc_finish(call, GRPC_INTERNAL, STR("grpc-timeout is malformed"));
            return false;
        }
        call->deadline = mono_add_us(loop_now(ex->loop), us);
    }
    struct str encoding = ex->header[HTTP_GRPC_ENCODING];
    state->gzip = str_eq(encoding, STR("gzip"));
    if (encoding.p != NULL && !state->gzip && !str_eq(encoding, STR("identity"))) {
        state->advertise_encodings = true;
        grpc_finish(call, GRPC_UNIMPLEMENTED, STR("unsupported grpc-encoding; use identity or gzip"));
        return false;
    }
    return true;
}

/*
 * Frees the request's memory, which a long-running stream no longer needs. `state` is part of that memory and
 * becomes invalid. Returns a copy of `state`, which the caller must use from now on.
 */
static struct grpc_state *discard_request(struct grpc_state *state)
{
    struct exchange *ex = state->call.ex;
    struct grpc_state copy = *state;
    exchange_discard_request(ex);
    state = arena_alloc(&ex->arena, sizeof *state);
    *state = copy;
    ex->user = state;
    return state;
}

enum http_intake grpc_on_head(struct grpc_server *server, struct exchange *ex)
{
    if (reject_bad_transport(ex)) {
        return HTTP_DONE;
    }
    struct grpc_state *state = arena_zalloc(&ex->arena, sizeof *state);
    struct grpc_call *call = &state->call;
    call->ex = ex;
    call->server_user = server->user;
    call->deadline = MONO_NEVER;
    grpc_reader_init(&state->reader, GRPC_MESSAGE_BYTES_MAX);
    ex->user = state;
    ex->no_date = true;
    if (!read_head(state, server)) {
        return HTTP_DONE;
    }
    /* Advertise our encodings only to clients that advertised theirs. */
    state->advertise_encodings = ex->header[HTTP_GRPC_ACCEPT_ENCODING].p != NULL;
    if (call->method->server_streams) {
        state = discard_request(state);
        call = &state->call;
    }
    ex->on_data = on_data;
    ex->on_writable = on_writable;
    ex->on_drain = on_drain;
    ex->on_gone = on_gone;
    if (call->method->client_streams) {
        grpc_call_set_timer(state, call->deadline);
        call->method->on_call(call, (struct str){NULL, 0});
        return call->ended ? HTTP_DONE : HTTP_STREAM;
    }
    /* The request message must arrive within the time limit for a request body. */
    int64_t body_us = http_server_limits(ex->server)->body_us;
    struct mono message_deadline = body_us > 0 ? mono_add_us(loop_now(ex->loop), body_us) : MONO_NEVER;
    grpc_call_set_timer(state, mono_min(call->deadline, message_deadline));
    return HTTP_STREAM;
}
