/*
 * Writes HTTP/1.1 responses: the implementation of struct exchange_ops. h1.c describes the connection's
 * states.
 */
#include <assert.h>

#include "base/mem.h"
#include "base/slab.h"
#include "http/h1/h1.h"

/* The largest output that is assembled in one contiguous buffer instead of being written piece by piece. */
#define COALESCE_BYTES ((size_t)8 * 1024)

/* An upper bound on the size of the status line and the date, framing and connection headers. */
#define FIXED_BYTES 192

const size_t http1_exchange_bytes = sizeof(struct h1_exchange);

static struct h1_exchange *hx_of(struct exchange *ex)
{
    return CONTAINER_OF(ex, struct h1_exchange, ex);
}

static void hx_free(struct h1_exchange *hx)
{
    struct slab *slab = http_server_exchanges(hx->ex.server);
    arena_reset(&hx->ex.arena);
    slab_free(slab, hx);
}

void h1_detach_exchange(struct h1_conn *h1)
{
    struct h1_exchange *hx = h1->hx;
    if (hx == NULL) {
        return;
    }
    h1->hx = NULL;
    hx->h1 = NULL;
    http_exchange_detach(&hx->ex);
    if (!hx->ex.finished) {
        http_exchange_gone(&hx->ex);
    } else if (hx->ex.holds == 0) {
        hx_free(hx);
    }
}

static void hx_released(struct exchange *ex)
{
    struct h1_exchange *hx = hx_of(ex);
    if (hx->h1 == NULL) {
        hx_free(hx);
    }
}

/* --- the response head --- */

