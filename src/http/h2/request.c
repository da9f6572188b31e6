/*
 * The request side of HTTP/2: nghttp2's callbacks, which turn incoming frames into exchanges. h2.h has an
 * overview.
 */
#include "http/h2/h2.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "http/incomplete.h"
#include "net/tls/tls.h"

#define BODY_BYTES_FIRST 1024
/*
 * How much of blocked responses counts as incomplete. This covers the pages that need no credentials, and
 * leaves room for large listings on a slow network.
 */
#define BLOCKED_STREAM_BYTES ((size_t)8 * 1024)
#define BLOCKED_CONN_BYTES   (H2_PENDING_BYTES_HIGH / 2)

/* --- stream life cycle --- */

static struct h2_stream *stream_new(struct h2_conn *conn, int32_t id)
{
    struct http2_shared *shared = conn->shared;
    struct h2_stream *stream = slab_alloc(&shared->exchanges);
    *stream = (struct h2_stream){.memory = slab_alloc(&shared->requests)};
    memset(stream->memory, 0, offsetof(struct h2_request_memory, block));
    struct exchange *ex = &stream->ex;
    ex->ops = &h2_exchange_ops;
    ex->server = conn->http.server;
    ex->loop = shared->loop;
    ex->version = 2;
    ex->secure = stream_is_tls(conn->http.stream);
    ex->peer = conn->http.peer;
    ex->stream = conn->http.stream;
    ex->conn_caller = &conn->http.caller;
    ex->names = tls_stream_names(conn->http.stream);
    ex->header = stream->memory->header;
    arena_init(&ex->arena, stream->memory->block, sizeof stream->memory->block);
    stream->conn = conn;
    stream->id = id;
    stream->opened = h2_conn_now(conn);
    list_insert(&conn->streams, &stream->conn_link);
    conn->n_streams++;
    exchange_hold(ex); /* The connection's own reference, which h2_stream_detach() releases. */
    http_incomplete_track(&conn->http, ex, 0);
    return stream;
}

static void track_stream(struct h2_stream *stream, size_t response_bytes)
{
    size_t body_bytes = stream->body_bytes > 0 ? BODY_BYTES_FIRST / 2 + stream->body_bytes : 0;
    http_incomplete_track(&stream->conn->http, &stream->ex, stream->head_bytes + body_bytes + response_bytes);
}

void h2_stream_update_size(struct h2_stream *stream)
{
    if (stream->ex.incomplete.conn != NULL) {
        track_stream(stream, 0);
    }
}

void h2_conn_track_blocked(struct h2_conn *conn)
{
    bool has_many = conn->n_finishing > HTTP_INCOMPLETE_BULK; /* A few large downloads are normal. */
    if (!has_many && !h2_conn_congested(conn)) {
        return;
    }
    size_t response_bytes = 0;
    for (struct list *at = conn->streams.next; at != &conn->streams; at = at->next) {
        struct h2_stream *stream = CONTAINER_OF(at, struct h2_stream, conn_link);
        if (stream->input == H2_IN_WAIT_END || (has_many && stream->finishing)) {
            size_t bytes = stream->out_n < BLOCKED_STREAM_BYTES ? stream->out_n : BLOCKED_STREAM_BYTES;
            response_bytes += bytes;
            track_stream(stream, response_bytes <= BLOCKED_CONN_BYTES ? bytes : 0);
        }
    }
}

/* --- the queue of waiting requests --- */

static void waiting_add(struct h2_conn *conn, struct h2_stream *stream)
{
    conn->shared->n_waiting++;
    stream->next = NULL;
    if (conn->waiting != NULL) {
        conn->last_waiting->next = stream;
    } else {
        conn->waiting = stream;
    }
    conn->last_waiting = stream;
}

/*
 * Removes a stream from the queue. The linear search is cheap, because streams normally leave from the front.
 * A stream leaves from the middle only if the connection is closing or the client reset the stream. guard.c
 * limits such resets.
 */
static void waiting_remove(struct h2_conn *conn, struct h2_stream *stream)
{
    struct h2_stream *before = NULL;
    conn->shared->n_waiting--;
    for (struct h2_stream *at = conn->waiting; at != stream; at = at->next) {
        before = at;
    }
    if (before != NULL) {
        before->next = stream->next;
    } else {
        conn->waiting = stream->next;
    }
    if (conn->last_waiting == stream) {
        conn->last_waiting = before;
    }
}

