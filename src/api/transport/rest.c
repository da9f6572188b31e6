#include "api/transport/rest.h"

#include <assert.h>

#include "api/access/admit.h"
#include "api/access/authorize.h"
#include "api/call/call.h"
#include "api/codec/json_decode.h"
#include "api/codec/json_encode.h"
#include "api/codec/json_writer.h"
#include "api/codec/protobuf.h"
#include "api/transport/sse.h"
#include "base/mem.h"
#include "core/names.h"
#include "http/router.h"

/* Size of the stack buffer for a response. Larger responses use the arena. */
#define RESPONSE_BYTES 512

/* The target of a path: either a method or a page. */
struct rest_route {
    const struct api_method *method; /* NULL for a page. */
    const struct api_page *page;
    /* The request field that each path parameter sets. */
    const ProtobufCFieldDescriptor *params[ROUTE_PARAMS_MAX];
    uint64_t from_path; /* One bit for each request field that the path sets. */
    bool omits_kind;    /* The path has no {kind}, so the kind is `default`. */
};

struct rest {
    struct router *router;
    struct rest_route short_events;        /* GET /election/{election}/events */
    struct rest_route short_hold;          /* POST /election/{election}/hold */
    const struct rest_route *get_election; /* GET /elections/{kind}/{election} */
    size_t n_routes;
    struct rest_route routes[2 * METHOD_COUNT + API_PAGES];
};

/*
 * Returns the name of the next "{parameter}" in *pattern, and advances past it. Returns false if there is
 * none.
 */
static bool next_param(const char **pattern, struct str *name)
{
    const char *open = strchr(*pattern, '{');
    if (open == NULL) {
        return false;
    }
    const char *close_brace = strchr(open, '}');
    assert(close_brace != NULL);
    *name = str_from(open + 1, (size_t)(close_brace - open) - 1);
    *pattern = close_brace + 1;
    return true;
}

/*
 * Looks up the request field for each {parameter} in `pattern`, and stores the fields in `fields`, in path
 * order. Returns a bit mask in which bit N is set if the path supplies field N of `type`.
 */
static uint64_t fields_of(const char *pattern, const ProtobufCMessageDescriptor *type,
                          const ProtobufCFieldDescriptor *fields[ROUTE_PARAMS_MAX])
{
    uint64_t bits = 0;
    struct str name = {NULL, 0};
    for (size_t i = 0; next_param(&pattern, &name); i++) {
        assert(i < ROUTE_PARAMS_MAX);
        fields[i] = protobuf_field(type, name);
        assert(fields[i] != NULL);
        bits |= UINT64_C(1) << (fields[i] - type->fields);
    }
    return bits;
}

static struct rest_route *add_route(struct rest *rest, enum http_method verb, const char *pattern)
{
    assert(rest->n_routes < ARRAY_LENGTH(rest->routes));
    router_add(rest->router, verb, pattern, (int)rest->n_routes);
    return &rest->routes[rest->n_routes++];
}

static void add_method(struct rest *rest, const struct api_method *method)
{
    struct rest_route *route = add_route(rest, method->verb, method->path);
    if (method->id == METHOD_GET_ELECTION) {
        rest->get_election = route;
    }
    route->method = method;
    route->from_path = fields_of(method->path, method->request, route->params);
    if (method->short_path != NULL) {
        struct rest_route *short_route = add_route(rest, method->verb, method->short_path);
        short_route->method = method;
        fields_of(method->short_path, method->request, short_route->params);
        short_route->from_path = route->from_path;
        short_route->omits_kind = true;
    }
}

/*
 * Initializes the route for /election/{election}/events or /election/{election}/hold. It is not added to the
 * router, because the same path can also mean /election/{kind}/{election} with an election named "events" or
 * "hold". disambiguate_route() chooses between the two.
 */
static void init_short_route(struct rest_route *route, const struct api_method *method)
{
    route->method = method;
    route->from_path = fields_of(method->path, method->request, route->params);
    fields_of("/{election}", method->request, route->params);
    route->omits_kind = true;
}

