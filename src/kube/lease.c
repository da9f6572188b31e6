#include "kube/lease.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "kube/lease_sharing.h"
#include "kube/timestamp.h"

#define API  "coordination.k8s.io/v1"
#define PATH "/apis/" API "/namespaces/"

static const char *const preserved_metadata[] = {"labels", "annotations", "ownerReferences", "finalizers"};
static const char *const spec_known[] = {"holderIdentity", "leaseDurationSeconds", "leaseTransitions",
                                         "acquireTime", "renewTime"};

/* --- memory --- */

void kube_lease_fini(struct kube_lease *lease)
{
    json_decref(lease->meta);
    json_decref(lease->rest);
    *lease = (struct kube_lease){.meta = NULL};
}

static json_t *copy_of(const json_t *value)
{
    return value != NULL ? json_deep_copy(value) : NULL;
}

void kube_lease_copy(struct kube_lease *to, const struct kube_lease *from)
{
    struct kube_lease old = *to;
    *to = *from;
    to->meta = copy_of(from->meta);
    to->rest = copy_of(from->rest);
    kube_lease_fini(&old);
}

/* --- metadata --- */

/* Returns metadata[key], which is created with make() if it is missing. */
static json_t *meta_part(struct kube_lease *lease, const char *key, json_t *(*make)(void))
{
    if (lease->meta == NULL) {
        lease->meta = json_object();
    }
    json_t *part = json_object_get(lease->meta, key);
    if (part == NULL) {
        part = make();
        (void)json_object_set_new(lease->meta, key, part);
    }
    return part;
}

struct str kube_lease_annotation(const struct kube_lease *lease, const char *key)
{
    const json_t *value = json_object_get(json_object_get(lease->meta, "annotations"), key);
    return str_from(json_string_value(value), json_string_length(value));
}

void kube_lease_annotate(struct kube_lease *lease, const char *key, struct str value)
{
    (void)json_object_set_new(meta_part(lease, "annotations", json_object), key,
                              json_stringn(value.p, value.n));
}

void kube_lease_remove_annotation(struct kube_lease *lease, const char *key)
{
    (void)json_object_del(json_object_get(lease->meta, "annotations"), key);
}

static bool is_pod(const json_t *owner)
{
    const char *kind = json_string_value(json_object_get(owner, "kind"));
    return kind != NULL && strcmp(kind, "Pod") == 0;
}

void kube_lease_set_owner(struct kube_lease *lease, const char *pod_name, const char *pod_uid)
{
    json_t *owners = json_object_get(lease->meta, "ownerReferences");
    for (size_t i = json_array_size(owners); i > 0; i--) {
        if (is_pod(json_array_get(owners, i - 1))) {
            (void)json_array_remove(owners, i - 1);
        }
    }
    if (pod_name == NULL) {
        return;
    }
    (void)json_array_append_new(meta_part(lease, "ownerReferences", json_array),
                                json_pack("{s:s, s:s, s:s, s:s}", "apiVersion", "v1", "kind", "Pod", "name",
                                          pod_name, "uid", pod_uid));
}

struct str kube_lease_owner(const struct kube_lease *lease)
{
    const json_t *owners = json_object_get(lease->meta, "ownerReferences");
    for (size_t i = 0; i < json_array_size(owners); i++) {
        if (is_pod(json_array_get(owners, i))) {
            return str_of(json_string_value(json_object_get(json_array_get(owners, i), "uid")));
        }
    }
    return str_from(NULL, 0);
}

/* --- from JSON --- */

/*
 * Copies a string field to `out`. A missing field becomes an empty string. Each NUL byte in the value is
 * replaced with 0x7f (DEL). A NUL would truncate the C string, which could then equal a valid name.
 */
