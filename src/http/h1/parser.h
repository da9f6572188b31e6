/*
 * Parses HTTP/1.1 requests with llhttp, in three steps. The "head" is the request line and the headers.
 *
 *   h1_scan()        checks line endings and size limits as bytes arrive, and finds the end of the head
 *   h1_head_parse()  parses the head, once it is complete and contiguous
 *   h1_body_read()   decodes the body as it arrives
 *
 * Parsing only complete heads makes the result independent of how the input was split. The caller owns all
 * state, which needs no cleanup, and uses it on one thread. The parser performs no I/O.
 */
#pragma once

#include <llhttp.h>

#include "http/fault.h"
#include "http/server.h"

/* --- scanning --- */

/* The state of h1_scan(). Zero it to scan a request head, or set it to H1_SCAN_TRAILERS to scan trailers. */
struct h1_scan {
    uint32_t line;        /* The index of the current line. The request line is 0. */
    uint32_t line_bytes;  /* The length of the current line so far, without CRLF. */
    uint32_t field_bytes; /* The total size of the complete header lines, including CRLF. */
    uint8_t empty_lines;
    bool cr;   /* The last byte was a CR. */
    bool done; /* The empty line that ends the headers was seen. */
};

#define H1_SCAN_TRAILERS ((struct h1_scan){.line = 1})

/* The number of empty lines tolerated before a request line. RFC 9112, 2.2 recommends at least one. */
#define H1_EMPTY_LINES_MAX 4

/*
 * Scans more input and returns the number of bytes consumed. Scanning stops at the end of the headers, which
 * sets scan->done. It also stops at an error, which sets *fault.
 */
size_t h1_scan(struct h1_scan *scan, const struct http_limits *limits, const uint8_t *bytes, size_t n,
               enum http_fault *fault);

/* Returns true if `c` is allowed in a method or a header name (RFC 9110, 5.6.2). */
bool h1_is_token_char(uint8_t c);

/* --- the head --- */

struct h1_head {
    enum http_method method;
    struct str path; /* Starts with '/', or is "*". */
    struct str query;
    struct str host; /* From the request target if that is an absolute URI, otherwise from the Host header. */
    struct str expect; /* The Expect header. p is NULL if it is absent. */
    uint64_t length;   /* The Content-Length, or 0. */
    bool chunked;
    bool keep_alive;
    uint8_t minor; /* 0 for HTTP/1.0, 1 for HTTP/1.1. */
};

/*
 * Parses a head that h1_scan() has accepted, including its final empty line. Headers listed in headers.def
 * are stored in `header`, which must be zeroed. The resulting strings point into `bytes`, except that
 * repeated headers are joined in the arena. Initializes `llhttp` for h1_body_read().
 */
enum http_fault h1_head_parse(struct h1_head *head, llhttp_t *llhttp, const uint8_t *bytes, size_t n,
                              struct str header[HTTP_HEADER_COUNT], struct arena *arena);

/* --- the body --- */

typedef enum http_fault h1_on_piece(void *user, struct str piece);

struct h1_body {
    uint64_t remaining; /* Fixed-length body: the number of bytes still expected. */
    /*
     * For a chunked body, the number of content bytes still allowed. A larger chunk is rejected as soon as
     * its size is known.
     */
    uint64_t allowance;
    uint64_t content;    /* Chunked body: the number of content bytes so far. */
    uint64_t overhead;   /* Chunked body: the bytes of chunk sizes, extensions and line endings so far. */
    struct h1_scan scan; /* Scans the trailers. */
    bool chunked;
    bool in_trailers;
    bool done;
};

/*
 * Prepares to read the body that `head` announces. To limit the size of a chunked body, lower `allowance`
 * afterward.
 */
void h1_body_init(struct h1_body *body, const struct h1_head *head);

/*
 * Decodes more of the body and passes the content to on_piece. Trailers are validated and discarded.
 *
 * Returns the number of bytes consumed. Decoding stops at the end of the body, which sets body->done. It also
 * stops at an error or when on_piece returns a fault, which sets *fault.
 */
size_t h1_body_read(struct h1_body *body, llhttp_t *llhttp, const struct http_limits *limits,
                    const uint8_t *bytes, size_t n, h1_on_piece *on_piece, void *user,
                    enum http_fault *fault);
