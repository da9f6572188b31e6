/*
 * The gRPC health service (api/health.proto). Check responds once, and Watch streams each change of the
 * status. Only the latest status matters, so a slow watcher skips intermediate ones.
 */
#include "api/call/readiness.h"
#include "api/codec/pb.h"
#include "api/codec/protobuf.h"
#include "api/service/handlers.h"
#include "base/log.h"
#include "base/mem.h"

typedef Grpc__Health__V1__HealthCheckRequest check_request;
typedef Grpc__Health__V1__HealthCheckResponse check_response;

enum serving {
    SERVING = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING,
    NOT_SERVING = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING,
    SERVICE_UNKNOWN = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN
};

/*
 * The service names that a health check can query. A service with `is_liveness` set is always SERVING. Every
 * other service is SERVING only while the agent is ready.
 */
static const struct health_service {
    const char *name;
    bool is_liveness;
} services[] = {
    {"", false},
    {"readiness", false},
    {"liveness", true},
    {"grpc.election_agent.v1.Election", false},
    {"grpc.election_agent.v1.Control", true},
};

static const struct health_service *service_find(const char *name)
{
    for (size_t i = 0; i < sizeof services / sizeof services[0]; i++) {
        if (strcmp(services[i].name, name) == 0) {
            return &services[i];
        }
    }
    return NULL;
}

/* Returns the current status of `service`. Pass NULL for an unknown service name. */
static enum serving serving_now(const struct health_service *service, const struct api_worker *worker)
{
    char reason[API_REASON_BYTES];
    if (service == NULL) {
        return SERVICE_UNKNOWN;
    }
    return service->is_liveness || readiness_check(worker->api, reason) == EA_OK ? SERVING : NOT_SERVING;
}

static check_response response_of(enum serving serving)
{
    check_response response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
    response.status = (Grpc__Health__V1__HealthCheckResponse__ServingStatus)serving;
    return response;
}

void health_check(struct api_call *call)
{
    const check_request *request = (const check_request *)(const void *)call->request;
    const struct health_service *service = service_find(request->service);
    if (service == NULL) {
        call_fail(call, EA_NOT_FOUND, STR("no such service"));
        return;
    }
    check_response response = response_of(serving_now(service, call->worker));
    call_respond(call, &response.base);
}

/* --- Watch --- */

/*
 * A watch needs no credentials, and takes about 1.5 KiB plus its request. A proxy carries many on one
 * connection. The first of each connection is exempt, so that one client cannot lock out the others.
 */
#define EXTRA_WATCHES_MAX       25000
#define WATCH_REQUEST_BYTES_MAX 512

/* A Watch stream. It lives in its exchange's arena. */
struct health_watch {
    struct list worker_link;
    struct api_worker *worker;
    struct grpc_call *grpc;
    const struct health_service *service;
    enum serving last_sent;
    bool is_backlogged; /* The client is not reading, so updates wait for on_writable. */
    bool is_extra;
};

static void watch_remove(struct health_watch *watch)
{
    list_remove(&watch->worker_link);
    atomic_fetch_sub(&watch->worker->api->extra_watches, watch->is_extra);
}

static void watch_send(struct health_watch *watch, enum serving serving)
{
    check_response response = response_of(serving);
    char buffer[16];
    watch->last_sent = serving;
    struct str message = protobuf_pack(&response.base, &watch->grpc->ex->arena, buffer, sizeof buffer);
    watch->is_backlogged = grpc_send(watch->grpc, message) > EXCHANGE_HIGH_BYTES;
}

static void watch_update(struct health_watch *watch)
{
    enum serving serving = serving_now(watch->service, watch->worker);
    if (serving != watch->last_sent && !watch->is_backlogged) {
        watch_send(watch, serving);
    }
}

static void watch_writable(struct grpc_call *grpc)
{
    struct health_watch *watch = grpc->user;
    watch->is_backlogged = false;
    watch_update(watch);
}

