/*
 * A server's answer over HTTP/1.1, as it arrives: llhttp reads it, strictly. Interim answers (1xx) are skipped. Deciding
 * code; no allocation.
 */
#pragma once

#include <stdalign.h>
#include <stdbool.h>

#include "base/error.h"

#define H1_REPLY_PARSER_BYTES    96
#define HTTP_RESPONSE_TEXT_BYTES 64
#define HTTP_STATUS_PREFIX_BYTES 12 /* "HTTP/1.1 200" */

struct http_response_parser {
    /* --- the answer --- */
    int status;                          /* 0 until the head is complete */
    char type[HTTP_RESPONSE_TEXT_BYTES]; /* content-type, what fits of it */
    bool complete;                       /* all of it has arrived */
    bool keep_alive;                     /* and the connection may have another request */

    /* --- its own --- */
    alignas(8) unsigned char llhttp[H1_REPLY_PARSER_BYTES];
    char name[HTTP_RESPONSE_TEXT_BYTES]; /* of the field that arrives, what fits of it */
    size_t name_bytes;
    size_t type_bytes;
    bool in_value;
    char line[HTTP_STATUS_PREFIX_BYTES]; /* of http_response_parser_read_status() */
    size_t line_bytes;
    void (*piece)(void *user, struct str piece);
    void *user;
};

/* Pieces of the body go to `piece`, which must not free the reply. */
void http_response_parser_init(struct http_response_parser *parser,
                               void (*piece)(void *user, struct str piece), void *user);

/* The next bytes; none after an error or when it is over. EA_PROTOCOL: this is no answer. */
enum err http_response_parser_read(struct http_response_parser *parser, struct str bytes) EA_MUST_CHECK;

/*
 * Instead of http_response_parser_read(), where the status is all that matters: it is set, and the answer is over, as soon as its first
 * line says so, however odd the rest may be.
 */
enum err http_response_parser_read_status(struct http_response_parser *parser,
                                          struct str bytes) EA_MUST_CHECK;

/* The server has ended its side, which ends a body without length. EA_CLOSED: something is missing. */
enum err http_response_parser_finish(struct http_response_parser *parser) EA_MUST_CHECK;
