/*
 * Without the cache, a query sends these requests in order:
 *
 *  1. If the query specifies a pod, get the pod and then its ReplicaSet. The ReplicaSet's owner is the
 *     Deployment.
 *  2. Get the Deployment.
 *  3. List the pods that match the Deployment's selector.
 *  4. Get each ReplicaSet that owns one of those pods.
 *
 * Simultaneous queries share steps 3 and 4 (pod_list.h).
 *
 * These requests need only the RBAC verbs `get` on pods, replicasets and deployments, and `list` on pods.
 */
#include "kube/pods/pods.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kube/items.h"
#include "kube/pods/cache.h"
#include "kube/pods/pod_list.h"
#include "kube/pods/selector.h"
#include "kube/pods/workload.h"

/*
 * The maximum number of pods converted from JSON to struct kube_pod per loop iteration. Converting thousands
 * at once would delay election requests.
 */
#define PODS_PER_ITERATION 128
/*
 * How many queries normally perform steps 1 and 2 at a time. Each needs its own connection, and the TLS
 * handshakes of a whole burst would delay election requests.
 */
#define LOOKUPS_MAX 8

struct kube_pods {
    struct kube_pods_query *query;
    struct kube *kube;
    struct list link;             /* In kube_pod_lookups(), until the Deployment is known. */
    bool is_waiting;              /* True while the lookup waits for others. */
    struct loop_timer wait_timer; /* Ends that wait. */
    struct kube_request request;
    void (*on_result)(struct kube_pods *state, json_t *object);
    struct pod_list_request list;
    struct loop_task task; /* Calls run_start() first. It is later reused for each call of convert_batch(). */
    struct buf selector;
    json_t *deployment;
    json_t *pods;      /* An array of pods, as reduced by workload_trim(). */
    bool needs_filter; /* `pods` came from the cache and includes pods of other Deployments. */
    size_t next_pod;   /* The index in `pods` of the next pod to convert to a result. */
    struct kube_pod *results;
    size_t n_results;
    json_t *replica_sets; /* Maps names to ReplicaSets, or to JSON null for deleted ones. */
};

static void get_deployment(struct kube_pods *s, const char *name);
static void end_lookup(struct kube_pods *s);

/* --- the result --- */

static void free_state(struct kube_pods *s)
{
    end_lookup(s);
    json_decref(s->deployment);
    json_decref(s->pods);
    json_decref(s->replica_sets);
    buf_fini(&s->selector);
    mem_free(s->results);
    mem_free(s);
}

static void finish(struct kube_pods *s)
{
    struct kube_pods_query *query = s->query;
    query->state = NULL;
    query->error.code = query->err;
    query->done(query); /* This may free the query. */
    free_state(s);
}

static void fail(struct kube_pods *s, enum err err, const struct error *error)
{
    s->query->err = err;
    s->query->error = *error;
    finish(s);
}

static int by_name(const void *a, const void *b)
{
    return str_cmp(((const struct kube_pod *)a)->name, ((const struct kube_pod *)b)->name);
}

static void succeed(struct kube_pods *s)
{
    struct kube_pods_query *query = s->query;
    qsort(s->results, s->n_results, sizeof *s->results, by_name);
    query->pods = s->results;
    query->n_pods = s->n_results;
    query->deployment_found = str_of(workload_name(s->deployment));
    query->err = EA_OK;
    finish(s);
}

static bool is_selected(const struct kube_pods *s, const json_t *pod)
{
    return !s->needs_filter ||
           selector_matches(json_object_get(json_object_get(s->deployment, "spec"), "selector"),
                            json_object_get(json_object_get(pod, "metadata"), "labels"));
}

/*
 * Selectors can overlap, so the ReplicaSet's owner decides. If the ReplicaSet was deleted or is not cached yet,
 * its name decides: a Deployment names its ReplicaSets DEPLOYMENT-HASH.
 */
static bool owns_replica_set(const struct kube_pods *s, const char *name)
{
    struct str deployment = str_of(workload_name(s->deployment));
    const json_t *replica_set = json_object_get(s->replica_sets, name);
    if (json_is_object(replica_set)) {
        return str_eq(str_of(workload_owner(replica_set, "Deployment")), deployment);
    }
    const char *hash = strrchr(name, '-');
    return hash != NULL && str_eq(str_from(name, (size_t)(hash - name)), deployment);
}

