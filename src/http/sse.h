/*
 * Sends server-sent events (HTML standard, 9.2) on an exchange, from its loop's thread. All data is copied,
 * and no state is kept. The caller handles slow clients by checking the returned backlog; see
 * exchange_write().
 *
 *   sse_start(ex);
 *   backlog = sse_send(ex, &(struct sse_event){.id = id, .data = json});
 *   ...
 *   exchange_finish(ex, NULL, 0);
 */
#pragma once

#include "base/buf.h"
#include "http/exchange.h"

/*
 * How often an idle stream repeats its state. Spring WebFlux buffers keepalives until an empty line, and fails when
 * its buffer is full, by default after 46 days.
 */
#define SSE_IDLE_MAX_US INT64_C(86400000000)

struct sse_event {
    struct str id;   /* Optional. Must not contain CR, LF or NUL. */
    struct str name; /* Optional event type. Clients default to "message". */
    struct str data; /* Each line is sent as a separate "data:" field. */
};

/* Appends the event in wire format. The client receives all line endings in `data` as LF. */
void sse_encode(struct buf *out, const struct sse_event *event);

/* Starts a text/event-stream response, with headers that disable caching and proxy buffering. */
void sse_start(struct exchange *ex);

/* Sends an event. Returns the output backlog in bytes. */
size_t sse_send(struct exchange *ex, const struct sse_event *event);
/* Sends a comment line, which clients ignore, so that proxies do not time out. Returns the output backlog. */
size_t sse_send_keepalive(struct exchange *ex);
/* Sends a keepalive and an empty line, for a stream that has no event to repeat. Returns the output backlog. */
size_t sse_send_separator(struct exchange *ex);

/* Returns the Last-Event-ID header that a reconnecting client sends, or an empty string. */
struct str sse_last_id(const struct exchange *ex);
