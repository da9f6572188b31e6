/*
 * Parses server-sent events (HTML standard, 9.2) incrementally. This is the inverse of sse_encode(). The
 * caller owns the reader and uses it on one thread. It performs no I/O.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"
#include "http/sse.h"

/* The maximum size of an event or a line. */
#define SSE_READER_BYTES_MAX ((size_t)64 * 1024)

/* The parser's state. Zero it at the start of a stream. */
struct sse_reader {
    struct buf line;
    struct buf name;
    struct buf data;
    struct buf id;        /* The most recent event ID. It carries over to events that have none. */
    bool after_cr;        /* True if the last line ended with CR. If the next byte is LF, it is skipped. */
    bool past_first_line; /* True after the first line. Only the first line can have a byte order mark. */
};

void sse_reader_fini(struct sse_reader *reader);

/*
 * Parses more input and calls `event` for each complete event, which is valid only during the call. Stops if
 * the callback returns false. Returns EA_TOO_LARGE if an event exceeds SSE_READER_BYTES_MAX.
 */
enum err sse_reader_read(struct sse_reader *reader, struct str bytes,
                         bool (*event)(void *user, const struct sse_event *event), void *user);