struct str h1_reason(int status)
{
    static const struct {
        int status;
        const char *text;
    } reasons[] = {
        {100, "Continue"},
        {200, "OK"},
        {201, "Created"},
        {202, "Accepted"},
        {204, "No Content"},
        {304, "Not Modified"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {406, "Not Acceptable"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {412, "Precondition Failed"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {415, "Unsupported Media Type"},
        {417, "Expectation Failed"},
        {429, "Too Many Requests"},
        {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"},
        {501, "Not Implemented"},
        {503, "Service Unavailable"},
        {504, "Gateway Timeout"},
        {505, "HTTP Version Not Supported"},
    };
    for (size_t i = 0; i < ARRAY_LENGTH(reasons); i++) {
        if (reasons[i].status == status) {
            return str_of(reasons[i].text);
        }
    }
    return STR("");
}

bool h1_status_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

static char *put(char *out, struct str s)
{
    if (s.n > 0) {
        memcpy(out, s.p, s.n);
    }
    return out + s.n;
}

size_t h1_response_max_bytes(const struct h1_response *response)
{
    size_t capacity = FIXED_BYTES;
    for (size_t i = 0; i < response->n_fields; i++) {
        capacity += response->fields[i].name.n + response->fields[i].value.n + 4;
    }
    return capacity;
}

static char *put_status(char *out, int status)
{
    if (status == 200) {
        return put(out, STR(H1_RESPONSE_PREFIX "200 OK\r\n"));
    }
    assert(status >= 100 && status <= 999);
    out = put(out, STR(H1_RESPONSE_PREFIX));
    out += str_from_u64((uint64_t)status, out);
    *out++ = ' ';
    out = put(out, h1_reason(status));
    return put(out, STR("\r\n"));
}

static char *put_framing(char *out, const struct h1_response *response)
{
    if (!h1_status_has_body(response->status) || response->framing == H1_BY_CLOSE) {
        return out;
    }
    if (response->framing == H1_BY_CHUNKS) {
        return put(out, STR("transfer-encoding: chunked\r\n"));
    }
    out = put(out, STR("content-length: "));
    out += str_from_u64(response->length, out);
    return put(out, STR("\r\n"));
}

size_t h1_response_write(const struct h1_response *response, char *out)
{
    char *at = put_status(out, response->status);
    at = put(at, STR("date: "));
    at = put(at, response->date);
    at = put(at, STR("\r\n"));
    for (size_t i = 0; i < response->n_fields; i++) {
        at = put(at, response->fields[i].name);
        at = put(at, STR(": "));
        at = put(at, response->fields[i].value);
        at = put(at, STR("\r\n"));
    }
    at = put_framing(at, response);
    if (response->close) {
        at = put(at, STR("connection: close\r\n"));
    } else {
        at = put(at, STR("connection: keep-alive\r\n"));
        if (response->keep_alive_s > 0) {
            at = put(at, STR("keep-alive: timeout="));
            at += str_from_u64(response->keep_alive_s, at);
            at = put(at, STR("\r\n"));
        }
    }
    at = put(at, STR("\r\n"));
    return (size_t)(at - out);
}

/* --- exchange operations --- */

/*
 * Returns the timeout for the Keep-Alive header. It is slightly shorter than the real idle timeout, so that
 * the client does not send a request just as the server closes.
 */
static uint32_t keep_alive_s(const struct h1_conn *h1)
{
    int64_t idle_us = h1_limits(h1)->h1_idle_us;
    return (uint32_t)((idle_us - idle_us / 15) / 1000000);
}

/* Writes the response head, and also the body if it is small. Returns the number of body bytes written. */
static size_t write_head(struct h1_conn *h1, struct h1_response *response, struct str body)
{
    if (h1->conn.draining || h1->conn.caller.exceeded_limit != NULL || h1->hx->awaits_continue) {
        h1->keep_alive = false;
    }
    response->date = http_server_date(h1->conn.server);
    response->close = !h1->keep_alive;
    response->keep_alive_s = keep_alive_s(h1);
    size_t capacity = h1_response_max_bytes(response);
    assert(capacity <= COALESCE_BYTES);
    size_t coalesced = capacity + body.n <= COALESCE_BYTES ? body.n : 0;
    size_t reserved;
    char *out = (char *)stream_reserve(h1->conn.stream, capacity + coalesced, &reserved);
    size_t n = h1_response_write(response, out);
    /* h1_start_probe() has already sent "HTTP/1.1 ", so remove it from the status line. */
    if (h1->hx->prefix_sent) {
        n -= sizeof H1_RESPONSE_PREFIX - 1;
        memmove(out, out + sizeof H1_RESPONSE_PREFIX - 1, n);
    }
    if (coalesced > 0) {
        memcpy(out + n, body.p, coalesced);
    }
    stream_commit(h1->conn.stream, n + coalesced);
    return coalesced;
}

static void write_response(struct h1_conn *h1, int status, const struct http_field *fields, size_t n,
                           struct str body)
{
    struct h1_response response = {
        .status = status, .framing = H1_BY_LENGTH, .length = body.n, .fields = fields, .n_fields = n};
    if (!h1_status_has_body(status) || h1->hx->ex.method == HTTP_METHOD_HEAD) {
        body.n = 0;
    }
    size_t wrote = write_head(h1, &response, body);
    if (wrote < body.n) {
        stream_write(h1->conn.stream, body.p + wrote, body.n - wrote);
    }
}

void h1_reject(struct h1_conn *h1, enum http_fault fault)
{
    struct exchange *ex = &h1->hx->ex;
    bool started = ex->started;
    bool partial = started && !ex->finished;
    h1->keep_alive = false;
    if (!started) {
        const struct http_field type = {STR("content-type"), HTTP_FAULT_TYPE};
        write_response(h1, http_fault_status(fault), &type, 1,
                       http_fault_body(fault, h1_limits(h1), &ex->arena));
    }
    if (partial) {
        h1_abort(h1); /* Reset, so that the client cannot mistake the partial response for a complete one. */
    } else {
        h1_close(h1);
    }
    h1_detach_exchange(h1);
    http_server_count_rejection(h1->conn.server);
}

static void hx_refuse(struct exchange *ex)
{
    h1_reject(hx_of(ex)->h1, FAULT_TOO_MANY_INCOMPLETE);
}

static void hx_respond(struct exchange *ex, int status, const struct http_field *fields, size_t n,
                       struct str body)
{
    struct h1_exchange *hx = hx_of(ex);
    struct h1_conn *h1 = hx->h1;
    hx->discard = true;
    write_response(h1, status, fields, n, body);
    h1_complete_if_finished(h1);
}

static void hx_start(struct exchange *ex, int status, const struct http_field *fields, size_t n)
{
    struct h1_exchange *hx = hx_of(ex);
    if (hx->minor == 0) {
        hx->framing = H1_BY_CLOSE;
        hx->h1->keep_alive = false;
    } else {
        hx->framing = H1_BY_CHUNKS;
    }
    struct h1_response response = {.status = status, .framing = hx->framing, .fields = fields, .n_fields = n};
    write_head(hx->h1, &response, STR(""));
    if (!h1_status_has_body(status) || ex->method == HTTP_METHOD_HEAD) {
        /*
         * This response must have no body. H1_BY_LENGTH makes hx_write() discard whatever the handler writes.
         */
        hx->framing = H1_BY_LENGTH;
    }
}

/* Writes one chunk in chunked transfer encoding (RFC 9112, 7.1). */
static void write_chunk(struct stream *stream, struct str bytes)
{
    char size[16 + 2];
    size_t at = sizeof size;
    size[--at] = '\n';
    size[--at] = '\r';
    for (size_t n = bytes.n; n > 0; n >>= 4) {
        size[--at] = "0123456789abcdef"[n & 15];
    }
    size_t size_bytes = sizeof size - at;
    if (bytes.n > COALESCE_BYTES) {
        stream_write(stream, size + at, size_bytes);
        stream_write(stream, bytes.p, bytes.n);
        stream_write(stream, "\r\n", 2);
        return;
    }
    size_t capacity;
    uint8_t *out = stream_reserve(stream, size_bytes + bytes.n + 2, &capacity);
    memcpy(out, size + at, size_bytes);
    memcpy(out + size_bytes, bytes.p, bytes.n);
    out[size_bytes + bytes.n] = '\r';
    out[size_bytes + bytes.n + 1] = '\n';
    stream_commit(stream, size_bytes + bytes.n + 2);
}

static size_t hx_write(struct exchange *ex, struct str bytes)
{
    struct h1_exchange *hx = hx_of(ex);
    struct stream *stream = hx->h1->conn.stream;
    if (bytes.n > 0 && hx->framing == H1_BY_CLOSE) {
        stream_write(stream, bytes.p, bytes.n);
    } else if (bytes.n > 0 && hx->framing == H1_BY_CHUNKS) {
        /* The condition excludes empty writes, because a chunk of size 0 would end the response. */
        write_chunk(stream, bytes);
    }
    return stream_backlog(stream);
}

static void hx_finish(struct exchange *ex, const struct http_field *trailers, size_t n)
{
    (void)trailers;
    (void)n;
    struct h1_exchange *hx = hx_of(ex);
    struct h1_conn *h1 = hx->h1;
    hx->discard = true;
    if (!ex->started) {
        write_response(h1, 200, NULL, 0, STR(""));
    } else if (hx->framing == H1_BY_CHUNKS) {
        stream_write(h1->conn.stream, "0\r\n\r\n", 5);
    }
    h1_complete_if_finished(h1);
}

static void hx_set_ack_timeout(struct exchange *ex, int64_t ms)
{
    stream_set_ack_timeout(hx_of(ex)->h1->conn.stream, ms);
}

const struct exchange_ops h1_exchange_ops = {
    .start = hx_start,
    .respond = hx_respond,
    .write = hx_write,
    .finish = hx_finish,
    .set_ack_timeout = hx_set_ack_timeout,
    .refuse = hx_refuse,
    .released = hx_released,
};