static bool get_text(const json_t *object, const char *key, char *out, size_t cap)
{
    const json_t *value = json_object_get(object, key);
    out[0] = '\0';
    if (value == NULL || json_is_null(value)) {
        return true;
    }
    size_t n = json_string_length(value);
    if (!json_is_string(value) || n >= cap) {
        return false;
    }
    memcpy(out, json_string_value(value), n + 1);
    for (char *nul = out; (nul = memchr(nul, '\0', n - (size_t)(nul - out))) != NULL;) {
        *nul = '\x7f';
    }
    return true;
}

static bool get_count(const json_t *object, const char *key, int64_t *out)
{
    const json_t *value = json_object_get(object, key);
    *out = json_integer_value(value);
    return value == NULL || json_is_null(value) || (json_is_integer(value) && *out >= 0 && *out <= INT32_MAX);
}

static bool get_time(const json_t *object, const char *key, struct wall *out)
{
    const json_t *value = json_object_get(object, key);
    out->us = 0;
    return value == NULL || json_is_null(value) ||
           (json_is_string(value) && wall_parse(str_of(json_string_value(value)), out));
}

static enum err invalid_field(const char *field, struct error *error)
{
    return error_set(error, EA_PROTOCOL, "a Lease's %s is invalid", field);
}

static enum err decode_meta(struct kube_lease *out, const json_t *meta, struct error *error)
{
    if (!get_text(meta, "namespace", out->ns, sizeof out->ns)) {
        return invalid_field("namespace", error);
    }
    if (!get_text(meta, "name", out->name, sizeof out->name) || out->name[0] == '\0') {
        return invalid_field("name", error);
    }
    if (!get_text(meta, "uid", out->uid, sizeof out->uid)) {
        return invalid_field("uid", error);
    }
    if (!get_text(meta, "resourceVersion", out->version, sizeof out->version)) {
        return invalid_field("resourceVersion", error);
    }
    for (size_t i = 0; i < ARRAY_LENGTH(preserved_metadata); i++) {
        json_t *part = json_object_get(meta, preserved_metadata[i]);
        bool list = i >= 2;
        if (part == NULL || json_is_null(part)) {
            continue;
        }
        if (list ? !json_is_array(part) : !json_is_object(part)) {
            return invalid_field(preserved_metadata[i], error);
        }
        if (out->meta == NULL) {
            out->meta = json_object();
        }
        (void)json_object_set_new(out->meta, preserved_metadata[i], json_deep_copy(part));
    }
    return EA_OK;
}

static enum err decode_spec(struct kube_lease *out, const json_t *spec, struct error *error)
{
    int64_t duration;
    if (!get_text(spec, "holderIdentity", out->holder, sizeof out->holder)) {
        return invalid_field("holderIdentity", error);
    }
    if (!get_count(spec, "leaseDurationSeconds", &duration)) {
        return invalid_field("leaseDurationSeconds", error);
    }
    if (!get_count(spec, "leaseTransitions", &out->transitions)) {
        return invalid_field("leaseTransitions", error);
    }
    if (!get_time(spec, "acquireTime", &out->acquired)) {
        return invalid_field("acquireTime", error);
    }
    if (!get_time(spec, "renewTime", &out->renewed)) {
        return invalid_field("renewTime", error);
    }
    out->duration_s = (int32_t)duration;
    out->rest = copy_of(spec);
    for (size_t i = 0; out->rest != NULL && i < ARRAY_LENGTH(spec_known); i++) {
        (void)json_object_del(out->rest, spec_known[i]);
    }
    kube_lease_adjust_after_read(out);
    return EA_OK;
}

enum err kube_lease_decode(struct kube_lease *out, const json_t *object, struct error *error)
{
    const json_t *meta = json_object_get(object, "metadata");
    const json_t *spec = json_object_get(object, "spec");
    *out = (struct kube_lease){.meta = NULL};
    if (!json_is_object(meta) || (spec != NULL && !json_is_object(spec) && !json_is_null(spec))) {
        return error_set(error, EA_PROTOCOL, "the object is not a Lease");
    }
    enum err err = decode_meta(out, meta, error);
    if (err == EA_OK) {
        err = decode_spec(out, spec, error);
    }
    if (err != EA_OK) {
        kube_lease_fini(out);
    }
    return err;
}

