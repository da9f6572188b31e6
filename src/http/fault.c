#include "http/fault.h"

#include <assert.h>
#include <stdio.h>

#include "base/mem.h"
#include "http/server.h"

/* http_fault_text() replaces `%` in a message with the limit that was exceeded. */
static const struct {
    int status;
    const char *text;
} faults[FAULT_COUNT] = {
    [FAULT_NONE] = {200, "fine"},
    [FAULT_NOT_HTTP] = {400, "request is not HTTP; if the client uses TLS, connect to a TLS port"},
    [FAULT_LONE_LF] = {400, "invalid line ending: LF without CR"},
    [FAULT_LONE_CR] = {400, "invalid line ending: CR without LF"},
    [FAULT_FOLDED] = {400, "header line begins with whitespace; line folding is not supported"},
    [FAULT_EMPTY_LINES] = {400, "too many empty lines before the request"},
    [FAULT_LINE_TOO_LONG] = {414, "the request line is longer than % bytes"},
    [FAULT_FIELDS_TOO_LARGE] = {431, "the header fields are larger than % bytes"},
    [FAULT_TOO_MANY_FIELDS] = {431, "request has more than % header fields"},
    [FAULT_LISTS_TOO_LARGE] = {431, "combined values of repeated header fields are too large"},
    [FAULT_BAD_LINE] = {400, "malformed request line; expected METHOD TARGET HTTP/1.1"},
    [FAULT_BAD_TARGET] = {400, "the request target is not a path or an http URI"},
    [FAULT_BAD_VERSION] =
        {505, "unsupported HTTP version; use HTTP/1.0, HTTP/1.1, or HTTP/2 with prior knowledge"},
    [FAULT_BAD_FIELD] = {400, "a header line is malformed"},
    [FAULT_BAD_LENGTH] = {400, "content-length must be a single decimal number"},
    [FAULT_LENGTH_AND_CODING] = {400, "content-length and transfer-encoding cannot be combined"},
    [FAULT_BAD_CODING] = {400, "transfer-encoding is malformed or does not end in chunked"},
    [FAULT_UNKNOWN_CODING] = {501, "unsupported transfer-encoding; only chunked is supported"},
    [FAULT_NO_HOST] = {400, "missing host header, which HTTP/1.1 requires"},
    [FAULT_BAD_HOST] = {400, "malformed host header"},
    [FAULT_TWO_HOSTS] = {400, "duplicate host header"},
    [FAULT_CONNECT] = {501, "CONNECT is not supported"},
    [FAULT_EXPECTATION] = {417, "unsupported expect header; only 100-continue is supported"},
    [FAULT_BODY_TOO_LARGE] = {413, "the body is larger than % bytes"},
    [FAULT_BAD_CHUNK] = {400, "the chunked body is malformed"},
    [FAULT_CHUNK_OVERHEAD] = {400, "the chunked body has more framing than content"},
    [FAULT_HEAD_TIMEOUT] = {408, "request headers were not received within % ms"},
    [FAULT_BODY_TIMEOUT] = {408, "request body was not received within % ms"},
    [FAULT_INCOMPLETE] = {400, "request is incomplete"},
    [FAULT_TOO_MANY_INCOMPLETE] = {503, "too many incomplete requests; retry"},
};

int http_fault_status(enum http_fault fault)
{
    assert((unsigned)fault < FAULT_COUNT);
    return faults[fault].status;
}

const char *http_fault_code(int status)
{
    if (status == 413 || status == 414 || status == 431) {
        return err_name(EA_TOO_LARGE);
    }
    return err_name(status == 408 ? EA_DEADLINE : status == 503 ? EA_UNAVAILABLE : EA_INVALID);
}

static uint64_t broken_limit(enum http_fault fault, const struct http_limits *limits)
{
    switch (fault) {
    case FAULT_LINE_TOO_LONG:
        return limits->request_line_bytes;
    case FAULT_FIELDS_TOO_LARGE:
        return limits->header_bytes;
    case FAULT_TOO_MANY_FIELDS:
        return limits->header_count;
    case FAULT_BODY_TOO_LARGE:
        return limits->body_bytes;
    case FAULT_HEAD_TIMEOUT:
        return (uint64_t)limits->header_us / 1000;
    case FAULT_BODY_TIMEOUT:
        return (uint64_t)limits->body_us / 1000;
    default:
        return 0;
    }
}

size_t http_fault_text(enum http_fault fault, const struct http_limits *limits,
                       char out[HTTP_FAULT_TEXT_BYTES])
{
    assert((unsigned)fault < FAULT_COUNT);
    size_t n = 0;
    for (const char *c = faults[fault].text; *c != '\0'; c++) {
        assert(n + 20 < HTTP_FAULT_TEXT_BYTES);
        if (*c == '%') {
            n += str_from_u64(broken_limit(fault, limits), out + n);
        } else {
            out[n++] = *c;
        }
    }
    return n;
}

struct str http_fault_body(enum http_fault fault, const struct http_limits *limits, struct arena *arena)
{
    char text[HTTP_FAULT_TEXT_BYTES];
    size_t n = http_fault_text(fault, limits, text);
    return arena_format(arena, "{\"code\":\"%s\",\"message\":\"%.*s\"}\n",
                        http_fault_code(http_fault_status(fault)), (int)n, text);
}
