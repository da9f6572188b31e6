#include "elector/routing.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "kube/watch.h"

#define LABEL           "election-agent/pod-uid"
#define ANNOTATION      "election-agent/election"
#define CALL_TIMEOUT_US INT64_C(5000000)
#define RETRY_US        INT64_C(2000000)
/* The minimum time between patches, in case another controller keeps resetting the selector. */
#define REPAIR_US       INT64_C(500000)
#define QUICK_CONFLICTS 3 /* After this many consecutive version conflicts, patches are RETRY_US apart. */
/* The interval of the warning about two elections. The selector's other changes are not logged meanwhile. */
#define CONFLICT_LOG_US INT64_C(60000000)

#define FIX_POD_ACCESS     "grant the service account get and patch on pods"
#define FIX_POD_NAME       "set POD_NAME to the name of the pod"
#define FIX_SERVICE_ACCESS "grant the service account list, watch and patch on this Service"
#define FIX_SERVICE_NAME   "create the Service in the pod's namespace, or correct --service"

struct routing {
    struct routing_options options;
    struct loop *loop;
    struct kube_request request;
    struct loop_timer timer;
    struct mono next_at;      /* The earliest time for the next request. */
    struct kube_watch *watch; /* Watches the Service. NULL unless this pod leads. */
    json_t *uid;              /* The pod's UID. NULL until the pod has been read. */
    json_t *labels;           /* The pod's labels. */
    json_t *version; /* The Service's resourceVersion. NULL while the Service is unknown or missing. */
    json_t *selector;
    json_t *writer;          /* The Service's ANNOTATION: the election that last wrote the selector. */
    struct mono quiet_until; /* The end of CONFLICT_LOG_US. */
    bool has_written; /* True if the Service has had this election's ANNOTATION since this pod was elected. */
    struct error logged_error; /* The last logged error, to suppress repeats. */
    unsigned conflicts;        /* Consecutive patches of the Service that had a version conflict. */
    bool busy;                 /* True while `request` is in progress. */
    bool routed;               /* True if the selector matched this pod at the last logged check. */
};

static json_t *at(const json_t *object, const char *part, const char *key)
{
    return json_object_get(json_object_get(object, part), key);
}

static void replace(json_t **slot, json_t *value)
{
    json_incref(value);
    json_decref(*slot);
    *slot = value;
}

static void schedule(struct routing *r)
{
    loop_timer_start(r->loop, &r->timer, mono_max(r->next_at, loop_now(r->loop)));
}

static void report(struct routing *r, const struct error *error, const char *if_denied,
                   const char *if_missing)
{
    if (strcmp(r->logged_error.text, error->text) != 0) {
        r->logged_error = *error;
        log_warning("service", "cannot route the Service to the leader; retrying",
                    LOG_TEXT("service", r->options.service), LOG_TEXT("why", error->text),
                    LOG_TEXT("fix", error->code == EA_DENIED      ? if_denied
                                    : error->code == EA_NOT_FOUND ? if_missing
                                                                  : "check the API server"));
    }
}

static void retry_later(struct routing *r)
{
    int64_t us = r->request.retry_after_us;
    r->next_at = mono_add_us(loop_now(r->loop), us > RETRY_US ? us : RETRY_US);
}

/* Sends a GET, or a PATCH if `patch` is not NULL. Takes ownership of `patch`. */
static void send_request(struct routing *r, const char *what, const char *resource, const char *name,
                         json_t *patch, void (*done)(struct kube_request *request))
{
    char path[KUBE_PATH_BYTES];
    char *body = patch != NULL ? json_dumps(patch, JSON_COMPACT) : NULL;
    (void)snprintf(path, sizeof path, "/api/v1/namespaces/%s/%s/%s", r->options.ns, resource, name);
    r->busy = true;
    r->request = (struct kube_request){.method = patch != NULL ? KUBE_PATCH : KUBE_GET,
                                       .what = what,
                                       .path = str_of(path),
                                       .body = str_of(body),
                                       .deadline = mono_add_us(loop_now(r->loop), CALL_TIMEOUT_US),
                                       /*
                                        * Retries are left to on_timer(), which first checks that a write is
                                        * still wanted.
                                        */
                                       .no_retry = true,
                                       .done = done,
                                       .user = r};
    kube_send(r->options.kube, &r->request);
    mem_free(body);
    json_decref(patch);
}

