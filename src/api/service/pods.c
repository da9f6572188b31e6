/*
 * The GetPods method. The Kubernetes client runs on worker 0, so calls on other workers are posted there and
 * back.
 *
 *   the call's worker: pods_get()     ──message──► worker 0: kube_pods_find()
 *                      call_respond() ◄──message── on_found() builds the response in pods_call.arena
 */
#include <assert.h>
#include <sched.h>
#include <string.h>

#include "api/codec/pb.h"
#include "api/service/handlers.h"
#include "base/mem.h"
#include "kube/pods/pods.h"

/*
 * A response with at least this many pods is encoded on another thread. Encoding takes about 1 µs per pod,
 * which would delay election requests.
 */
#define ASYNC_PODS_MIN 500

struct pods_call {
    struct loop_message message;
    bool posted; /* True while `message` is in transit or another thread is encoding the response. */
    struct api_call *call;
    struct api_worker *worker;
    struct list worker_link; /* Link in api_worker.pods. */
    struct kube_pods_query query;
    struct arena arena;
    PB(Pods) response;
    struct call_async_response async;
    struct error error;
    enum err err;
};

/* --- Validation --- */

/*
 * Validates a Kubernetes name. If `dots` is false, the name must be a DNS label, as for a namespace. If
 * `dots` is true, the name must be a DNS subdomain, as for a pod or deployment.
 */
static enum err check_name(const char *field, const char *text, size_t max_bytes, bool dots,
                           struct error *error)
{
    struct str name = str_of(text);
    bool at_label_start = true; /* True at the start of the name and after a dot. */
    bool is_valid = name.n > 0 && name.n <= max_bytes;
    for (size_t i = 0; i < name.n && is_valid; i++) {
        char c = name.p[i];
        bool alnum = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
        is_valid = alnum || (!at_label_start && (c == '-' || (dots && c == '.' && name.p[i - 1] != '-')));
        at_label_start = !alnum && c != '-';
    }
    if (is_valid && !at_label_start && name.p[name.n - 1] != '-') {
        return EA_OK;
    }
    return error_set(error, EA_INVALID, "%s: must be 1 to %zu characters of a-z 0-9 -%s, as in a DNS name",
                     field, max_bytes, dots ? " ." : "");
}

static enum err validate(const PB(GetPodsRequest) * request, struct error *error)
{
    enum err err = check_name("namespace", request->namespace_, 63, false, error);
    if (err != EA_OK) {
        return err;
    }
    return request->pod_name[0] != '\0' ? check_name("pod_name", request->pod_name, 253, true, error)
                                        : check_name("deployment", request->deployment, 253, true, error);
}

/* --- The response --- */

/*
 * Returns `text` as a C string that stays valid until the response is sent. `text` comes from the Kubernetes
 * query, and is valid only until the query's callback, on_found(), returns. It is therefore normally copied.
 * The exception is a small response on worker 0, which is sent before on_found() returns.
 */
static char *response_text(struct pods_call *pods, struct str text)
{
    if (pods->worker->index == 0 && pods->query.n_pods < ASYNC_PODS_MIN && text.p != NULL) {
        return (char *)text.p;
    }
    return (char *)arena_str(&pods->arena, text).p;
}

struct pod_parts {
    PB(Pod) pod;
    PB(PodStatus) status;
    PB(ReplicaSet) replica_set;
};

static void fill_pod(struct pods_call *pods, struct pod_parts *parts, const struct kube_pod *from,
                     char *deployment)
{
    parts->pod = (PB(Pod))GRPC__ELECTION_AGENT__V1__POD__INIT;
    parts->status = (PB(PodStatus))GRPC__ELECTION_AGENT__V1__POD_STATUS__INIT;
    parts->replica_set = (PB(ReplicaSet))GRPC__ELECTION_AGENT__V1__REPLICA_SET__INIT;
    parts->pod.name = response_text(pods, from->name);
    parts->pod.deployment = deployment;
    parts->pod.ip = response_text(pods, from->ip);
    parts->pod.status = &parts->status;
    parts->pod.replicaset = &parts->replica_set;
    parts->status.phase = response_text(pods, from->phase);
    parts->status.reason = response_text(pods, from->reason);
    parts->status.terminating = from->terminating;
    parts->status.podscheduled = from->scheduled;
    parts->status.podinitialized = from->initialized;
    parts->status.podready = from->ready;
    parts->status.containersready = from->containers_ready;
    parts->replica_set.name = response_text(pods, from->replica_set);
    parts->replica_set.revision = from->revision;
    parts->replica_set.availablereplicas = from->available_replicas;
    parts->replica_set.fullylabeledreplicas = from->fully_labeled_replicas;
    parts->replica_set.readyreplicas = from->ready_replicas;
    parts->replica_set.replicas = from->replicas;
    parts->replica_set.desiredreplicas = from->desired_replicas;
    parts->replica_set.maxreplicas = from->max_replicas;
}

static void build_response(struct pods_call *pods)
{
    const struct kube_pods_query *query = &pods->query;
    struct pod_parts *parts = arena_alloc(&pods->arena, (query->n_pods + 1) * sizeof *parts);
    char *deployment = response_text(pods, query->deployment_found);
    pods->response = (PB(Pods))GRPC__ELECTION_AGENT__V1__PODS__INIT;
    pods->response.items = arena_alloc(&pods->arena, (query->n_pods + 1) * sizeof(PB(Pod) *));
    pods->response.n_items = query->n_pods;
    for (size_t i = 0; i < query->n_pods; i++) {
        fill_pod(pods, &parts[i], &query->pods[i], deployment);
        pods->response.items[i] = &parts[i].pod;
    }
}

