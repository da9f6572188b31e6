#include "kube/pods/cache.h"

#include <assert.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "kube/client/internal.h"
#include "kube/pods/selector.h"

/*
 * The maximum number of cached namespaces. Clients can query any namespace, so the least recently used one is
 * evicted.
 */
#define NAMESPACES_MAX 16

struct resource_cache {
    struct kube_watch *watch;
    struct namespace_cache *ns_cache;
    json_t *objects; /* Maps names to objects, as reduced by workload_trim(). */
    /* Collects the objects while the watch lists the collection. Replaces `objects` on KUBE_SYNCED. */
    json_t *listing;
    bool is_synced;
};

struct namespace_cache {
    struct kube_cache *cache;
    struct namespace_cache *next;
    char *ns;
    struct mono last_used;
    struct resource_cache tables[WORKLOADS];
};

struct kube_cache {
    struct kube *kube;
    struct namespace_cache *namespaces;
    unsigned n;
};

static const struct {
    const char *what;
    const char *path; /* A printf format that takes the namespace. */
} resources[WORKLOADS] = {
    [WORKLOAD_POD] = {"watch pods", "/api/v1/namespaces/%s/pods"},
    [WORKLOAD_REPLICA_SET] = {"watch replicasets", "/apis/apps/v1/namespaces/%s/replicasets"},
    [WORKLOAD_DEPLOYMENT] = {"watch deployments", "/apis/apps/v1/namespaces/%s/deployments"},
};

/* --- watch events --- */

static void apply_change(struct resource_cache *table, enum kube_event event, const json_t *object)
{
    enum workload what = (enum workload)(table - table->ns_cache->tables);
    json_t *objects = table->listing != NULL ? table->listing : table->objects;
    const char *name = workload_name(object);
    if (name == NULL) {
        return;
    }
    if (event == KUBE_DELETED) {
        (void)json_object_del(objects, name);
    } else {
        (void)json_object_set_new(objects, name, workload_trim(what, object));
    }
}

static void on_event(void *user, enum kube_event event, json_t *object)
{
    struct resource_cache *table = user;
    switch (event) {
    case KUBE_LISTING:
        json_decref(table->listing);
        table->listing = json_object();
        table->is_synced = false;
        break;
    case KUBE_ADDED:
    case KUBE_MODIFIED:
    case KUBE_DELETED:
        apply_change(table, event, object);
        break;
    case KUBE_SYNCED:
        json_decref(table->objects);
        table->objects = table->listing;
        table->listing = NULL;
        table->is_synced = true;
        break;
    case KUBE_BROKEN:
    case KUBE_RESUMED:
        table->is_synced = event == KUBE_RESUMED && table->listing == NULL;
        break;
    }
}

/* --- namespaces --- */

static void free_namespace(struct namespace_cache *ns_cache)
{
    for (unsigned i = 0; i < WORKLOADS; i++) {
        kube_watch_stop(ns_cache->tables[i].watch);
        json_decref(ns_cache->tables[i].objects);
        json_decref(ns_cache->tables[i].listing);
    }
    mem_free(ns_cache->ns);
    mem_free(ns_cache);
}

static void evict_oldest(struct kube_cache *cache)
{
    struct namespace_cache **oldest = &cache->namespaces;
    for (struct namespace_cache **at = &cache->namespaces; *at != NULL; at = &(*at)->next) {
        if (mono_before((*at)->last_used, (*oldest)->last_used)) {
            oldest = at;
        }
    }
    struct namespace_cache *ns_cache = *oldest;
    assert(ns_cache != NULL); /* Called only when the cache is full. */
    *oldest = ns_cache->next;
    cache->n--;
    free_namespace(ns_cache);
}

