/*
 * Sends the responses of a streaming call as server-sent events. It runs on the call's worker thread, and
 * keeps its state in the call's arena.
 */
#pragma once

#include "api/call/call.h"

/* Returns whether the Accept header lists text/event-stream, as it does for a browser's EventSource. */
bool sse_call_is_requested(const struct exchange *ex);

/*
 * Copies the Last-Event-ID header of a reconnecting client into the request. Returns EA_INVALID if the value
 * is invalid.
 */
enum err sse_call_read(ProtobufCMessage *request, const struct exchange *ex, struct arena *arena,
                       struct error *error);

/*
 * Implements call_protocol.send_event for REST. The first event begins the response and starts the
 * keepalives.
 */
size_t sse_call_send(struct api_call *call, struct str packed, struct str event);

/* Ends a response that sse_call_send() has begun. An error is sent as a final event. */
void sse_call_end(struct api_call *call, enum err err, struct str message);