/* --- to JSON --- */

static void set_text(json_t *object, const char *key, const char *text)
{
    if (text[0] != '\0') {
        (void)json_object_set_new(object, key, json_string(text));
    }
}

static void set_time(json_t *object, const char *key, struct wall t)
{
    char text[KUBE_TIME_BYTES];
    if (t.us != 0) {
        kube_time_format(t, text);
        set_text(object, key, text);
    }
}

void kube_lease_encode(const struct kube_lease *lease, struct buf *out)
{
    struct kube_lease copy = {.meta = NULL};
    kube_lease_copy(&copy, lease);
    lease = &copy;
    kube_lease_adjust_before_write(&copy);
    json_t *meta = copy.meta != NULL ? json_incref(copy.meta) : json_object();
    json_t *spec = copy.rest != NULL ? json_incref(copy.rest) : json_object();
    set_text(meta, "name", lease->name);
    set_text(meta, "namespace", lease->ns);
    set_text(meta, "uid", lease->uid);
    set_text(meta, "resourceVersion", lease->version);
    /* Write an empty holder too, because nais/elector crashes on a Lease without this field. */
    (void)json_object_set_new(spec, "holderIdentity", json_string(lease->holder));
    if (lease->duration_s > 0) {
        (void)json_object_set_new(spec, "leaseDurationSeconds", json_integer(lease->duration_s));
    }
    (void)json_object_set_new(spec, "leaseTransitions", json_integer(lease->transitions));
    set_time(spec, "acquireTime", lease->acquired);
    set_time(spec, "renewTime", lease->renewed);
    json_t *doc =
        json_pack("{s:s, s:s, s:o, s:o}", "apiVersion", API, "kind", "Lease", "metadata", meta, "spec", spec);
    char *text = json_dumps(doc, JSON_COMPACT);
    /* Encoding cannot fail, because every string came from JSON or a validated name and is UTF-8. */
    assert(text != NULL);
    buf_add_str(out, str_of(text));
    mem_free(text);
    json_decref(doc);
    kube_lease_fini(&copy);
}

/* --- requests --- */

static void on_response(struct kube_request *request)
{
    struct kube_lease_call *call = CONTAINER_OF(request, struct kube_lease_call, request);
    json_t *doc;
    call->err = request->err;
    call->status = request->status;
    call->maybe_applied = request->maybe_applied;
    call->retry_after_us = request->retry_after_us;
    call->error = request->error;
    memcpy(call->reason, request->reason, sizeof call->reason);
    if (call->err == EA_OK) {
        call->err = kube_json_parse(request->response, &doc, &call->error);
        if (call->err == EA_OK) {
            call->err = kube_lease_decode(&call->lease, doc, &call->error);
            json_decref(doc);
        }
        /* The server applied the write even if we cannot decode its 2xx response. */
        call->maybe_applied = call->maybe_applied || (call->err != EA_OK && request->method != KUBE_GET);
    }
    json_t *meta = call->lease.meta; /* Save these pointers, because `done` may reuse or free the call. */
    json_t *rest = call->lease.rest;
    call->done(call);
    json_decref(meta);
    json_decref(rest);
}

void kube_lease_add_path(struct buf *path, const char *ns)
{
    buf_add_str(path, STR(PATH));
    buf_add_url_component(path, str_of(ns));
    buf_add_str(path, STR("/leases"));
}