/* Adds the pod to the results if it matches the Deployment's selector and belongs to one of its ReplicaSets. */
static void convert_pod(struct kube_pods *s, const json_t *object)
{
    struct kube_pod *pod = &s->results[s->n_results];
    if (!is_selected(s, object)) {
        return;
    }
    workload_read_pod(object, pod);
    if (pod->replica_set.n > 0 && owns_replica_set(s, pod->replica_set.p)) {
        workload_read_replica_set(json_object_get(s->replica_sets, pod->replica_set.p), pod);
        s->n_results++;
    }
}

static void convert_batch(struct loop *loop, struct loop_task *task)
{
    struct kube_pods *s = CONTAINER_OF(task, struct kube_pods, task);
    size_t n = json_array_size(s->pods);
    if (s->query == NULL) { /* The query was canceled. */
        free_state(s);
        return;
    }
    for (size_t batch_end = s->next_pod + PODS_PER_ITERATION; s->next_pod < n && s->next_pod < batch_end;
         s->next_pod++) {
        convert_pod(s, json_array_get(s->pods, s->next_pod));
    }
    if (s->next_pod < n) {
        loop_at_start(loop, task);
    } else {
        succeed(s);
    }
}

/* Starts building the result from the fetched objects, in the next loop iteration. */
static void start_conversion(struct kube_pods *s)
{
    s->results = mem_alloc((json_array_size(s->pods) + 1) * sizeof *s->results);
    s->task.run = convert_batch;
    loop_at_start(kube_loop(s->query->kube), &s->task);
}

/* --- fetching one object --- */

static void on_object(struct kube_request *request)
{
    struct kube_pods *s = CONTAINER_OF(request, struct kube_pods, request);
    json_t *object = NULL;
    enum err err = request->err;
    if (err == EA_OK) {
        err = kube_json_parse(request->response, &object, &request->error);
    }
    if (err == EA_OK) {
        s->on_result(s, object);
        json_decref(object);
    } else {
        struct error error = request->error;
        fail(s, err, &error);
    }
}

static void get_object(struct kube_pods *s, const char *what, const char *api, const char *resource,
                       const char *name, void (*on_result)(struct kube_pods *s, json_t *object))
{
    struct buf path = BUF_EMPTY;
    buf_format(&path, "%s/namespaces/", api);
    buf_add_url_component(&path, str_of(s->query->ns));
    buf_format(&path, "/%s/", resource);
    buf_add_url_component(&path, str_of(name));
    s->on_result = on_result;
    s->request = (struct kube_request){
        .method = KUBE_GET,
        .what = what,
        .path = buf_str(&path),
        .deadline = s->query->deadline,
        .done = on_object,
    };
    kube_send(s->query->kube, &s->request);
    buf_fini(&path);
}

/* --- finding the Deployment from a pod name --- */

static void fail_without_owner(struct kube_pods *s, const char *kind)
{
    struct error error;
    (void)error_set(&error, EA_NOT_FOUND, "the pod \"%s\" is not owned by a %s", s->query->pod_name, kind);
    fail(s, EA_NOT_FOUND, &error);
}

static void on_owner_replica_set(struct kube_pods *s, json_t *replica_set)
{
    const char *deployment = workload_owner(replica_set, "Deployment");
    if (deployment == NULL) {
        fail_without_owner(s, "Deployment");
    } else {
        get_deployment(s, deployment);
    }
}

static void on_pod(struct kube_pods *s, json_t *pod)
{
    const char *replica_set = workload_owner(pod, "ReplicaSet");
    if (replica_set == NULL) {
        fail_without_owner(s, "ReplicaSet");
    } else {
        get_object(s, "get replicasets", "/apis/apps/v1", "replicasets", replica_set, on_owner_replica_set);
    }
}

/* --- the Deployment and its pods --- */

static void on_listed(struct pod_list_request *request, const struct pod_list_result *result)
{
    struct kube_pods *s = CONTAINER_OF(request, struct kube_pods, list);
    if (result->error.code != EA_OK) {
        fail(s, result->error.code, &result->error);
        return;
    }
    s->pods = json_incref(result->pods);
    s->replica_sets = json_incref(result->replica_sets);
    start_conversion(s);
}

