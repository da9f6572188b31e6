/*
 * Measures the head of a request (or the trailers of a chunked body) as its bytes arrive: every line ends in
 * CRLF, and CR and LF are nowhere else; the limits hold; where is the empty line? Deciding code.
 *
 * The head is parsed only when it is whole and in one piece. So slices need not be glued together, and a
 * request means the same however its bytes were cut. RFC 9112, 2.2 lets a server take a bare LF for a line's
 * end; we don't, since another server on the way may not (request smuggling, RFC 9112, 11.2).
 */
#pragma once

#include <llhttp.h>

#include "http/fault.h"
#include "http/server.h"

/* --- scanning --- */

/* All zero: before the request line. H1_SCAN_TRAILERS: no request line. */
struct h1_scan {
    uint32_t line;        /* complete lines; 0: in the request line */
    uint32_t line_bytes;  /* of the current one, without its end */
    uint32_t field_bytes; /* of the complete field lines, with their ends */
    uint8_t empty_lines;  /* before the request line */
    bool cr;              /* the last byte was a CR */
    bool done;            /* the empty line was seen */
};

#define H1_SCAN_TRAILERS ((struct h1_scan){.line = 1})

/* Empty lines before a request line that are forgiven (RFC 9112, 2.2 asks for one). */
#define H1_EMPTY_LINES_MAX 4

/* Looks at n more bytes. Returns how many belong here: all, unless scan->done was set, or *fault by what
 * comes behind them. */
size_t h1_scan(struct h1_scan *scan, const struct http_limits *limits, const uint8_t *bytes, size_t n,
               enum http_fault *fault);

/* What methods and field names are made of (RFC 9110, 5.6.2). */
bool h1_is_token_char(uint8_t c);

/* --- the head --- */

struct h1_head {
    enum http_method method;
    struct str path; /* begins with '/', or is "*" */
    struct str query;
    struct str host;   /* of the target if that names one, else of the host field */
    struct str expect; /* p NULL: not there */
    uint64_t length;   /* of the body, when it is not chunked */
    bool chunked;
    bool keep_alive;
    uint8_t minor; /* HTTP/1.minor */
};

/*
 * Parses a head that h1_scan() found whole: n bytes up to and with the empty line. Slices point into `bytes`.
 * The fields that the service looks at go to `header` (all zero before); one that came several times is
 * joined in the arena.
 */
enum http_fault h1_head_parse(struct h1_head *head, llhttp_t *llhttp, const uint8_t *bytes, size_t n,
                              struct str header[HTTP_HEADERS], struct arena *arena);

/* --- the body --- */

typedef enum http_fault h1_on_piece(void *user, struct str piece);

struct h1_body {
    uint64_t remaining;  /* not chunked: what is still to come */
    uint64_t allowance;  /* chunked: for content that may still be announced; more is refused at once */
    uint64_t content;    /* chunked: bytes of content so far, */
    uint64_t overhead;   /* and of sizes, extensions and line ends */
    struct h1_scan scan; /* the trailers */
    bool chunked;
    bool in_trailers;
    bool done;
};

/* As the head says that the body comes, and of any length. The caller's memory, nothing to free. */
void h1_body_init(struct h1_body *body, const struct h1_head *head);

/*
 * Takes bytes and gives the pieces of the content among them to on_piece, whose fault ends it. Returns how
 * many bytes it took: all, unless body->done or *fault was set. Trailers are checked and forgotten.
 */
size_t h1_body_read(struct h1_body *body, llhttp_t *llhttp, const struct http_limits *limits,
                    const uint8_t *bytes, size_t n, h1_on_piece *on_piece, void *user,
                    enum http_fault *fault);
