/* Turns HTTP/1.1 input into exchanges and calls the handler. h1.c describes the connection's states. */
#include <assert.h>

#include "base/slab.h"
#include "http/h1/h1.h"
#include "http/incomplete.h"
#include "net/tls/tls.h"

/* The minimum size of the buffer for a request that arrives in several reads. */
#define INPUT_BUFFER_MIN_BYTES 512

static void hx_new(struct h1_conn *h1)
{
    struct http_server *server = h1->conn.server;
    struct h1_exchange *hx = slab_alloc(http_server_exchanges(server));
    memset(hx, 0, offsetof(struct h1_exchange, memory));
    arena_init(&hx->ex.arena, hx->memory, sizeof hx->memory);
    hx->ex.ops = &h1_exchange_ops;
    hx->ex.header = hx->header;
    hx->ex.server = server;
    hx->ex.loop = h1_loop(h1);
    hx->ex.version = 1;
    hx->ex.secure = stream_is_tls(h1->conn.stream);
    hx->ex.peer = h1->conn.peer;
    hx->ex.stream = h1->conn.stream;
    hx->ex.conn_caller = &h1->conn.caller;
    hx->ex.names = tls_stream_names(h1->conn.stream);
    hx->h1 = h1;
    h1->hx = hx;
}

/* --- the request head --- */

/* Appends bytes to hx->input_buffer. `hint` is the expected total size, or 0 if that is unknown. */
static void buffer_input(struct h1_exchange *hx, const void *bytes, size_t n, size_t hint)
{
    if (hx->input_bytes + n > hx->input_capacity) {
        size_t capacity = hx->input_capacity * 2;
        if (capacity < INPUT_BUFFER_MIN_BYTES) {
            capacity = INPUT_BUFFER_MIN_BYTES;
        }
        if (capacity < hint) {
            capacity = hint;
        }
        if (capacity < hx->input_bytes + n) {
            capacity = hx->input_bytes + n;
        }
        char *bigger = arena_alloc(&hx->ex.arena, capacity);
        if (hx->input_bytes > 0) {
            memcpy(bigger, hx->input_buffer, hx->input_bytes);
        }
        hx->input_buffer = bigger;
        hx->input_capacity = capacity;
    }
    memcpy(hx->input_buffer + hx->input_bytes, bytes, n);
    hx->input_bytes += n;
}

static void body_end(struct h1_conn *h1);

/* Calls the handler's on_head for a parsed head, and prepares to read the body. */
static void head_end(struct h1_conn *h1, const struct h1_head *head)
{
    struct h1_exchange *hx = h1->hx;
    struct exchange *ex = &hx->ex;
    ex->method = head->method;
    ex->path = head->path;
    ex->query = head->query;
    ex->host = head->host;
    ex->arrived = loop_now(ex->loop);
    hx->minor = head->minor;
    h1->keep_alive = head->keep_alive;
    h1_body_init(&hx->body, head);
    sm_move(&h1->state, H1_BODY);
    h1_set_deadline(h1, h1_limits(h1)->body_us);
    if (head->expect.p != NULL) { /* "100-continue" is the only defined expectation (RFC 9110, 10.1.1). */
        if (!str_eq_nocase(head->expect, STR("100-continue"))) {
            h1_reject(h1, FAULT_EXPECTATION);
            return;
        }
        hx->awaits_continue = !hx->body.done;
    }

    void *user;
    const struct http_handler *handler = http_server_handler(h1->conn.server, &user);
    h1->in_handler = true;
    enum http_intake intake = handler->on_head(ex, user);
    h1->in_handler = false;
    assert(intake != HTTP_STREAM);
    hx->discard = intake == HTTP_DONE || ex->finished;
    if (!hx->discard && head->length > h1_limits(h1)->body_bytes) {
        h1_reject(h1, FAULT_BODY_TOO_LARGE);
        return;
    }
    if (intake == HTTP_BUFFER) {
        hx->body.allowance = h1_limits(h1)->body_bytes;
    }
    if (hx->awaits_continue && !hx->discard) {
        hx->awaits_continue = false;
        stream_write(h1->conn.stream, "HTTP/1.1 100 Continue\r\n\r\n", 25);
    }
    if (hx->body.done) {
        body_end(h1);
    }
}

static size_t read_head(struct h1_conn *h1, const uint8_t *bytes, size_t n)
{
    struct h1_exchange *hx = h1->hx;
    const struct http_limits *limits = h1_limits(h1);
    enum http_fault fault;
    size_t used = h1_scan(&hx->scan, limits, bytes, n, &fault);
    if (fault == FAULT_NONE && !hx->scan.done) {
        buffer_input(hx, bytes, used, 0);
        h1_arm_timer(h1);
        return used;
    }
    struct h1_head head;
    if (fault == FAULT_NONE) {
        const uint8_t *head_start = bytes;
        size_t head_bytes = used;
        if (hx->input_bytes > 0) {
            buffer_input(hx, bytes, used, 0);
            head_start = (const uint8_t *)hx->input_buffer;
            head_bytes = hx->input_bytes;
            /* The body needs a new buffer, because the parsed head points into this one. */
            hx->input_buffer = NULL;
            hx->input_bytes = hx->input_capacity = 0;
            hx->ex.stable = true;
        }
        hx->head_bytes = head_bytes;
        fault = h1_head_parse(&head, &hx->llhttp, head_start, head_bytes, hx->ex.header, &hx->ex.arena);
    }
    if (fault != FAULT_NONE) {
        h1_reject(h1, fault);
    } else {
        head_end(h1, &head);
    }
    return used;
}