static void on_deployment(struct kube_pods *s, json_t *deployment)
{
    struct error error = ERROR_NONE;
    end_lookup(s);
    s->deployment = workload_trim(WORKLOAD_DEPLOYMENT, deployment);
    if (s->deployment == NULL) {
        fail(s, error_set(&error, EA_PROTOCOL, "the Deployment has no name"), &error);
        return;
    }
    const json_t *selector = json_object_get(json_object_get(deployment, "spec"), "selector");
    enum err err = selector_text(selector, &s->selector, &error);
    if (err != EA_OK) {
        fail(s, err, &error);
        return;
    }
    s->list = (struct pod_list_request){.deadline = s->query->deadline, .done = on_listed};
    pod_list_join(s->query->kube, &s->list, s->query->ns, s->selector.p);
}

static void get_deployment(struct kube_pods *s, const char *name)
{
    get_object(s, "get deployments", "/apis/apps/v1", "deployments", name, on_deployment);
}

/* --- limiting the lookups of Deployments --- */

static void begin_lookup(struct kube_pods *s)
{
    const struct kube_pods_query *query = s->query;
    s->is_waiting = false;
    loop_timer_stop(kube_loop(s->kube), &s->wait_timer);
    if (query->pod_name != NULL && query->pod_name[0] != '\0') {
        get_object(s, "get pods", "/api/v1", "pods", query->pod_name, on_pod);
    } else {
        get_deployment(s, query->deployment);
    }
}

static void on_wait_timer(struct loop *loop, struct loop_timer *timer)
{
    begin_lookup(CONTAINER_OF(timer, struct kube_pods, wait_timer));
}

static void begin_oldest_lookups(struct kube *kube)
{
    const struct list *all = kube_pod_lookups(kube);
    struct list *at = all->next;
    for (unsigned i = 0; i < LOOKUPS_MAX && at != all; i++, at = at->next) {
        struct kube_pods *s = CONTAINER_OF(at, struct kube_pods, link);
        if (s->is_waiting) {
            begin_lookup(s);
        }
    }
}

static void end_lookup(struct kube_pods *s)
{
    if (!list_is_empty(&s->link)) {
        list_remove(&s->link);
        loop_timer_stop(kube_loop(s->kube), &s->wait_timer);
        begin_oldest_lookups(s->kube);
    }
}

/* --- starting and canceling --- */

static void run_start(struct loop *loop, struct loop_task *task)
{
    struct kube_pods *s = CONTAINER_OF(task, struct kube_pods, task);
    struct kube_pods_query *query = s->query;
    struct cache_view view;
    if (query == NULL) { /* The query was canceled. */
        free_state(s);
        return;
    }
    if (query->cache == NULL || !cache_get_view(query->cache, query->ns, &view)) {
        s->is_waiting = true;
        s->wait_timer.fire = on_wait_timer;
        loop_timer_start(loop, &s->wait_timer, pod_list_wait_limit(loop_now(loop), query->deadline));
        list_insert(kube_pod_lookups(s->kube), &s->link);
        begin_oldest_lookups(s->kube);
        return;
    }
    struct error error = ERROR_NONE;
    enum err err = cache_find_deployment(&view, query, &s->deployment, &error);
    if (err != EA_OK) {
        fail(s, err, &error);
        return;
    }
    const char *name;
    json_t *pod;
    /*
     * Take a snapshot of the cached pods. Building the result takes several loop iterations, and the cache
     * can change meanwhile. Copying the references is enough, because the pod objects are immutable.
     */
    s->pods = json_array();
    json_object_foreach(view.objects[WORKLOAD_POD], name, pod)
    {
        (void)json_array_append(s->pods, pod);
    }
    s->replica_sets = json_incref(view.objects[WORKLOAD_REPLICA_SET]);
    s->needs_filter = true;
    start_conversion(s);
}

void kube_pods_find(struct kube_pods_query *query)
{
    struct kube_pods *s = mem_zalloc(sizeof *s);
    assert(query->state == NULL && query->done != NULL);
    s->query = query;
    s->kube = query->kube;
    list_init(&s->link);
    s->task.run = run_start;
    query->state = s;
    query->pods = NULL;
    query->n_pods = 0;
    query->deployment_found = str_from(NULL, 0);
    query->error = ERROR_NONE;
    loop_at_start(kube_loop(query->kube), &s->task);
}

void kube_pods_cancel(struct kube_pods_query *query)
{
    struct kube_pods *s = query->state;
    if (s == NULL) {
        return;
    }
    query->state = NULL;
    if (s->task.queued) {
        s->query = NULL; /* The queued task frees the state. */
        return;
    }
    kube_cancel(query->kube, &s->request);
    pod_list_leave(&s->list);
    free_state(s);
}
