#include "kube/pods/pod_list.h"

#include <string.h>

#include "base/mem.h"
#include "kube/items.h"
#include "kube/pods/pods.h"
#include "kube/pods/workload.h"
#include "kube/watch.h"

#define STATUS_GONE  410
#define ATTEMPTS_MAX 5
#define WAIT_MAX_US  INT64_C(1000000)

struct pod_list {
    struct kube *kube;
    struct list link; /* In kube_pod_lists(), until the result is known. */
    struct list requests;
    char *ns;
    char *selector;
    struct mono start_at;
    struct loop_timer start_timer;
    unsigned attempts; /* 0 until the list has started. */
    struct buf path;
    struct kube_list pages;
    struct kube_request get;
    void *next_replica_set; /* An iterator of result.replica_sets. */
    struct pod_list_result result;
};

static void start(struct pod_list *list);

/* Returns a list of these pods that has started, or one that is waiting. Returns NULL if there is none. */
static struct pod_list *find(struct kube *kube, const char *ns, const char *selector, bool started)
{
    const struct list *all = kube_pod_lists(kube);
    for (struct list *at = all->next; at != all; at = at->next) {
        struct pod_list *list = CONTAINER_OF(at, struct pod_list, link);
        if ((list->attempts > 0) == started && strcmp(list->ns, ns) == 0 &&
            strcmp(list->selector, selector) == 0) {
            return list;
        }
    }
    return NULL;
}

/* --- ending a list --- */

static void detach(struct pod_list_request *request)
{
    loop_timer_stop(kube_loop(request->list->kube), &request->timer);
    list_remove(&request->link);
    request->list = NULL;
}

/* Passes the result to the remaining requests, frees the list, and starts the next one. */
static void finish(struct pod_list *list)
{
    list_remove(&list->link);
    loop_timer_stop(kube_loop(list->kube), &list->start_timer);
    struct pod_list *next = find(list->kube, list->ns, list->selector, false);
    if (next != NULL) {
        start(next);
    }
    while (!list_is_empty(&list->requests)) {
        struct pod_list_request *request = CONTAINER_OF(list->requests.next, struct pod_list_request, link);
        detach(request);
        request->done(request, &list->result);
    }
    json_decref(list->result.pods);
    json_decref(list->result.replica_sets);
    buf_fini(&list->path);
    mem_free(list->ns);
    mem_free(list->selector);
    mem_free(list);
}

static void fail(struct pod_list *list, enum err err, const struct error *error)
{
    list->result.error = *error;
    list->result.error.code = err;
    finish(list);
}

void pod_list_leave(struct pod_list_request *request)
{
    struct pod_list *list = request->list;
    if (list == NULL) {
        return;
    }
    detach(request);
    bool is_finishing = list_is_empty(&list->link);
    if (list_is_empty(&list->requests) && !is_finishing) {
        kube_cancel(list->kube, &list->get);
        kube_list_cancel(&list->pages);
        finish(list);
    }
}

static void on_deadline(struct loop *loop, struct loop_timer *timer)
{
    struct pod_list_request *request = CONTAINER_OF(timer, struct pod_list_request, timer);
    struct pod_list_result result = {.pods = NULL};
    (void)error_set(&result.error, EA_TIMEOUT, "list pods: the API server did not respond in time");
    pod_list_leave(request);
    request->done(request, &result);
}

/* --- the ReplicaSets, fetched one at a time because there are rarely more than two --- */

static void on_replica_set(struct kube_request *request);

static void get_next_replica_set(struct pod_list *list)
{
    if (list->next_replica_set == NULL) {
        finish(list);
        return;
    }
    struct buf path = BUF_EMPTY;
    buf_add_str(&path, STR("/apis/apps/v1/namespaces/"));
    buf_add_url_component(&path, str_of(list->ns));
    buf_add_str(&path, STR("/replicasets/"));
    buf_add_url_component(&path, str_of(json_object_iter_key(list->next_replica_set)));
    list->get = (struct kube_request){
        .method = KUBE_GET,
        .what = "get replicasets",
        .path = buf_str(&path),
        .deadline = list->pages.deadline,
        .done = on_replica_set,
    };
    kube_send(list->kube, &list->get);
    buf_fini(&path);
}

static void on_replica_set(struct kube_request *request)
{
    struct pod_list *list = CONTAINER_OF(request, struct pod_list, get);
    json_t *object = NULL;
    enum err err = request->err;
    if (err == EA_OK) {
        err = kube_json_parse(request->response, &object, &request->error);
    }
    if (err != EA_OK && err != EA_NOT_FOUND) {
        fail(list, err, &request->error);
        return;
    }
    json_t *trimmed = workload_trim(WORKLOAD_REPLICA_SET, object);
    json_decref(object);
    if (trimmed != NULL) {
        (void)json_object_iter_set_new(list->result.replica_sets, list->next_replica_set, trimmed);
    }
    list->next_replica_set = json_object_iter_next(list->result.replica_sets, list->next_replica_set);
    get_next_replica_set(list);
}

