/* The types that describe a row of methods.def. The tables are constant, so any thread may read them. */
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

/*
 * How a method's response is encoded as JSON (json_encode.h). This depends on the method, because some
 * methods share a protobuf message but have different JSON responses.
 */
enum api_response_format {
    RESPONSE_WHOLE,   /* All fields, under their own names. */
    RESPONSE_LEADER,  /* The protobuf field `value` is written as `leader`. */
    RESPONSE_LEASE,   /* The field `value` is omitted, because the HTTP status conveys it. */
    RESPONSE_NOTHING, /* An empty object. */
    RESPONSE_EVENTS,  /* A stream of server-sent events, each with one whole message. */
    RESPONSE_BIDI     /* Like RESPONSE_EVENTS. Over gRPC, the client also keeps sending messages. */
};

struct api_method {
    struct str service;
    struct str name;
    const ProtobufCMessageDescriptor *request;
    const ProtobufCMessageDescriptor *response;
    const char *path;       /* NULL if the method is available only over gRPC. */
    const char *short_path; /* A second REST path for the method, or NULL. */
    void (*handle)(struct api_call *call);
    enum method_id id;
    enum http_method verb; /* HTTP_METHOD_OTHER if the method is available only over gRPC. */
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