static struct namespace_cache *add_namespace(struct kube_cache *cache, const char *ns)
{
    struct namespace_cache *ns_cache = mem_zalloc(sizeof *ns_cache);
    if (cache->n == NAMESPACES_MAX) {
        evict_oldest(cache);
    }
    ns_cache->cache = cache;
    ns_cache->ns = mem_text(str_of(ns));
    for (unsigned i = 0; i < WORKLOADS; i++) {
        char path[KUBE_PATH_BYTES];
        /* The caller has validated the namespace, so it needs no escaping. */
        (void)snprintf(path, sizeof path, resources[i].path, ns);
        ns_cache->tables[i].ns_cache = ns_cache;
        ns_cache->tables[i].watch = kube_watch_start(cache->kube, &(struct kube_watch_options){
                                                                      .what = resources[i].what,
                                                                      .path = path,
                                                                      .on_event = on_event,
                                                                      .user = &ns_cache->tables[i],
                                                                  });
    }
    ns_cache->next = cache->namespaces;
    cache->namespaces = ns_cache;
    cache->n++;
    return ns_cache;
}

bool cache_get_view(struct kube_cache *cache, const char *ns, struct cache_view *out)
{
    struct namespace_cache *ns_cache = cache->namespaces;
    while (ns_cache != NULL && strcmp(ns_cache->ns, ns) != 0) {
        ns_cache = ns_cache->next;
    }
    if (ns_cache == NULL) {
        ns_cache = add_namespace(cache, ns);
    }
    ns_cache->last_used = loop_now(kube_loop(cache->kube));
    for (unsigned i = 0; i < WORKLOADS; i++) {
        if (!ns_cache->tables[i].is_synced) {
            return false;
        }
        out->objects[i] = ns_cache->tables[i].objects;
    }
    return true;
}

struct kube_cache *kube_cache_new(struct kube *kube)
{
    struct kube_cache *cache = mem_zalloc(sizeof *cache);
    cache->kube = kube;
    return cache;
}

void kube_cache_free(struct kube_cache *cache)
{
    while (cache->namespaces != NULL) {
        struct namespace_cache *ns_cache = cache->namespaces;
        cache->namespaces = ns_cache->next;
        free_namespace(ns_cache);
    }
    mem_free(cache);
}

/* --- lookups --- */

static enum err not_found(const char *what, const char *name, struct error *error)
{
    return error_set(error, EA_NOT_FOUND, "%s \"%s\" not found", what, name);
}

static enum err owner_of(const struct cache_view *view, const char *pod_name, const char **deployment,
                         struct error *error)
{
    const json_t *pod = json_object_get(view->objects[WORKLOAD_POD], pod_name);
    if (pod == NULL) {
        return not_found("pods", pod_name, error);
    }
    const char *replica_set = workload_owner(pod, "ReplicaSet");
    if (replica_set == NULL) {
        return error_set(error, EA_NOT_FOUND, "the pod \"%s\" is not owned by a ReplicaSet", pod_name);
    }
    const json_t *set = json_object_get(view->objects[WORKLOAD_REPLICA_SET], replica_set);
    *deployment = workload_owner(set, "Deployment");
    if (*deployment == NULL) {
        return error_set(error, EA_NOT_FOUND, "the pod \"%s\" is not owned by a Deployment", pod_name);
    }
    return EA_OK;
}

enum err cache_find_deployment(const struct cache_view *view, const struct kube_pods_query *query,
                               json_t **deployment, struct error *error)
{
    const char *name = query->deployment;
    struct buf text = BUF_EMPTY;
    enum err err = EA_OK;
    *deployment = NULL;
    if (query->pod_name != NULL && query->pod_name[0] != '\0') {
        err = owner_of(view, query->pod_name, &name, error);
    }
    if (err != EA_OK) {
        return err;
    }
    json_t *found = json_object_get(view->objects[WORKLOAD_DEPLOYMENT], name);
    if (found == NULL) {
        return not_found("deployments.apps", name, error);
    }
    const json_t *selector = json_object_get(json_object_get(found, "spec"), "selector");
    err = selector_text(selector, &text, error);
    buf_fini(&text);
    *deployment = err == EA_OK ? json_incref(found) : NULL;
    return err;
}
