/*
 * Server-sent events (HTML standard, 9.2) from the bytes of a stream, in whatever pieces they arrive: the other side of
 * sse_encode(). Deciding code.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"
#include "base/error.h"
#include "http/sse.h"

/* An event, or a line, may have so many bytes. */
#define SSE_READER_BYTES_MAX ((size_t)64 * 1024)

/* Zeroed: at the beginning of a stream. */
struct sse_reader {
    struct buf line;
    struct buf name;
    struct buf data;
    struct buf id;        /* of the last event that had one */
    bool after_cr;        /* an LF belongs to the line that is over */
    bool past_first_line; /* its first line is over */
};

void sse_reader_fini(struct sse_reader *reader);

/* Each event goes to `event`, valid during the call; false: no more of them. EA_TOO_LARGE. */
enum err sse_reader_read(struct sse_reader *reader, struct str bytes,
                         bool (*event)(void *user, const struct sse_event *event), void *user) EA_MUST_CHECK;
