/* What grpc.c and response.c share: a call with what is not its service's business. Internal to
 * http/grpc*.c. */
#pragma once

#include "http/grpc/grpc.h"
#include "http/grpc/message.h"

/* In the exchange's arena; exchange.user points to it. */
struct grpc_state {
    struct grpc_call call; /* first */
    struct grpc_reader reader;
    struct str message;       /* unary: the one message, when `has_message` */
    uint32_t unconsumed;      /* unary: bytes to give back to the windows after the call */
    uint32_t inflated_excess; /* streaming: bytes the service will give back that never were on the wire */
    char *inflated;           /* the message being looked at, uncompressed; heap */
    bool has_message;
    bool compressed;
    bool gzip;                /* grpc-encoding: gzip */
    bool advertise_encodings; /* grpc-accept-encoding is part of the answer's head */
    bool in_callback;         /* the service looks at a message: its bytes must stay */
};

/* (Re)starts the call's timer. */
void grpc_call_set_timer(struct grpc_state *state, struct mono at);
/* The call is over: no callback comes any more, what it holds is let go. */
void grpc_call_end(struct grpc_state *state);
/* Tells the service, once. */
void grpc_call_notify_cancel(struct grpc_state *state);
