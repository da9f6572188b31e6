/* The types that describe a row of methods.def. */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "auth/auth.h"
#include "http/exchange.h"
#include "http/grpc/grpc.h"
#include "metrics/metrics.h"

struct api_worker;
struct api_call;

enum method_id {
#define METHOD(id, ...) METHOD_##id,
#define STREAM(...)
#define PAGE(...)
#include "api/methods.def"
#undef METHOD
#undef STREAM
#undef PAGE
    METHOD_COUNT
};

/* How many pages there are. */
enum {
#define METHOD(...)
#define STREAM(...)
#define PAGE(...) +1
    API_PAGES = 0
#include "api/methods.def"
#undef METHOD
#undef STREAM
#undef PAGE
};

/* How a response looks in JSON (json_encode.h). Some messages serve several methods, whose answers are not the
 * same. */
enum api_response_format {
    RESPONSE_WHOLE,   /* every field by its name */
    RESPONSE_LEADER,  /* its `value` is called `leader` */
    RESPONSE_TENURE,  /* without `value`, which the status says */
    RESPONSE_NOTHING, /* {} */
    RESPONSE_EVENTS,  /* a stream of responses: server-sent events, each with one as a whole */
    RESPONSE_BIDI     /* the same; over gRPC the client goes on sending, too: call->on_message */
};

struct api_method {
    struct str service;
    struct str name;
    const ProtobufCMessageDescriptor *request;
    const ProtobufCMessageDescriptor *response;
    const char *path;       /* NULL: no REST */
    const char *short_path; /* NULL: none */
    void (*handle)(struct api_call *call);
    enum method_id id;
    enum http_method verb; /* HTTP_METHOD_OTHER: no REST */
    enum auth_role role;
    enum metrics_action action;
    enum api_response_format format;
    bool retry;
};

struct api_page {
    const char *path;
    bool admin;
    enum auth_role role;
    void (*handle)(struct exchange *ex, struct api_worker *worker);
};
