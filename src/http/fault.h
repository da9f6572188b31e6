/*
 * The protocol errors for which the server rejects a request, with their statuses and messages. Most apply
 * only to HTTP/1.1. The functions keep no state, so any thread can call them. They write their results to the
 * caller's buffer or arena.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"

struct http_limits;

enum http_fault : uint8_t {
    FAULT_NONE,
    FAULT_NOT_HTTP,
    FAULT_LONE_LF,
    FAULT_LONE_CR,
    FAULT_FOLDED,
    FAULT_EMPTY_LINES,
    FAULT_LINE_TOO_LONG,
    FAULT_FIELDS_TOO_LARGE,
    FAULT_TOO_MANY_FIELDS,
    FAULT_LISTS_TOO_LARGE,
    FAULT_BAD_LINE,
    FAULT_BAD_TARGET,
    FAULT_BAD_VERSION,
    FAULT_BAD_FIELD,
    FAULT_BAD_LENGTH,
    FAULT_LENGTH_AND_CODING,
    FAULT_BAD_CODING,
    FAULT_UNKNOWN_CODING,
    FAULT_NO_HOST,
    FAULT_BAD_HOST,
    FAULT_TWO_HOSTS,
    FAULT_CONNECT,
    FAULT_EXPECTATION,
    FAULT_BODY_TOO_LARGE,
    FAULT_BAD_CHUNK,
    FAULT_CHUNK_OVERHEAD,
    FAULT_HEAD_TIMEOUT,
    FAULT_BODY_TIMEOUT,
    FAULT_INCOMPLETE,
    FAULT_TOO_MANY_INCOMPLETE,
    FAULT_COUNT
};

int http_fault_status(enum http_fault fault);
/* Returns the `code` field of the error body for this HTTP status. */
const char *http_fault_code(int status);

/*
 * http_fault_text() writes the error message to `out` and returns its length. If the fault is an exceeded
 * limit, the message includes the limit's value. The message is ASCII and needs no JSON escaping.
 */
#define HTTP_FAULT_TEXT_BYTES 160
size_t http_fault_text(enum http_fault fault, const struct http_limits *limits,
                       char out[HTTP_FAULT_TEXT_BYTES]);

/* The content type of the error body that http_fault_body() returns. */
#define HTTP_FAULT_TYPE STR("application/json; charset=utf-8")
struct str http_fault_body(enum http_fault fault, const struct http_limits *limits, struct arena *arena);