/* --- the pod's label --- */

static bool is_labeled(const struct routing *r)
{
    return json_equal(json_object_get(r->labels, LABEL), r->uid);
}

static void on_pod(struct kube_request *request)
{
    struct routing *r = request->user;
    json_t *pod = NULL;
    r->busy = false;
    if (request->err == EA_OK && kube_json_parse(request->response, &pod, &request->error) == EA_OK) {
        replace(&r->uid, at(pod, "metadata", "uid"));
        replace(&r->labels, at(pod, "metadata", "labels"));
        (void)error_set(&request->error, EA_PROTOCOL, "%s: the pod has no label " LABEL, request->what);
    }
    /* Check the label even after a successful patch, because an admission webhook can remove it. */
    if (pod == NULL || r->uid == NULL || (request->method == KUBE_PATCH && !is_labeled(r))) {
        report(r, &request->error, FIX_POD_ACCESS, FIX_POD_NAME);
        retry_later(r);
    }
    json_decref(pod);
    schedule(r);
}

void routing_observe_pod(struct routing *r, const char *uid, json_t *labels)
{
    if (str_eq(str_of(json_string_value(r->uid)), str_of(uid)) && !json_equal(labels, r->labels)) {
        replace(&r->labels, labels);
        r->routed = false; /* A selector that no longer matches was not changed by another client. */
        schedule(r);
    }
}

static void label_pod(struct routing *r)
{
    if (r->uid == NULL) {
        send_request(r, "get pods", "pods", r->options.pod, NULL, on_pod);
        return;
    }
    /*
     * Including metadata.uid makes the patch fail if this pod has been replaced by another of the same name.
     */
    json_t *patch = json_pack("{s:{s:O,s:{s:O}}}", "metadata", "uid", r->uid, "labels", LABEL, r->uid);
    send_request(r, "patch pods", "pods", r->options.pod, patch, on_pod);
}

/* --- the Service's selector --- */

/*
 * Returns a merge patch that makes the Service's selector match only this pod. The patch sets LABEL to the
 * pod's UID, and removes the keys that do not match this pod's labels. All other keys are kept, so that
 * deployment tools still find the keys that they applied.
 */
static json_t *selector_changes(const struct routing *r)
{
    json_t *changes = json_object();
    const char *key;
    json_t *value;
    json_object_foreach(r->selector, key, value)
    {
        if (!json_equal(value, json_object_get(r->labels, key))) {
            (void)json_object_set_new(changes, key, json_null());
        }
    }
    if (!json_equal(json_object_get(r->selector, LABEL), r->uid)) {
        (void)json_object_set(changes, LABEL, r->uid);
    }
    return changes;
}

/* Ignores the response body, because the watch delivers the Service's new state. */
static void on_patched(struct kube_request *request)
{
    struct routing *r = request->user;
    r->busy = false;
    r->next_at = mono_add_us(loop_now(r->loop), REPAIR_US);
    r->conflicts = request->err == EA_HELD ? r->conflicts + 1 : 0;
    if (r->conflicts > QUICK_CONFLICTS) {
        retry_later(r);
    }
    if (request->err == EA_HELD && r->watch != NULL) {
        /* A version conflict may mean that the watch has stalled, so list the Service again. */
        kube_watch_relist(r->watch);
    } else if (request->err != EA_OK && request->err != EA_HELD) {
        report(r, &request->error, FIX_SERVICE_ACCESS, FIX_SERVICE_NAME);
        retry_later(r);
    }
    schedule(r);
}

static bool is_own_election(const struct routing *r)
{
    return str_eq(str_of(json_string_value(r->writer)), str_of(r->options.election));
}

/*
 * Returns true if the leader of another election has replaced this pod's selector. An annotation from before
 * this election's first write is no conflict, because the election may have been renamed.
 */
static bool has_conflict(const struct routing *r)
{
    return r->has_written && json_is_string(r->writer) && !is_own_election(r);
}