struct rest *rest_new(const struct api_method methods[METHOD_COUNT], const struct api_page pages[API_PAGES],
                      bool admin, bool metrics)
{
    struct rest *rest = mem_zalloc(sizeof *rest);
    rest->router = router_new();
    for (size_t i = 0; i < METHOD_COUNT; i++) {
        if (methods[i].path != NULL && (!admin || methods[i].verb == HTTP_METHOD_GET)) {
            add_method(rest, &methods[i]);
        }
    }
    init_short_route(&rest->short_events, &methods[METHOD_OBSERVE]);
    init_short_route(&rest->short_hold, &methods[METHOD_HOLD]);
    for (size_t i = 0; i < API_PAGES; i++) {
        const struct api_page *page = &pages[i];
        if (strcmp(page->path, "/metrics") == 0 ? metrics : !admin || page->admin) {
            add_route(rest, HTTP_METHOD_GET, page->path)->page = page;
        }
    }
    return rest;
}

void rest_free(struct rest *rest)
{
    router_free(rest->router);
    mem_free(rest);
}

/* --- Responses --- */

static void respond_text(struct exchange *ex, int status, struct str json)
{
    const struct http_field fields[] = {{STR("content-type"), REST_JSON_TYPE}, REST_NO_STORE};
    exchange_respond(ex, status, fields, ARRAY_LENGTH(fields), json);
}

static void respond_json(struct exchange *ex, int status, struct json_writer *json)
{
    json_writer_end_line(json);
    respond_text(ex, status, json_writer_str(json));
}

void rest_fail(struct exchange *ex, int status, enum err err, struct str message)
{
    char buffer[RESPONSE_BYTES];
    struct json_writer json;
    json_writer_init(&json, &ex->arena, buffer, sizeof buffer);
    json_writer_object(&json, NULL);
    json_writer_text(&json, "code", str_of(err_name(err)));
    json_writer_text(&json, "message", message);
    json_writer_end(&json);
    respond_json(ex, status, &json);
}

/*
 * Responds with the Allow header: status 204 for OPTIONS, or 405 for a method that the path does not support.
 */
static void respond_allow(struct exchange *ex, int status, struct str allow)
{
    static const char body[] = "{\"code\":\"BAD_METHOD\",\"message\":\"method not allowed; the Allow header "
                               "lists those that are\"}\n";
    const struct http_field fields[] = {{STR("allow"), allow}, {STR("content-type"), REST_JSON_TYPE}};
    if (status == 204) {
        exchange_respond(ex, status, fields, 1, STR(""));
    } else {
        exchange_respond(ex, status, fields, 2, str_of(body));
    }
}

static void write_response(struct json_writer *json, enum api_response_format format,
                           const ProtobufCMessage *response)
{
    switch (format) {
    case RESPONSE_WHOLE:
    case RESPONSE_EVENTS:
    case RESPONSE_BIDI:
        json_encode(json, NULL, response);
        break;
    case RESPONSE_LEADER:
        json_encode_value(json, response, "leader");
        break;
    case RESPONSE_LEASE:
        json_encode_value(json, response, NULL);
        break;
    case RESPONSE_NOTHING:
        json_writer_object(json, NULL);
        json_writer_end(json);
        break;
    }
}

static struct str encode_response(const struct api_method *method, const ProtobufCMessage *response,
                                  struct arena *arena)
{
    struct json_writer json;
    json_writer_init(&json, arena, NULL, 0);
    write_response(&json, method->format, response);
    json_writer_end_line(&json);
    return json_writer_str(&json);
}

static void send_encoded(struct api_call *call, struct str encoded)
{
    respond_text(call->ex, 200, encoded);
}

