#include "http/fault.h"

#include <assert.h>
#include <stdio.h>

#include "base/mem.h"
#include "http/server.h"

/* `%` in a text stands for the limit that was broken. */
static const struct {
    int status;
    const char *text;
} faults[H1_FAULTS] = {
    [H1_FINE] = {200, "fine"},
    [H1_NOT_HTTP] = {400, "request is not HTTP; if the client uses TLS, connect to a TLS port"},
    [H1_BARE_LF] = {400, "invalid line ending: LF without CR"},
    [H1_BARE_CR] = {400, "invalid line ending: CR without LF"},
    [H1_FOLDED] = {400, "header line begins with whitespace; line folding is not supported"},
    [H1_EMPTY_LINES] = {400, "too many empty lines before the request"},
    [H1_LINE_TOO_LONG] = {414, "the request line is longer than % bytes"},
    [H1_FIELDS_TOO_LARGE] = {431, "the header fields are larger than % bytes"},
    [H1_TOO_MANY_FIELDS] = {431, "request has more than % header fields"},
    [H1_LISTS_TOO_LARGE] = {431, "combined values of repeated header fields are too large"},
    [H1_BAD_LINE] = {400, "malformed request line; expected METHOD TARGET HTTP/1.1"},
    [H1_BAD_TARGET] = {400, "the request target is not a path or an http URI"},
    [H1_BAD_VERSION] = {505,
                        "unsupported HTTP version; use HTTP/1.0, HTTP/1.1, or HTTP/2 with prior knowledge"},
    [H1_BAD_FIELD] = {400, "a header line is malformed"},
    [H1_BAD_LENGTH] = {400, "content-length must be a single decimal number"},
    [H1_LENGTH_AND_CODING] = {400, "content-length and transfer-encoding cannot be combined"},
    [H1_BAD_CODING] = {400, "transfer-encoding is malformed or does not end in chunked"},
    [H1_UNKNOWN_CODING] = {501, "unsupported transfer-encoding; only chunked is supported"},
    [H1_NO_HOST] = {400, "missing host header, which HTTP/1.1 requires"},
    [H1_BAD_HOST] = {400, "malformed host header"},
    [H1_TWO_HOSTS] = {400, "duplicate host header"},
    [H1_CONNECT] = {501, "CONNECT is not supported"},
    [H1_EXPECTATION] = {417, "unsupported expect header; only 100-continue is supported"},
    [H1_BODY_TOO_LARGE] = {413, "the body is larger than % bytes"},
    [H1_BAD_CHUNK] = {400, "the chunked body is malformed"},
    [H1_CHUNK_OVERHEAD] = {400, "the chunked body has more framing than content"},
    [H1_HEAD_LATE] = {408, "request headers were not received within % ms"},
    [H1_BODY_LATE] = {408, "request body was not received within % ms"},
    [H1_CUT_OFF] = {400, "request is incomplete"},
};

int h1_fault_status(enum h1_fault fault)
{
    assert((unsigned)fault < H1_FAULTS);
    return faults[fault].status;
}

const char *h1_fault_code(int status)
{
    if (status == 413 || status == 414 || status == 431) {
        return err_name(EA_TOO_LARGE);
    }
    return err_name(status == 408 ? EA_DEADLINE : EA_INVALID);
}

static uint64_t broken_limit(enum h1_fault fault, const struct http_limits *limits)
{
    switch (fault) {
    case H1_LINE_TOO_LONG:
        return limits->request_line_bytes;
    case H1_FIELDS_TOO_LARGE:
        return limits->header_bytes;
    case H1_TOO_MANY_FIELDS:
        return limits->header_count;
    case H1_BODY_TOO_LARGE:
        return limits->body_bytes;
    case H1_HEAD_LATE:
        return (uint64_t)limits->header_us / 1000;
    case H1_BODY_LATE:
        return (uint64_t)limits->body_us / 1000;
    default:
        return 0;
    }
}

size_t h1_fault_text(enum h1_fault fault, const struct http_limits *limits, char out[H1_FAULT_TEXT_BYTES])
{
    assert((unsigned)fault < H1_FAULTS);
    size_t n = 0;
    for (const char *c = faults[fault].text; *c != '\0'; c++) {
        assert(n + 20 < H1_FAULT_TEXT_BYTES);
        if (*c == '%') {
            n += str_from_u64(broken_limit(fault, limits), out + n);
        } else {
            out[n++] = *c;
        }
    }
    return n;
}

struct str h1_fault_body(enum h1_fault fault, const struct http_limits *limits, struct arena *arena)
{
    char text[H1_FAULT_TEXT_BYTES];
    size_t n = h1_fault_text(fault, limits, text);
    return arena_format(arena, "{\"code\":\"%s\",\"message\":\"%.*s\"}\n",
                        h1_fault_code(h1_fault_status(fault)), (int)n, text);
}