static void log_selector(struct routing *r, bool selected)
{
    struct mono now = loop_now(r->loop);
    if (mono_before(now, r->quiet_until)) {
        loop_timer_start(r->loop, &r->timer, r->quiet_until); /* Logs the recovery if no change follows. */
        return;
    }
    if (!selected && has_conflict(r)) {
        r->quiet_until = mono_add_us(now, CONFLICT_LOG_US);
        log_warning("service", "two elections use one Service; traffic alternates between their leaders",
                    LOG_TEXT("service", r->options.service), LOG_TEXT("election", r->options.election),
                    LOG_TEXT("other_election", json_string_value(r->writer)),
                    LOG_TEXT("fix", "give both workloads the same election, or each its own Service"));
    } else if (selected && (!r->routed || r->logged_error.text[0] != '\0')) {
        r->logged_error = ERROR_NONE;
        log_info("service", "Service selects this pod", LOG_TEXT("service", r->options.service));
    } else if (!selected && r->routed) {
        log_warning("service", "Service selector was changed by another client; restoring it",
                    LOG_TEXT("service", r->options.service));
    }
    r->routed = selected;
}

static void select_pod(struct routing *r)
{
    json_t *changes = selector_changes(r);
    bool selected = json_object_size(changes) == 0;
    log_selector(r, selected);
    if (!selected) {
        json_t *patch =
            json_pack("{s:{s:O,s:{s:s}},s:{s:O}}", "metadata", "resourceVersion", r->version, "annotations",
                      ANNOTATION, r->options.election, "spec", "selector", changes);
        send_request(r, "patch services", "services", r->options.service, patch, on_patched);
    }
    json_decref(changes);
}

static void on_service(void *user, enum kube_event event, json_t *service)
{
    struct routing *r = user;
    if (event == KUBE_ADDED || event == KUBE_MODIFIED) {
        replace(&r->version, at(service, "metadata", "resourceVersion"));
        replace(&r->selector, at(service, "spec", "selector"));
        replace(&r->writer, json_object_get(at(service, "metadata", "annotations"), ANNOTATION));
        r->has_written = r->has_written || is_own_election(r);
    } else if (event == KUBE_LISTING || event == KUBE_DELETED) {
        replace(&r->version, NULL);
    }
    if (event == KUBE_BROKEN) {
        report(r, kube_watch_error(r->watch), FIX_SERVICE_ACCESS, FIX_SERVICE_NAME);
    } else if ((event == KUBE_SYNCED || event == KUBE_DELETED) && r->version == NULL) {
        struct error missing;
        (void)error_set(&missing, EA_NOT_FOUND, "Service \"%s\" not found in namespace \"%s\"",
                        r->options.service, r->options.ns);
        report(r, &missing, FIX_SERVICE_ACCESS, FIX_SERVICE_NAME);
    }
    schedule(r);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct routing *r = CONTAINER_OF(timer, struct routing, timer);
    if (r->busy) {
        return;
    }
    if (!is_labeled(r)) {
        label_pod(r);
    } else if (r->version != NULL && r->options.leads(r->options.user)) {
        select_pod(r);
    }
}

void routing_follow(struct routing *r, bool leads)
{
    if (leads && r->watch == NULL) {
        char path[KUBE_PATH_BYTES];
        char field[KUBE_PATH_BYTES];
        (void)snprintf(path, sizeof path, "/api/v1/namespaces/%s/services", r->options.ns);
        (void)snprintf(field, sizeof field, "metadata.name=%s", r->options.service);
        r->watch = kube_watch_start(
            r->options.kube,
            &(struct kube_watch_options){
                .what = "watch services", .path = path, .field = field, .on_event = on_service, .user = r});
    } else if (!leads && r->watch != NULL) {
        kube_watch_stop(r->watch);
        r->watch = NULL;
        r->routed = r->has_written = false;
        replace(&r->version, NULL);
    }
}

struct routing *routing_new(const struct routing_options *options)
{
    struct routing *r = mem_zalloc(sizeof *r);
    r->options = *options;
    r->loop = kube_loop(options->kube);
    r->timer.fire = on_timer;
    schedule(r);
    return r;
}

void routing_free(struct routing *r)
{
    if (r == NULL) {
        return;
    }
    routing_follow(r, false);
    kube_cancel(r->options.kube, &r->request);
    loop_timer_stop(r->loop, &r->timer);
    json_decref(r->uid);
    json_decref(r->labels);
    json_decref(r->selector);
    json_decref(r->writer);
    mem_free(r);
}
