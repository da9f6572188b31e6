/*
 * A server's answer over HTTP/1.1, as it arrives: llhttp reads it, strictly. Interim answers (1xx) are skipped. Deciding
 * code; no allocation.
 */
#pragma once

#include <stdalign.h>
#include <stdbool.h>

#include "base/error.h"

#define H1_REPLY_PARSER_BYTES 96
#define H1_REPLY_WORD_BYTES   64
#define H1_REPLY_LINE_BYTES   12 /* "HTTP/1.1 200" */

struct h1_reply {
    /* --- the answer --- */
    int status;                     /* 0 until the head is complete */
    char type[H1_REPLY_WORD_BYTES]; /* content-type, what fits of it */
    bool over;                      /* all of it has arrived */
    bool stays;                     /* and the connection may have another request */

    /* --- its own --- */
    alignas(8) unsigned char parser[H1_REPLY_PARSER_BYTES];
    char name[H1_REPLY_WORD_BYTES]; /* of the field that arrives, what fits of it */
    size_t name_bytes;
    size_t type_bytes;
    bool in_value;
    char line[H1_REPLY_LINE_BYTES]; /* of h1_reply_glance() */
    size_t line_bytes;
    void (*piece)(void *user, struct str piece);
    void *user;
};

/* Pieces of the body go to `piece`, which must not free the reply. */
void h1_reply_init(struct h1_reply *reply, void (*piece)(void *user, struct str piece), void *user);

/* The next bytes; none after an error or when it is over. EA_PROTOCOL: this is no answer. */
enum err h1_reply_read(struct h1_reply *reply, struct str bytes) EA_MUST_CHECK;

/*
 * Instead of h1_reply_read(), where the status is all that matters: it is set, and the answer is over, as soon as its first
 * line says so, however odd the rest may be.
 */
enum err h1_reply_glance(struct h1_reply *reply, struct str bytes) EA_MUST_CHECK;

/* The server has ended its side, which ends a body without length. EA_CLOSED: something is missing. */
enum err h1_reply_end(struct h1_reply *reply) EA_MUST_CHECK;