static void unlink_stream(struct h2_conn *conn, struct h2_stream *stream)
{
    list_remove(&stream->conn_link);
    if (stream->queued_writable) {
        struct h2_stream **at = &conn->writable;
        while (*at != stream) {
            at = &(*at)->next;
        }
        *at = stream->next;
    }
    if (conn->chunk_owner == stream) {
        conn->chunk_owner = NULL;
    }
    if (stream->input == H2_IN_WAIT || stream->input == H2_IN_WAIT_END) {
        waiting_remove(conn, stream);
    }
    conn->n_streams--;
    conn->n_finishing -= stream->finishing;
    conn->head_bytes -= stream->head_bytes;
    conn->pending_bytes -= stream->out_n - stream->out_at;
}

void h2_conn_consume(struct h2_conn *conn, size_t n)
{
    conn->withheld += n;
    if (conn->withheld > 0 && conn->pending_bytes <= H2_PENDING_BYTES_HIGH && !conn->closing) {
        int rv = nghttp2_session_consume_connection(conn->nghttp2, conn->withheld);
        assert(rv == 0);
        conn->withheld = 0;
    }
}

void h2_stream_detach(struct h2_stream *stream)
{
    struct h2_conn *conn = stream->conn;
    unlink_stream(conn, stream);
    h2_conn_consume(conn, stream->unconsumed);
    stream->unconsumed = 0;
    stream->conn = NULL;
    if (conn->n_streams == 0 && !conn->closing) {
        conn->idle_since = h2_conn_now(conn);
        int64_t idle_us = http_server_limits(conn->http.server)->idle_us;
        if (idle_us > 0) {
            h2_timer_arm(conn, mono_add_us(conn->idle_since, idle_us));
        }
    }
    struct exchange *ex = &stream->ex;
    http_exchange_detach(ex);
    if (!ex->finished && !ex->gone) {
        http_exchange_gone(ex);
    }
    exchange_release(ex);
}

