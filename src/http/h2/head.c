/* Stores HTTP/2 request headers in the exchange, and enforces the header limits. */
#include "http/h2/h2.h"

#include <string.h>

/* The overhead that each header adds to the size of a header list (RFC 9113, 6.5.2). */
#define FIELD_OVERHEAD_BYTES 32

/* Stores a header value in the exchange. Returns the number of arena bytes used. */
static size_t add_field(struct exchange *ex, enum http_header id, struct str value)
{
    struct str *slot = &ex->header[id];
    if (slot->p == NULL) {
        *slot = arena_str(&ex->arena, value);
        return value.n;
    }
    /* Repeated headers are joined into a comma-separated list (RFC 9110, 5.3). */
    const struct str comma = STR(", ");
    size_t n = slot->n + comma.n + value.n;
    char *joined = arena_alloc(&ex->arena, n);
    memcpy(joined, slot->p, slot->n);
    memcpy(joined + slot->n, comma.p, comma.n);
    if (value.n > 0) {
        memcpy(joined + slot->n + comma.n, value.p, value.n);
    }
    *slot = str_from(joined, n);
    return n;
}

static size_t set_path(struct exchange *ex, struct str value)
{
    ex->path = arena_str(&ex->arena, value);
    const char *mark = memchr(ex->path.p, '?', ex->path.n);
    if (mark != NULL) {
        size_t n = (size_t)(mark - ex->path.p);
        ex->query = str_from(mark + 1, ex->path.n - n - 1);
        ex->path.n = n;
    }
    return value.n;
}

static size_t set_field(struct h2_stream *stream, struct str name, struct str value)
{
    struct exchange *ex = &stream->ex;
    if (name.n > 0 && name.p[0] == ':') {
        if (str_eq(name, STR(":method"))) {
            ex->method = http_method_find(value);
            stream->head_only = ex->method == HTTP_METHOD_HEAD;
        } else if (str_eq(name, STR(":path"))) {
            return set_path(ex, value);
        } else if (str_eq(name, STR(":authority"))) {
            ex->host = arena_str(&ex->arena, value);
            return value.n;
        }
        return 0;
    }
    enum http_header id = http_header_find(name);
    if (id != HTTP_HEADER_COUNT) {
        return add_field(ex, id, value);
    }
    if (ex->host.p == NULL && str_eq(name, STR("host"))) {
        ex->host = arena_str(&ex->arena, value);
        return value.n;
    }
    if (str_eq(name, STR("expect"))) {
        stream->awaits_continue = str_eq_nocase(value, STR("100-continue"));
    }
    return 0;
}

int h2_head_field(nghttp2_session *session, const nghttp2_frame *frame, nghttp2_rcbuf *name,
                  nghttp2_rcbuf *value, uint8_t flags, void *user)
{
    (void)flags;
    struct h2_conn *conn = user;
    struct h2_stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (stream == NULL) {
        return 0;
    }
    const struct http_limits *limits = http_server_limits(conn->http.server);
    nghttp2_vec name_bytes = nghttp2_rcbuf_get_buf(name);
    nghttp2_vec value_bytes = nghttp2_rcbuf_get_buf(value);
    stream->header_count++;
    stream->header_bytes += (uint32_t)(name_bytes.len + value_bytes.len + FIELD_OVERHEAD_BYTES);
    if (stream->header_bytes > H2_HEADER_EXCESS * limits->header_bytes) {
        h2_conn_set_violation(conn, H2_TOO_MANY_HEADERS);
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (stream->header_bytes > limits->header_bytes) {
        stream->fault = FAULT_FIELDS_TOO_LARGE;
    } else if (stream->header_count > limits->header_count) {
        stream->fault = FAULT_TOO_MANY_FIELDS;
    } else if (stream->fault == FAULT_NONE && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        size_t stored = set_field(stream, str_from(name_bytes.base, name_bytes.len),
                                  str_from(value_bytes.base, value_bytes.len));
        stream->head_bytes += (uint32_t)stored;
        conn->head_bytes += stored;
        h2_stream_update_size(stream);
        if (stream->head_bytes > limits->header_bytes || conn->head_bytes > H2_HEADS_BYTES_MAX) {
            stream->fault = FAULT_FIELDS_TOO_LARGE;
        }
    }
    return 0;
}