/* --- the body --- */

static enum http_fault on_body_piece(void *user, struct str piece)
{
    struct h1_conn *h1 = user;
    struct h1_exchange *hx = h1->hx;
    struct exchange *ex = &hx->ex;
    size_t received = hx->discard ? hx->discarded : hx->input_bytes;
    if (received + piece.n > h1_limits(h1)->body_bytes) {
        return FAULT_BODY_TOO_LARGE;
    }
    if (hx->discard) {
        hx->discarded += piece.n;
    } else if (!hx->body.chunked && hx->body.remaining == 0 && hx->input_bytes == 0) {
        ex->body = piece; /* The whole body is in the read buffer, so it need not be copied. */
        ex->stable = false;
    } else {
        size_t hint = hx->body.chunked ? 0 : piece.n + (size_t)hx->body.remaining;
        buffer_input(hx, piece.p, piece.n, hint);
    }
    return FAULT_NONE;
}

void h1_dispatch(struct h1_conn *h1)
{
    void *user;
    const struct http_handler *handler = http_server_handler(h1->conn.server, &user);
    h1->in_handler = true;
    handler->on_request(&h1->hx->ex, user);
    h1->in_handler = false;
    h1_complete_if_finished(h1);
}

/* Handles the end of the request body by dispatching the request, unless it already has a response. */
static void body_end(struct h1_conn *h1)
{
    struct h1_exchange *hx = h1->hx;
    struct exchange *ex = &hx->ex;
    http_incomplete_forget(ex);
    sm_move(&h1->state, H1_RESPONSE);
    h1->deadline = MONO_NEVER;
    ex->arrived = loop_now(ex->loop);
    if (hx->input_bytes > 0) {
        ex->body = str_from(hx->input_buffer, hx->input_bytes);
    }
    if (hx->discard) {
        h1_complete_if_finished(h1);
    } else if (!h1_start_probe(h1)) {
        h1_dispatch(h1);
    }
}

static size_t read_body(struct h1_conn *h1, const uint8_t *bytes, size_t n)
{
    struct h1_exchange *hx = h1->hx;
    enum http_fault fault;
    size_t used = h1_body_read(&hx->body, &hx->llhttp, h1_limits(h1), bytes, n, on_body_piece, h1, &fault);
    if (fault != FAULT_NONE) {
        h1_reject(h1, fault);
    } else if (hx->body.done) {
        body_end(h1);
    }
    return used;
}

/* --- the read loop --- */

static bool is_congested(const struct h1_conn *h1)
{
    return stream_backlog(h1->conn.stream) > STREAM_HIGH_BYTES;
}

/* Returns the length of the leading empty lines, which a server ignores between requests (RFC 9112, 2.2). */
static size_t skip_empty_lines(const uint8_t *bytes, size_t n)
{
    size_t at = 0;
    while (n - at >= 2 && bytes[at] == '\r' && bytes[at + 1] == '\n') {
        at += 2;
    }
    return at;
}

size_t h1_read(struct h1_conn *h1, const uint8_t *bytes, size_t n)
{
    size_t at = 0;
    while (at < n) {
        switch (h1_state(h1)) {
        case H1_IDLE:
            if (is_congested(h1)) {
                return at;
            }
            at += skip_empty_lines(bytes + at, n - at);
            if (at < n) {
                hx_new(h1);
                sm_move(&h1->state, H1_HEAD);
                h1_set_deadline(h1, h1_limits(h1)->header_us);
            }
            break;
        case H1_HEAD:
            at += read_head(h1, bytes + at, n - at);
            break;
        case H1_BODY:
            at += read_body(h1, bytes + at, n - at);
            break;
        case H1_RESPONSE:
            /*
             * Consume any empty lines that follow the request. Unparsed input pauses reading, and a paused
             * connection cannot detect that the client has disconnected.
             */
            return at + skip_empty_lines(bytes + at, n - at);
        case H1_CLOSING:
        default:
            return n;
        }
    }
    /*
     * If the body is still incomplete, start its timeout, and copy the headers before the next read
     * overwrites the shared buffer.
     */
    if (h1_state(h1) == H1_BODY) {
        h1_arm_timer(h1);
        if (!h1->hx->discard) {
            exchange_keep(&h1->hx->ex);
        }
    }
    if (h1_state(h1) == H1_HEAD || h1_state(h1) == H1_BODY) {
        http_incomplete_track(&h1->conn, &h1->hx->ex, h1->hx->head_bytes + h1->hx->input_capacity);
    }
    return at;
}
