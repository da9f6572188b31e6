/*
 * A call is one request and its response, independent of the protocol. Services see nothing else.
 *
 * A call and its request live in the exchange's arena. It must be completed exactly once, on the lane's
 * thread, during its handler or later. If the client has disconnected by then, the response is dropped.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>
#include <uv.h>

#include "api/call/method.h"
#include "api/call/worker.h"
#include "base/error.h"

struct api_call;
struct waiter_candidacy;

/* What a protocol (rest.c, grpc.c) does for a call. */
struct call_protocol {
    /* Encodes; response and message live during the call. */
    void (*send)(struct api_call *call, enum err err, const ProtobufCMessage *response, struct str message);
    /* The same of a response in two parts, for call_respond_async(). The first runs on another thread. */
    struct str (*encode)(const struct api_method *method, const ProtobufCMessage *response,
                         struct arena *arena);
    void (*send_encoded)(struct api_call *call, struct str encoded);
    /* Streams: one message, see call_send_event(). */
    size_t (*send_event)(struct api_call *call, struct str packed, struct str event);
    /* Ends the response with an error while a service still owns the call. Later output is dropped. */
    void (*abort)(struct api_call *call, enum err err, struct str message);
};

/* A message by itself, which may be let go before its call ends. */
struct call_message {
    struct arena arena;
    _Alignas(16) char block[512];
};

struct api_call {
    struct list of_worker; /* api_lane.calls */
    const struct api_method *method;
    struct api_worker *worker;
    struct exchange *ex;
    struct arena *arena;                /* the exchange's */
    const ProtobufCMessage *request;    /* of the type method->request; NULL: not read yet, or forgotten */
    struct call_message *first_message; /* a dialog's: its memory; NULL: there is none */
    const struct waiter_candidacy *candidacy; /* what a forgotten request was for */
    struct mono arrived;                      /* validity counts from here */
    struct mono deadline;                     /* the client's; MONO_NEVER if it named none */
    int64_t waited_us;                        /* spent waiting on purpose, which is not latency */
    uint64_t caller_key;                      /* the caller, for its limits */
    bool gone;                                /* the client is */
    bool aborted;            /* gone because the agent ended the call; the client may still be running */
    bool holds_stream_quota; /* it is counted as such: see quota.h */
    bool is_rest;            /* kind and election came by the path of a URL */
    bool is_streaming;       /* something was told */
    bool is_bidi;            /* over gRPC: on_message is called */
    bool has_first_message;  /* a dialog: its first message has come */

    /* --- set by access/ --- */
    const char *audit_as; /* the admin's identity if the call is audited, else NULL */
    void (*on_complete)(struct api_call *call, enum err err); /* runs just before the call ends */

    /* --- the service's --- */
    void *state;
    /* The client is gone. Called at most once, never after the answer. The call must still be answered. NULL:
     * not wanted. */
    void (*on_gone)(struct api_call *call);

    /* RESPONSE_BIDI over gRPC: a message behind the first, valid during the call; and the client ends its side. */
    void (*on_message)(struct api_call *call, const ProtobufCMessage *message);
    void (*on_end)(struct api_call *call);

    /* --- the protocol's --- */
    const struct call_protocol *protocol;
    void *transport_state;
};

/* Zeroed but for what is known of the exchange; counted as in flight from here. */
struct api_call *call_new(struct api_worker *worker, const struct api_method *method, struct exchange *ex);

/* The carrier has lost the client. */
void call_client_gone(struct api_call *call);

/* The call goes on for long, and needs nothing of its request any more but for whom it stands. `candidacy` lives as long as the call. */
void call_forget_request(struct api_call *call, const struct waiter_candidacy *candidacy);

/*
 * A method that answers with a stream (RESPONSE_EVENTS) tells as many messages as it likes before call_fail() ends the
 * call; it ends it, too, when the client is gone. Whoever has the same message for many writes it once, in both its
 * forms: as protobuf, and as a server-sent event. Empty ones only begin the answer. Returns the bytes that wait for the
 * client.
 */
size_t call_send_event(struct api_call *call, struct str packed, struct str event);
static inline size_t call_backlog_bytes(struct api_call *call)
{
    return call->ex->started ? exchange_write(call->ex, STR("")) : 0;
}

/* A client of a stream over HTTP/1.1 that confirms nothing for so long is gone, without a word. (HTTP/2 has PINGs.) */
#define CALL_ACK_TIMEOUT_MS 30000

/* The two answers. The call must not be touched afterwards. */
void call_respond(struct api_call *call, const ProtobufCMessage *response);
void call_fail(struct api_call *call, enum err err, struct str message);
/*
 * As call_respond(), for an answer so long that writing it would keep others on this loop waiting: another thread writes
 * it. Until `done`, response and arena are that thread's.
 */
struct call_async_response {
    struct api_call *call;
    const ProtobufCMessage *response;
    struct arena *arena;                             /* for what is written */
    void (*done)(struct call_async_response *async); /* the call was answered */

    uv_work_t work;
    struct str encoded;
};
void call_respond_async(struct call_async_response *async);
/* Fails it because of a limit, counts that, and says which: "too many <what>: <setting> is reached". */
void call_reject(struct api_call *call, enum err err, enum metrics_limit limit, const char *resource);
/* Ends a stream that was told something: all is well. */
void call_finish(struct api_call *call);

/* A terminated copy, as protobuf-c wants its strings. */
char *call_text(const struct api_call *call, struct str text);
