/*
 * Streams of answers over REST: server-sent events. Internal to api/.
 */
#ifndef EA_API_TRANSPORT_SSE_H
#define EA_API_TRANSPORT_SSE_H

#include "api/call/call.h"

/* Whether the client asks for server-sent events: browsers' EventSource does. */
bool rest_events_wanted(const struct exchange *ex);

/* Answers HEAD: what the answer to GET begins with. */
void rest_events_head(struct exchange *ex);

/* What a client that comes back says in a header of its own, as a field of the request. EA_INVALID. */
enum err rest_events_read(ProtobufCMessage *request, const struct exchange *ex, struct arena *arena,
                          struct error *error) EA_MUST_CHECK;

/* call_protocol.tell of a REST call. The first begins the answer; from then on the connection is kept awake. */
size_t rest_events_tell(struct call *call, struct str packed, struct str event);

/* The end of an answer that rest_events_tell() has begun. A failure is sent as a last event. */
void rest_events_end(struct call *call, enum err err, struct str message);

#endif
