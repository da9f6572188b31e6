/* Sends the responses of a streaming call as server-sent events. */
#pragma once

#include "api/call/call.h"

/* Whether the client asks for server-sent events: browsers' EventSource does. */
bool sse_call_is_requested(const struct exchange *ex);

/* Answers HEAD: what the answer to GET begins with. */
void sse_call_head(struct exchange *ex);

/* What a client that comes back says in a header of its own, as a field of the request. EA_INVALID. */
enum err sse_call_read(ProtobufCMessage *request, const struct exchange *ex, struct arena *arena,
                       struct error *error) EA_MUST_CHECK;

/* call_protocol.tell of a REST call. The first begins the answer; from then on the connection is kept awake. */
size_t sse_call_send(struct api_call *call, struct str packed, struct str event);

/* The end of an answer that sse_call_send() has begun. A failure is sent as a last event. */
void sse_call_end(struct api_call *call, enum err err, struct str message);