/* --- the pods --- */

static bool on_pod(struct kube_list *pages, json_t *object)
{
    struct pod_list *list = pages->user;
    const char *replica_set = workload_owner(object, "ReplicaSet");
    json_t *pod = workload_trim(WORKLOAD_POD, object);
    if (replica_set != NULL && json_object_get(list->result.replica_sets, replica_set) == NULL) {
        (void)json_object_set_new(list->result.replica_sets, replica_set, json_null());
    }
    if (pod != NULL) {
        (void)json_array_append_new(list->result.pods, pod);
    }
    return true;
}

static void request_first_page(struct pod_list *list)
{
    json_decref(list->result.pods);
    json_decref(list->result.replica_sets);
    list->result.pods = json_array();
    list->result.replica_sets = json_object();
    list->attempts++;
    kube_list_start(list->kube, &list->pages);
}

static void on_last_page(struct kube_list *pages)
{
    struct pod_list *list = pages->user;
    if (pages->status == STATUS_GONE && list->attempts < ATTEMPTS_MAX) {
        request_first_page(list); /* The list expired between two pages. */
    } else if (pages->err != EA_OK) {
        fail(list, pages->err, &pages->error);
    } else if (json_object_size(list->result.replica_sets) > KUBE_REPLICA_SETS_MAX) {
        (void)error_set(&list->result.error, EA_TOO_LARGE,
                        "the Deployment has pods of more than %d ReplicaSets", KUBE_REPLICA_SETS_MAX);
        finish(list);
    } else {
        list->next_replica_set = json_object_iter(list->result.replica_sets);
        get_next_replica_set(list);
    }
}

/* --- starting a list --- */

/* The list gets the latest deadline of its requests. Each of the others needs a timer. */
static struct mono share_deadline(struct pod_list *list)
{
    struct mono latest = {INT64_MIN};
    for (struct list *at = list->requests.next; at != &list->requests; at = at->next) {
        latest = mono_max(latest, CONTAINER_OF(at, struct pod_list_request, link)->deadline);
    }
    for (struct list *at = list->requests.next; at != &list->requests; at = at->next) {
        struct pod_list_request *request = CONTAINER_OF(at, struct pod_list_request, link);
        if (mono_before(request->deadline, latest)) {
            request->timer.fire = on_deadline;
            loop_timer_start(kube_loop(list->kube), &request->timer, request->deadline);
        }
    }
    return latest;
}

static void start(struct pod_list *list)
{
    loop_timer_stop(kube_loop(list->kube), &list->start_timer);
    buf_add_str(&list->path, STR("/api/v1/namespaces/"));
    buf_add_url_component(&list->path, str_of(list->ns));
    buf_add_str(&list->path, STR("/pods"));
    buf_add(&list->path, "", 1);
    list->pages = (struct kube_list){
        .what = "list pods",
        .path = list->path.p,
        .selector = list->selector,
        .deadline = share_deadline(list),
        .item = on_pod,
        .done = on_last_page,
        .user = list,
    };
    request_first_page(list);
}

static void on_start_timer(struct loop *loop, struct loop_timer *timer)
{
    start(CONTAINER_OF(timer, struct pod_list, start_timer));
}

static struct pod_list *add_list(struct kube *kube, const char *ns, const char *selector)
{
    struct pod_list *list = mem_zalloc(sizeof *list);
    list->kube = kube;
    list->ns = mem_text(str_of(ns));
    list->selector = mem_text(str_of(selector));
    list->start_at = MONO_NEVER;
    list->start_timer.fire = on_start_timer;
    list_init(&list->requests);
    list_insert(kube_pod_lists(kube), &list->link);
    return list;
}

struct mono pod_list_wait_limit(struct mono now, struct mono deadline)
{
    int64_t wait_us = mono_sub(deadline, now) / 4;
    return mono_add_us(now, wait_us < WAIT_MAX_US ? wait_us : WAIT_MAX_US);
}

void pod_list_join(struct kube *kube, struct pod_list_request *request, const char *ns, const char *selector)
{
    struct pod_list *list = find(kube, ns, selector, false);
    if (list == NULL) {
        list = add_list(kube, ns, selector);
    }
    request->list = list;
    list_insert(&list->requests, &request->link);
    if (find(kube, ns, selector, true) == NULL) {
        start(list);
        return;
    }
    /* The list normally starts earlier, when the previous one ends. */
    list->start_at =
        mono_min(list->start_at, pod_list_wait_limit(loop_now(kube_loop(kube)), request->deadline));
    loop_timer_start(kube_loop(kube), &list->start_timer, list->start_at);
}
