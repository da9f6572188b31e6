/*
 * Parses an HTTP/1.1 response incrementally, with llhttp in strict mode. Interim (1xx) responses are skipped.
 * The caller owns the parser and uses it on one thread. It performs no I/O and allocates nothing.
 */
#pragma once

#include <llhttp.h>

#include "base/error.h"

#define HTTP_RESPONSE_TEXT_BYTES 64
#define HTTP_STATUS_PREFIX_BYTES 12 /* The length of "HTTP/1.1 200". */

struct http_response_parser {
    /* --- results --- */
    int status;                          /* 0 until all headers have arrived. */
    char type[HTTP_RESPONSE_TEXT_BYTES]; /* The Content-Type, truncated if necessary. */
    bool complete;
    bool keep_alive; /* The response is complete, and the connection can be reused. */

    /* --- private --- */
    llhttp_t llhttp;
    char name[HTTP_RESPONSE_TEXT_BYTES]; /* The current header name, truncated if necessary. */
    size_t name_bytes;
    size_t type_bytes;
    bool in_value;
    /* The start of the status line, for http_response_parser_read_status(). */
    char line[HTTP_STATUS_PREFIX_BYTES];
    size_t line_bytes;
    void (*piece)(void *user, struct str piece);
    void *user;
};

/* `piece` receives the body as it arrives. It must not free the parser. */
void http_response_parser_init(struct http_response_parser *parser,
                               void (*piece)(void *user, struct str piece), void *user);

/*
 * Parses more input. Returns EA_PROTOCOL if it is not valid HTTP. Must not be called after an error or once
 * the response is complete.
 */
enum err http_response_parser_read(struct http_response_parser *parser, struct str bytes);

/*
 * An alternative to http_response_parser_read() for callers that need only the status code. Sets `complete`
 * as soon as the status code has arrived. The rest of the response is not validated.
 */
enum err http_response_parser_read_status(struct http_response_parser *parser, struct str bytes);

/*
 * Call this when the server has closed the connection, which ends a body that has no declared length. Returns
 * EA_CLOSED if the response is incomplete.
 */
enum err http_response_parser_finish(struct http_response_parser *parser);