/*
 * Converts an error of the Kubernetes client to the error that GetPods returns. EA_UNAUTHENTICATED means that
 * Kubernetes rejected the agent's credentials. It becomes EA_DENIED, so that the caller does not conclude
 * that its own credentials are invalid.
 */
static enum err client_error(enum err err)
{
    switch (err) {
    case EA_OK:
    case EA_NOT_FOUND:
    case EA_DENIED:
    case EA_TOO_LARGE:
        return err;
    case EA_UNAUTHENTICATED:
        return EA_DENIED;
    case EA_TIMEOUT:
        return EA_DEADLINE;
    case EA_IO:
    case EA_EXHAUSTED:
    case EA_UNAVAILABLE:
        return EA_UNAVAILABLE;
    default:
        return EA_INTERNAL;
    }
}

/* --- Posting between workers --- */

static void free_call(struct pods_call *pods)
{
    list_remove(&pods->worker_link);
    arena_reset(&pods->arena);
    mem_free(pods);
}

static void on_responded(struct call_async_response *async)
{
    free_call(CONTAINER_OF(async, struct pods_call, async));
}

static void respond(struct pods_call *pods)
{
    if (pods->err == EA_OK && pods->response.n_items >= ASYNC_PODS_MIN) {
        pods->posted = true;
        pods->async = (struct call_async_response){.call = pods->call,
                                                   .response = &pods->response.base,
                                                   .arena = &pods->arena,
                                                   .done = on_responded};
        call_respond_async(&pods->async);
        return;
    }
    if (pods->err == EA_OK) {
        call_respond(pods->call, &pods->response.base);
    } else {
        call_fail(pods->call, pods->err, str_of(pods->error.text));
    }
    free_call(pods);
}

static void on_result_message(struct loop *loop, struct loop_message *message)
{
    struct pods_call *pods = CONTAINER_OF(message, struct pods_call, message);
    pods->posted = false;
    respond(pods);
}

static void post(struct pods_call *pods, struct loop *to,
                 void (*deliver)(struct loop *loop, struct loop_message *message))
{
    pods->message.deliver = deliver;
    pods->posted = true;
    loop_post(to, &pods->message);
}

static void on_found(struct kube_pods_query *query)
{
    struct pods_call *pods = CONTAINER_OF(query, struct pods_call, query);
    pods->err = client_error(query->err);
    pods->error = query->error;
    if (pods->err == EA_OK) {
        build_response(pods);
    }
    if (pods->worker->index == 0) {
        respond(pods);
    } else {
        post(pods, pods->worker->loop, on_result_message);
    }
}

static void on_query_message(struct loop *loop, struct loop_message *message)
{
    struct pods_call *pods = CONTAINER_OF(message, struct pods_call, message);
    pods->posted = false;
    kube_pods_find(&pods->query);
}

void pods_get(struct api_call *call)
{
    struct api_worker *worker = call->worker;
    const struct api_options *options = &worker->api->options;
    const PB(GetPodsRequest) *request = (const PB(GetPodsRequest) *)call->request;
    struct error error = ERROR_NONE;
    if (options->kube == NULL) {
        const char *reason = options->kube_error;
        call_fail(call, EA_NOT_ENABLED,
                  reason != NULL ? str_of(reason)
                                 : STR("Kubernetes is not enabled in this agent; set kube.enable to true"));
        return;
    }
    enum err err = validate(request, &error);
    if (err != EA_OK) {
        call_fail(call, err, str_of(error.text));
        return;
    }
    struct pods_call *pods = mem_zalloc(sizeof *pods);
    arena_init(&pods->arena, NULL, 0);
    pods->call = call;
    pods->worker = worker;
    list_insert(&worker->pods, &pods->worker_link);
    pods->query.kube = options->kube;
    pods->query.cache = options->kube_cache;
    pods->query.ns = request->namespace_; /* The request's strings stay valid until the call ends. */
    pods->query.deployment = request->deployment;
    pods->query.pod_name = request->pod_name;
    pods->query.deadline = mono_min(call->deadline, mono_add_ms(call->arrived, API_KUBE_TIMEOUT_MS));
    pods->query.done = on_found;
    if (worker->index == 0) {
        kube_pods_find(&pods->query);
    } else {
        post(pods, options->loops[0], on_query_message);
    }
}

/* --- Shutdown --- */

static bool any_posted(const struct api *api)
{
    for (unsigned i = 0; i < api->options.n_workers; i++) {
        const struct list *all = &api->workers[i].pods;
        for (struct list *at = all->next; at != all; at = at->next) {
            if (CONTAINER_OF(at, struct pods_call, worker_link)->posted) {
                return true;
            }
        }
    }
    return false;
}

void pods_cancel_all(struct api *api)
{
    /*
     * A call with `posted` set cannot be freed yet, because it is in a worker's message queue or another
     * thread is encoding its response. Run the loops until no such call remains.
     */
    while (any_posted(api)) {
        (void)sched_yield();
        for (unsigned i = 0; i < api->options.n_workers; i++) {
            (void)loop_step(api->options.loops[i]);
        }
    }
    for (unsigned i = 0; i < api->options.n_workers; i++) {
        struct list *all = &api->workers[i].pods;
        for (struct list *at = all->next; at != all;) {
            struct pods_call *pods = CONTAINER_OF(at, struct pods_call, worker_link);
            at = at->next;
            assert(!pods->posted);
            kube_pods_cancel(&pods->query);
            call_fail(pods->call, EA_UNAVAILABLE, STR("the agent is shutting down"));
            free_call(pods);
        }
    }
}