static void send_response(struct api_call *call, enum err err, const ProtobufCMessage *response,
                          struct str message)
{
    char buffer[RESPONSE_BYTES];
    struct json_writer json;
    if (call->is_streaming) {
        sse_call_end(call, err, message);
        return;
    }
    json_writer_init(&json, call->arena, buffer, sizeof buffer);
    if (err == EA_OK) {
        write_response(&json, call->method->format, response);
    } else {
        json_writer_object(&json, NULL);
        if (call->method->id == METHOD_GET_LEADER && err == EA_NOT_FOUND) {
            /*
             * Include an empty `leader`, because some clients read that field without checking the HTTP
             * status.
             */
            json_writer_text(&json, "leader", STR(""));
        }
        json_writer_text(&json, "code", str_of(err_name(err)));
        json_writer_text(&json, "message", message);
        json_writer_end(&json);
    }
    /* Existing clients expect status 400 when a standby agent rejects a renewal or handover. */
    bool is_400 =
        err == EA_STANDBY && (call->method->id == METHOD_EXTEND || call->method->id == METHOD_HANDOVER);
    respond_json(call->ex, is_400 ? 400 : err_http(err), &json);
}

static void abort_call(struct api_call *call, enum err err, struct str message)
{
    send_response(call, err, NULL, message);
}

static void on_client_gone(struct exchange *ex)
{
    call_client_gone(ex->user);
}

/* --- Requests --- */

static enum err read_path(ProtobufCMessage *request, const struct rest_route *route,
                          const struct route_match *match, struct arena *arena, struct error *error)
{
    if (route->omits_kind) {
        const ProtobufCFieldDescriptor *kind = protobuf_field(request->descriptor, STR("kind"));
        enum err err = protobuf_set_text(request, kind, STR(KIND_DEFAULT), arena, error);
        if (err != EA_OK) {
            return err;
        }
    }
    for (size_t i = 0; i < match->n_params; i++) {
        enum err err = protobuf_set_text(request, route->params[i], match->params[i], arena, error);
        if (err != EA_OK) {
            return err;
        }
    }
    return EA_OK;
}

static enum err read_request(struct api_call *call, const struct rest_route *route,
                             const struct route_match *match, struct error *error)
{
    const struct exchange *ex = call->ex;
    ProtobufCMessage *request = protobuf_new(call->method->request, call->arena);
    call->request = request;
    enum err err = read_path(request, route, match, call->arena, error);
    uint64_t fields_set = route->from_path;
    if (err == EA_OK) {
        err = json_decode_query(request, ex->query, &fields_set, call->arena, error);
    }
    /*
     * Some proxies drop the body of a DELETE, so a request without a body may pass its fields in the query.
     */
    bool has_fields = fields_set != route->from_path || call->method->id == METHOD_DELETE_CHECKPOINT;
    bool is_complete = call->method->verb == HTTP_METHOD_GET || (ex->body.n == 0 && has_fields);
    if (err == EA_OK && !is_complete) {
        err = json_decode(request, ex->body, &fields_set, call->arena, error);
    }
    return err == EA_OK && call->method->format == RESPONSE_EVENTS
               ? sse_call_read(request, ex, call->arena, error)
               : err;
}

static const struct call_protocol protocol = {
    .send = send_response,
    .encode = encode_response,
    .send_encoded = send_encoded,
    .send_event = sse_call_send,
    .abort = abort_call,
};

static void run_method(const struct rest_route *route, const struct route_match *match, struct exchange *ex,
                       struct api_worker *worker)
{
    struct str coding = ex->header[HTTP_CONTENT_ENCODING];
    if (coding.n > 0 && ex->body.n > 0 && !str_eq_nocase(coding, STR("identity"))) {
        rest_fail(ex, 415, EA_INVALID, STR("the body must not be compressed (content-encoding)"));
        return;
    }
    struct api_call *call = call_new(worker, route->method, ex);
    call->protocol = &protocol;
    call->is_rest = true;
    ex->user = call;
    ex->on_gone = on_client_gone;
    if (!admit_call(call)) {
        return;
    }
    struct error error = ERROR_NONE;
    enum err err = read_request(call, route, match, &error);
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    admit_run(call);
}

static bool wants_json(const struct exchange *ex)
{
    struct str accept = ex->header[HTTP_ACCEPT];
    return accept.n > 0 && memmem(accept.p, accept.n, "application/json", 16) != NULL;
}

/*
 * Chooses between two meanings of a path that ends in "X/events" or "X/hold". The path can be a stream of
 * election X. It can also be the election named "events" or "hold" of kind X. The Accept header decides:
 *
 *                             text/event-stream   application/json only   neither
 *   GET  /election/X/events   stream              election                election
 *   POST /election/X/hold     stream              election                stream
 *   GET  /elections/X/events  stream              election                stream
 */