void h2_stream_reject(struct h2_stream *stream, enum http_fault fault)
{
    struct exchange *ex = &stream->ex;
    struct http_server *server = ex->server;
    if (stream->input != H2_IN_END) {
        stream->input = H2_IN_DISCARD;
    }
    if (!ex->started && !ex->gone) {
        const struct http_field type = {STR("content-type"), HTTP_FAULT_TYPE};
        h2_exchange_ops.respond(ex, http_fault_status(fault), &type, 1,
                                http_fault_body(fault, http_server_limits(server), &ex->arena));
        /*
         * The server has responded in place of the handler. Notify the handler as if the client had
         * disconnected.
         */
        http_exchange_gone(ex);
    }
    http_server_count_rejection(server);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct h2_conn *conn = user;
    conn->head_since = h2_conn_now(conn);
    h2_timer_arm(conn, mono_add_us(conn->head_since, http_server_limits(conn->http.server)->header_us));
    if (frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    conn->last_stream = frame->hd.stream_id;
    struct h2_stream *stream = stream_new(conn, frame->hd.stream_id);
    return nghttp2_session_set_stream_user_data(session, frame->hd.stream_id, stream);
}

/* --- receiving a request --- */

/* Calls the handler's on_head, which decides how the body is received. */
static void dispatch_head(struct h2_conn *conn, struct h2_stream *stream)
{
    struct exchange *ex = &stream->ex;
    ex->arrived = h2_conn_now(conn);
    stream->opened = ex->arrived;
    const struct http_limits *limits = http_server_limits(conn->http.server);
    void *handler_user = NULL;
    const struct http_handler *handler = http_server_handler(conn->http.server, &handler_user);
    switch (handler->on_head(ex, handler_user)) {
    case HTTP_BUFFER:
        stream->input = H2_IN_BUFFER;
        if (limits->body_us > 0) {
            h2_timer_arm(conn, mono_add_us(stream->opened, limits->body_us));
        }
        break;
    case HTTP_STREAM:
        stream->input = H2_IN_STREAM;
        break;
    case HTTP_DONE:
        stream->input = H2_IN_DISCARD;
        break;
    }
}

/* Sends "100 Continue" if the client requested it and has not started sending the body (RFC 9110, 10.1.1). */
static void send_continue(struct h2_stream *stream)
{
    bool wants = stream->awaits_continue && stream->body_bytes == 0 &&
                 (stream->input == H2_IN_BUFFER || stream->input == H2_IN_STREAM);
    if (!wants || stream->ex.started) {
        return;
    }
    const nghttp2_nv status = {
        .name = (uint8_t *)":status", .namelen = 7, .value = (uint8_t *)"100", .valuelen = 3};
    int rv =
        nghttp2_submit_headers(stream->conn->nghttp2, NGHTTP2_FLAG_NONE, stream->id, NULL, &status, 1, NULL);
    assert(rv == 0);
    h2_conn_flush_later(stream->conn);
}

static void on_head_complete(struct h2_conn *conn, struct h2_stream *stream)
{
    struct exchange *ex = &stream->ex;
    if (stream->fault != FAULT_NONE) {
        h2_stream_reject(stream, (enum http_fault)stream->fault);
        return;
    }
    bool asterisk = ex->method == HTTP_METHOD_OPTIONS && str_eq(ex->path, STR("*"));
    if (ex->path.n == 0 || (ex->path.p[0] != '/' && !asterisk)) {
        h2_stream_reject(stream, FAULT_BAD_TARGET);
        return;
    }
    /*
     * After a pause of the process, the client may have timed out already. Its RST_STREAM would then follow
     * this request in the input. So after a pause, a state-changing request is queued until the rest of the
     * input has been read.
     */
    bool stale = !http_method_is_safe(ex->method) && stream_input_is_stale(conn->http.stream);
    conn->maybe_abandoned = conn->maybe_abandoned || stale;
    if (stale || conn->waiting != NULL || h2_conn_congested(conn)) {
        stream->input = H2_IN_WAIT;
        waiting_add(conn, stream);
        return;
    }
    dispatch_head(conn, stream);
    send_continue(stream);
}

static void append_body(struct h2_request_memory *memory, struct str piece)
{
    if (memory->body.n + piece.n > memory->body.cap) {
        size_t cap = memory->body.cap > 0 ? memory->body.cap : BODY_BYTES_FIRST;
        while (cap < memory->body.n + piece.n) {
            cap *= 2;
        }
        memory->body.bytes = mem_realloc(memory->body.bytes, cap);
        memory->body.cap = cap;
    }
    memcpy(memory->body.bytes + memory->body.n, piece.p, piece.n);
    memory->body.n += piece.n;
}

static void deliver_piece(struct h2_conn *conn, struct h2_stream *stream, struct str piece, bool last)
{
    stream->ex.arrived = h2_conn_now(conn);
    if (!stream->ex.finished && stream->ex.on_data != NULL) {
        stream->ex.on_data(&stream->ex, piece, last);
    }
}

void h2_conn_deliver_chunk(struct h2_conn *conn)
{
    struct h2_stream *stream = conn->chunk_owner;
    if (stream == NULL) {
        return;
    }
    conn->chunk_owner = NULL;
    struct str piece = conn->chunk;
    if (stream->input == H2_IN_WAIT) {
        /*
         * Do not reopen the flow-control window. The window limits how much body a queued request can buffer.
         */
        append_body(stream->memory, piece);
    } else if (stream->input == H2_IN_BUFFER) {
        append_body(stream->memory, piece);
        /*
         * Reopen only the stream's flow-control window, so that the rest of the body can arrive. The
         * connection's window is reopened after the request has been handled. That window therefore limits
         * the total size of all buffered bodies.
         */
        int rv = nghttp2_session_consume_stream(conn->nghttp2, stream->id, piece.n);
        assert(rv == 0);
    } else if (stream->input == H2_IN_STREAM) {
        deliver_piece(conn, stream, piece, false);
    } else {
        h2_conn_consume(conn, stream->unconsumed);
        stream->unconsumed = 0;
    }
}

static void on_body_complete(struct h2_conn *conn, struct h2_stream *stream)
{
    struct exchange *ex = &stream->ex;
    ex->arrived = h2_conn_now(conn);
    bool chunk = conn->chunk_owner == stream;
    /*
     * stream->memory is not NULL here. Only exchange_discard_request() frees it early, and handlers never
     * call that function for a buffered body.
     */
    struct h2_request_memory *memory = stream->memory;
    if (chunk && memory->body.n == 0) {
        ex->body = conn->chunk;
    } else {
        if (chunk) {
            append_body(memory, conn->chunk);
        }
        ex->body = str_from(memory->body.bytes, memory->body.n);
    }
    /*
     * The headers are in the arena and stay valid after the handler returns, but the body does not. The
     * request is therefore stable only if it has no body.
     */
    ex->stable = ex->body.n == 0;
    if (chunk) {
        conn->chunk_owner = NULL;
    }
    void *handler_user = NULL;
    const struct http_handler *handler = http_server_handler(conn->http.server, &handler_user);
    /* Even if the handler responds, `stream` stays valid until nghttp2 closes it. */
    handler->on_request(ex, handler_user);
    mem_free(memory->body.bytes);
    memory->body.bytes = NULL;
    h2_conn_consume(conn, stream->unconsumed);
    stream->unconsumed = 0;
}

/* Handles the END_STREAM flag: the request is complete. */
static void input_ended(struct h2_conn *conn, struct h2_stream *stream)
{
    uint8_t previous = stream->input;
    http_incomplete_forget(&stream->ex);
    if (previous == H2_IN_WAIT) {
        h2_conn_deliver_chunk(conn);
        stream->input = H2_IN_WAIT_END;
        return;
    }
    stream->input = H2_IN_END;
    switch (previous) {
    case H2_IN_BUFFER:
        on_body_complete(conn, stream);
        break;
    case H2_IN_STREAM: {
        struct str piece = {"", 0};
        if (conn->chunk_owner == stream) {
            conn->chunk_owner = NULL;
            piece = conn->chunk;
        }
        deliver_piece(conn, stream, piece, true);
        break;
    }
    default:
        break;
    }
}

static bool reject_if_too_large(struct h2_conn *conn, struct h2_stream *stream)
{
    if (stream->input != H2_IN_BUFFER ||
        stream->body_bytes <= http_server_limits(conn->http.server)->body_bytes) {
        return false;
    }
    h2_conn_consume(conn, stream->unconsumed);
    stream->unconsumed = 0;
    h2_stream_reject(stream, FAULT_BODY_TOO_LARGE);
    return true;
}

/*
 * Passes a queued request to the handler. The body that arrived while the request was queued is delivered as
 * one piece.
 */
static void dispatch_waiting(struct h2_conn *conn, struct h2_stream *stream)
{
    bool complete = stream->input == H2_IN_WAIT_END;
    char *bytes = stream->memory->body.bytes;
    struct str piece = {bytes, stream->memory->body.n};
    stream->memory->body.bytes = NULL;
    stream->memory->body.n = 0;
    stream->memory->body.cap = 0;
    dispatch_head(conn, stream);
    if (!complete) {
        send_continue(stream);
    }
    if (piece.n > 0 && !reject_if_too_large(conn, stream)) {
        conn->chunk = piece;
        conn->chunk_owner = stream;
    }
    if (complete) {
        input_ended(conn, stream);
    }
    h2_conn_deliver_chunk(conn);
    mem_free(bytes);
}

/*
 * Returns true if the queued requests must not be dispatched yet.
 *
 * A client that closed its sending side during a pause of the process may have disconnected. To test that,
 * this function sends a PING and delays the requests by HTTP_PROBE_US. A disconnected client replies with a
 * TCP reset.
 */
static bool must_delay_requests(struct h2_conn *conn)
{
    struct mono now = h2_conn_now(conn);
    if (conn->maybe_abandoned && stream_has_ended(conn->http.stream)) {
        int rv = nghttp2_submit_ping(conn->nghttp2, NGHTTP2_FLAG_NONE, NULL);
        assert(rv == 0);
        conn->dispatch_after = mono_add_us(now, HTTP_PROBE_US);
        h2_conn_flush_later(conn);
    }
    conn->maybe_abandoned = false;
    if (mono_before(now, conn->dispatch_after)) {
        h2_timer_arm(conn, conn->dispatch_after);
        return true;
    }
    return false;
}

void h2_request_run_waiting(struct h2_conn *conn)
{
    assert(!conn->in_session);
    if (conn->waiting == NULL || must_delay_requests(conn)) {
        return;
    }
    while (conn->waiting != NULL && !h2_conn_congested(conn)) {
        struct h2_stream *stream = conn->waiting;
        waiting_remove(conn, stream);
        dispatch_waiting(conn, stream);
    }
}

static int on_data_chunk(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes, size_t n,
                         void *user)
{
    (void)flags;
    struct h2_conn *conn = user;
    struct h2_stream *stream = nghttp2_session_get_stream_user_data(session, id);
    if (stream == NULL || stream->input == H2_IN_DISCARD || stream->ex.finished) {
        /*
         * Discard the data. Reopen the connection's flow-control window but not the stream's, so that the
         * client soon has to stop sending on this stream.
         */
        h2_conn_consume(conn, n);
        return 0;
    }
    h2_conn_deliver_chunk(conn);
    stream->body_bytes += n;
    stream->unconsumed += n;
    h2_stream_update_size(stream);
    if (reject_if_too_large(conn, stream)) {
        return 0;
    }
    /*
     * Do not copy the data yet. It is usually the whole body, which on_frame() can pass to the handler
     * directly.
     */
    conn->chunk = str_from(bytes, n);
    conn->chunk_owner = stream;
    return 0;
}

/* --- frames --- */

static int check_violation(struct h2_conn *conn, enum h2_violation violation)
{
    if (violation == H2_NO_VIOLATION) {
        return 0;
    }
    h2_conn_set_violation(conn, violation);
    return NGHTTP2_ERR_CALLBACK_FAILURE;
}

static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *hd, void *user)
{
    (void)session;
    struct h2_conn *conn = user;
    if (hd->type != NGHTTP2_CONTINUATION) {
        conn->head_since = MONO_NEVER;
    }
    if (hd->type == NGHTTP2_RST_STREAM) {
        return 0; /* on_frame() counts resets once the frame is complete. */
    }
    return check_violation(conn,
                           h2_guard_frame(&conn->guard, hd->type, hd->flags, hd->length, h2_conn_now(conn)));
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct h2_conn *conn = user;
    switch (frame->hd.type) {
    case NGHTTP2_HEADERS:
    case NGHTTP2_DATA: {
        bool head = frame->hd.type == NGHTTP2_HEADERS;
        if (head) {
            conn->head_since = MONO_NEVER;
        }
        struct h2_stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
        if (stream == NULL) {
            return 0;
        }
        bool ends = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
        if (head && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
            stream->awaits_continue = stream->awaits_continue && !ends;
            on_head_complete(conn, stream);
        }
        if (ends) {
            input_ended(conn, stream);
        }
        return 0;
    }
    case NGHTTP2_SETTINGS:
        conn->has_settings = true;
        return 0;
    case NGHTTP2_PING:
        if ((frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
            h2_on_ping_ack(conn, frame->ping.opaque_data);
            return 0;
        }
        return check_violation(conn, h2_guard_ping(&conn->guard, h2_conn_now(conn)));
    case NGHTTP2_RST_STREAM:
        return check_violation(conn, h2_guard_reset(&conn->guard, h2_conn_now(conn)));
    default:
        return 0;
    }
}

/* Cancels the header timeout after an invalid frame. nghttp2 sends the RST_STREAM or GOAWAY by itself. */
static int on_invalid_frame(nghttp2_session *session, const nghttp2_frame *frame, int reason, void *user)
{
    (void)session;
    (void)frame;
    (void)reason;
    struct h2_conn *conn = user;
    conn->head_since = MONO_NEVER;
    return 0;
}

static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct h2_conn *conn = user;
    switch (frame->hd.type) {
    case NGHTTP2_HEADERS:
    case NGHTTP2_DATA: {
        h2_guard_response_sent(&conn->guard);
        if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) {
            return 0;
        }
        struct h2_stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
        if (stream != NULL && stream->input != H2_IN_END) {
            /*
             * The response ended before the request did. Reset the stream so that the client stops sending
             * (RFC 9113, 8.1).
             */
            return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                             NGHTTP2_NO_ERROR);
        }
        return 0;
    }
    case NGHTTP2_RST_STREAM: {
        struct h2_stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
        if (frame->rst_stream.error_code != NGHTTP2_NO_ERROR && (stream == NULL || !stream->reset_by_us)) {
            return check_violation(conn, h2_guard_reset(&conn->guard, h2_conn_now(conn)));
        }
        return 0;
    }
    case NGHTTP2_GOAWAY:
        if (frame->goaway.error_code != NGHTTP2_NO_ERROR) {
            http_server_count_rejection(conn->http.server);
        } else {
            h2_on_goaway_sent(conn);
        }
        return 0;
    default:
        return 0;
    }
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t code, void *user)
{
    (void)code;
    (void)user;
    struct h2_stream *stream = nghttp2_session_get_stream_user_data(session, id);
    if (stream != NULL) {
        stream->ex.closed_by_client = stream->ex.closed_by_client || !stream->reset_by_us;
        h2_stream_detach(stream);
    }
    return 0;
}

void h2_request_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks, on_begin_frame);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback2(callbacks, h2_head_field);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data_chunk);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(callbacks, on_invalid_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
}