static void watch_cancelled(struct grpc_call *grpc)
{
    struct health_watch *watch = grpc->user;
    watch_remove(watch);
}

/* Ends a stream during a shutdown, so that its client moves to another agent. */
static void watch_finish(struct grpc_call *grpc)
{
    grpc_finish(grpc, GRPC_UNAVAILABLE, STR("the agent is shutting down"));
}

static void watch_drained(struct grpc_call *grpc)
{
    struct health_watch *watch = grpc->user;
    watch_update(watch);
    watch_remove(watch);
    if (atomic_load(&watch->worker->api->draining)) {
        watch_finish(grpc);
    } else {
        grpc_finish(grpc, GRPC_UNAVAILABLE, STR("the connection is closing; reconnect"));
    }
}

static void watch_reject(struct api *api, struct grpc_call *grpc)
{
    uint64_t suppressed = 0;
    if (log_limit_allow(&api->watch_rejections, loop_now(grpc->ex->loop), &suppressed)) {
        char peer[64];
        size_t n = stream_peer(grpc->ex->stream, peer, sizeof peer);
        log_warning("limits", "too many health watches; rejecting the excess",
                    LOG_STR("client", str_from(peer, n)), LOG_UINT("suppressed", suppressed));
    }
    grpc_finish(grpc, GRPC_RESOURCE_EXHAUSTED, STR("too many health watches; use one per connection"));
}

/* Decodes into temporary memory, because the stream can last for a long time. */
static enum err watch_decode(struct str message, const struct health_service **service, struct error *error)
{
    if (message.n > WATCH_REQUEST_BYTES_MAX) {
        return error_set(error, EA_INVALID, "request: must be at most %d bytes, got %zu",
                         WATCH_REQUEST_BYTES_MAX, message.n);
    }
    struct call_message memory;
    ProtobufCMessage *request = NULL;
    arena_init(&memory.arena, memory.block, sizeof memory.block);
    enum err err = protobuf_unpack(HEALTH_PB(health_check_request), message, &memory.arena, &request, error);
    if (err == EA_OK) {
        *service = service_find(((check_request *)(void *)request)->service);
    }
    arena_fini(&memory.arena);
    return err;
}

void health_watch(struct grpc_call *grpc, struct str message)
{
    struct api_worker *worker = grpc->server_user;
    struct http_caller *connection = grpc->ex->conn_caller;
    struct error error = ERROR_NONE;
    const struct health_service *service = NULL;
    if (watch_decode(message, &service, &error) != EA_OK) {
        grpc_finish(grpc, GRPC_INVALID_ARGUMENT, str_of(error.text));
        return;
    }
    bool is_extra = connection != NULL && connection->has_watched;
    if (is_extra && atomic_load(&worker->api->extra_watches) >= EXTRA_WATCHES_MAX) {
        watch_reject(worker->api, grpc);
        return;
    }
    struct health_watch *watch = arena_alloc(&grpc->ex->arena, sizeof *watch);
    *watch = (struct health_watch){.worker = worker, .grpc = grpc, .service = service, .is_extra = is_extra};
    watch_send(watch, serving_now(watch->service, worker));
    if (atomic_load(&worker->api->draining)) {
        watch_finish(grpc);
        return;
    }
    list_insert(&worker->watches, &watch->worker_link);
    atomic_fetch_add(&worker->api->extra_watches, watch->is_extra);
    if (connection != NULL) {
        connection->has_watched = true;
    }
    grpc->user = watch;
    grpc->on_writable = watch_writable;
    grpc->on_drain = watch_drained;
    grpc->on_cancel = watch_cancelled;
}

void health_notify(struct api_worker *worker)
{
    bool draining = atomic_load(&worker->api->draining);
    for (struct list *at = worker->watches.next; at != &worker->watches;) {
        struct health_watch *watch = CONTAINER_OF(at, struct health_watch, worker_link);
        at = at->next;
        watch_update(watch);
        if (draining) {
            watch_remove(watch);
            watch_finish(watch->grpc);
        }
    }
}