static const struct rest_route *disambiguate_route(const struct rest *rest, struct route_match *match,
                                                   const struct exchange *ex)
{
    const struct rest_route *route = &rest->routes[match->route];
    if (route->method == NULL) {
        return route;
    }
    if (route->method->id == METHOD_GET_LEADER && match->n_params == 2 &&
        str_eq(match->params[1], STR("events")) && sse_call_is_requested(ex)) {
        match->n_params = 1;
        return &rest->short_events;
    }
    if (route->method->id == METHOD_CAMPAIGN && match->n_params == 2 &&
        str_eq(match->params[1], STR("hold")) && (sse_call_is_requested(ex) || !wants_json(ex))) {
        match->n_params = 1;
        return &rest->short_hold;
    }
    if (route->method->id == METHOD_OBSERVE && match->n_params == 1 && !sse_call_is_requested(ex) &&
        wants_json(ex)) {
        match->params[match->n_params++] = STR("events");
        return rest->get_election;
    }
    return route;
}

static void run_route(const struct rest_route *route, const struct route_match *match, struct exchange *ex,
                      struct api_worker *worker)
{
    if (route->method != NULL) {
        run_method(route, match, ex, worker);
    } else {
        route->page->handle(ex, worker);
    }
}

static void fail_unknown(const struct rest *rest, struct exchange *ex, const struct api_worker *worker)
{
    if (rest == worker->api->rest && ex->method == HTTP_METHOD_POST &&
        grpc_server_has(worker->grpc, ex->path)) {
        rest_fail(ex, 415, EA_INVALID,
                  STR("this gRPC method requires content-type application/grpc; for JSON see /openapi.yaml"));
    } else {
        rest_fail(ex, 404, EA_UNKNOWN_METHOD, STR("no such path"));
    }
}

static bool is_health_check(const struct exchange *ex)
{
    return str_eq(ex->path, STR("/livez")) || str_eq(ex->path, STR("/readyz"));
}

/*
 * Returns whether the request may proceed, and sends the error response if not. `route` is NULL for an
 * unknown path. Such a request is still authenticated, so that an anonymous caller cannot discover which
 * paths exist.
 */
static bool is_allowed(const struct rest *rest, const struct rest_route *route, struct exchange *ex,
                       struct api_worker *worker)
{
    const struct api_options *options = &worker->api->options;
    bool checks_host = rest == worker->api->admin ? options->admin_checks_host : options->checks_host;
    if (checks_host && !is_health_check(ex) && !authorize_host(worker, ex)) {
        return false;
    }
    if (route != NULL && route->page != NULL) {
        return route->page->role == AUTH_NOBODY || authorize_caller(worker, ex);
    }
    return (rest != worker->api->admin || authorize_admin_port(worker, ex)) && authorize_caller(worker, ex) &&
           authorize_origin(worker, ex);
}

void rest_request(const struct rest *rest, struct exchange *ex, struct api_worker *worker)
{
    if (ex->method == HTTP_METHOD_OPTIONS && str_eq(ex->path, STR("*"))) {
        respond_allow(ex, 204, STR("GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS"));
        return;
    }
    struct route_match match = {.route = -1};
    struct error error = ERROR_NONE;
    enum err err = router_match(rest->router, ex->method, ex->path, &ex->arena, &match, &error);
    if (!is_allowed(rest, err == EA_OK ? &rest->routes[match.route] : NULL, ex, worker)) {
        return;
    }
    if (ex->method == HTTP_METHOD_OPTIONS && match.allow != NULL) {
        respond_allow(ex, 204, str_of(match.allow));
    } else if (err == EA_BAD_METHOD) {
        respond_allow(ex, 405, str_of(match.allow));
    } else if (err == EA_UNKNOWN_METHOD) {
        fail_unknown(rest, ex, worker);
    } else if (err != EA_OK) {
        rest_fail(ex, err_http(err), err, str_of(error.text));
    } else {
        run_route(disambiguate_route(rest, &match, ex), &match, ex, worker);
    }
}
