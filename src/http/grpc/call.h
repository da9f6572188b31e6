/*
 * The private state of a gRPC call, shared by grpc.c and response.c. It lives in the exchange's arena and is
 * used only on the loop's thread.
 */
#pragma once

#include "http/grpc/grpc.h"
#include "http/grpc/message.h"

/* exchange.user points to this struct. */
struct grpc_state {
    struct grpc_call call; /* The part that the service sees. Must be the first member. */
    struct grpc_reader reader;
    struct str message;  /* Unary input: the request message, once `has_message` is set. */
    uint32_t unconsumed; /* Unary input: bytes to return to the flow-control windows after on_call. */
    /* Streaming input: unacknowledged bytes that decompression added; see adjust_flow_control(). */
    uint32_t inflated_excess;
    char *inflated; /* The current message after decompression, on the heap, or NULL. */
    bool has_message;
    bool compressed;
    bool gzip;                /* The request has grpc-encoding: gzip. */
    bool advertise_encodings; /* Include grpc-accept-encoding in the response headers. */
    bool in_callback;         /* The service is processing a message, so its buffer must not be freed yet. */
};

/* Starts or reschedules the call's timer. MONO_NEVER stops it. */
void grpc_call_set_timer(struct grpc_state *state, struct mono at);
/* Marks the call as ended, stops its timer and frees its input buffers. */
void grpc_call_end(struct grpc_state *state);
/* Calls the service's on_cancel, at most once per call. */
void grpc_call_notify_cancel(struct grpc_state *state);
