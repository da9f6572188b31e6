/*
 * The gRPC health service (api/health.proto). Check responds once, and Watch streams each change of the
 * status. Only the latest status matters, so a slow watcher skips intermediate ones.
 */
#include "api/call/readiness.h"
#include "api/codec/pb.h"
#include "api/codec/protobuf.h"
#include "api/service/handlers.h"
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

/* A Watch stream. It lives in its exchange's arena. */
struct health_watch {
    struct list worker_link;
    struct api_worker *worker;
    struct grpc_call *grpc;
    const struct health_service *service;
    enum serving last_sent;
    bool is_backlogged; /* The client is not reading, so updates wait for on_writable. */
};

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
    list_remove(&watch->worker_link);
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
    list_remove(&watch->worker_link);
    if (atomic_load(&watch->worker->api->draining)) {
        watch_finish(grpc);
    } else {
        grpc_finish(grpc, GRPC_UNAVAILABLE, STR("the connection is closing; reconnect"));
    }
}

void health_watch(struct grpc_call *grpc, struct str message)
{
    struct api_worker *worker = grpc->server_user;
    struct error error = ERROR_NONE;
    ProtobufCMessage *request = NULL;
    enum err err =
        protobuf_unpack(HEALTH_PB(health_check_request), message, &grpc->ex->arena, &request, &error);
    if (err != EA_OK) {
        grpc_finish(grpc, GRPC_INVALID_ARGUMENT, str_of(error.text));
        return;
    }
    struct health_watch *watch = arena_zalloc(&grpc->ex->arena, sizeof *watch);
    watch->worker = worker;
    watch->grpc = grpc;
    watch->service = service_find(((check_request *)(void *)request)->service);
    watch_send(watch, serving_now(watch->service, worker));
    if (atomic_load(&worker->api->draining)) {
        watch_finish(grpc);
        return;
    }
    list_insert(&worker->watches, &watch->worker_link);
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
            list_remove(&watch->worker_link);
            watch_finish(watch->grpc);
        }
    }
}