static void send_request(struct kube *kube, struct kube_lease_call *call, enum kube_method method,
                         const char *what, const char *ns, const char *name, struct str body)
{
    struct buf path = BUF_EMPTY;
    kube_lease_add_path(&path, ns);
    if (name != NULL) {
        buf_add_str(&path, STR("/"));
        buf_add_url_component(&path, str_of(name));
    }
    if (call->dry_run) {
        buf_add_str(&path, STR("?dryRun=All"));
    }
    call->kube = kube;
    call->lease = (struct kube_lease){.meta = NULL};
    call->request = (struct kube_request){
        .method = method,
        .what = what,
        .path = buf_str(&path),
        .body = body,
        .deadline = call->deadline,
        .no_retry = call->no_retry,
        .priority = call->priority,
        .no_wait = call->no_wait,
        .is_dry_run = call->dry_run,
        .done = on_response,
    };
    kube_send(kube, &call->request);
    buf_fini(&path);
}

void kube_lease_get(struct kube *kube, struct kube_lease_call *call, const char *ns, const char *name)
{
    send_request(kube, call, KUBE_GET, "get leases", ns, name, str_from(NULL, 0));
}

void kube_lease_create(struct kube *kube, struct kube_lease_call *call, const struct kube_lease *lease)
{
    struct buf body = BUF_EMPTY;
    kube_lease_encode(lease, &body);
    send_request(kube, call, KUBE_POST, "create leases", lease->ns, NULL, buf_str(&body));
    buf_fini(&body);
}

void kube_lease_update(struct kube *kube, struct kube_lease_call *call, const struct kube_lease *lease)
{
    struct buf body = BUF_EMPTY;
    assert(lease->version[0] != '\0');
    kube_lease_encode(lease, &body);
    send_request(kube, call, KUBE_PUT, "update leases", lease->ns, lease->name, buf_str(&body));
    buf_fini(&body);
}

void kube_lease_cancel(struct kube_lease_call *call)
{
    kube_cancel(call->kube, &call->request);
}

/* --- watching --- */

struct kube_lease_watch {
    struct kube_watch *watch;
    struct kube_lease_watch_options options;
    struct loop_task free_task;
};

/*
 * Decodes the object of a watch event and passes the event on. Skips a Lease that cannot be decoded, such as
 * one whose holder name is too long.
 */
static void on_event(void *user, enum kube_event event, json_t *object)
{
    struct kube_lease_watch *w = user;
    struct kube_lease lease;
    struct error error = ERROR_NONE;
    if (object == NULL) {
        w->options.on_event(w->options.user, event, NULL);
    } else if (kube_lease_decode(&lease, object, &error) == EA_OK) {
        w->options.on_event(w->options.user, event, &lease);
        kube_lease_fini(&lease);
    }
}

struct kube_lease_watch *kube_lease_watch_start(struct kube *kube,
                                                const struct kube_lease_watch_options *options)
{
    struct kube_lease_watch *w = mem_zalloc(sizeof *w);
    struct buf path = BUF_EMPTY;
    struct buf field = BUF_EMPTY;
    w->options = *options;
    kube_lease_add_path(&path, options->ns);
    buf_add(&path, "", 1);
    if (options->name != NULL) {
        buf_format(&field, "metadata.name=%s", options->name);
    }
    buf_add(&field, "", 1);
    w->watch = kube_watch_start(kube, &(struct kube_watch_options){
                                          .what = "watch leases",
                                          .path = path.p,
                                          .selector = options->selector,
                                          .field = field.p,
                                          .on_event = on_event,
                                          .user = w,
                                      });
    buf_fini(&path);
    buf_fini(&field);
    return w;
}

static void run_free(struct loop *loop, struct loop_task *task)
{
    mem_free(CONTAINER_OF(task, struct kube_lease_watch, free_task));
}

void kube_lease_watch_stop(struct kube_lease_watch *w)
{
    struct loop *loop = kube_watch_loop(w->watch);
    kube_watch_stop(w->watch);
    w->free_task.run = run_free;
    loop_at_end(loop, LOOP_STAGE_FREE, &w->free_task);
}

void kube_lease_watch_relist(struct kube_lease_watch *w)
{
    kube_watch_relist(w->watch);
}

const struct error *kube_lease_watch_error(const struct kube_lease_watch *w)
{
    return kube_watch_error(w->watch);
}
