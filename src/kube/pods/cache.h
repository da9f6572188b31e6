/*
 * Lookups in the cache for GetPods (see pods.h). Private to src/kube/pods. The cache owns the objects. All
 * functions run on the client's loop thread.
 */
#pragma once

#include "kube/pods/pods.h"
#include "kube/pods/workload.h"

/*
 * The cached objects of one namespace, as maps from name to trimmed object. Valid until the next loop
 * iteration.
 */
struct cache_view {
    json_t *objects[WORKLOADS];
};

/* Returns false if the namespace is not fully cached. The first call for a namespace starts its watches. */
bool cache_get_view(struct kube_cache *cache, const char *ns, struct cache_view *out);

/*
 * Finds the query's Deployment and validates its selector. The caller releases *deployment with
 * json_decref(). A missing object gives EA_NOT_FOUND with the same message as the API server's.
 */
enum err cache_find_deployment(const struct cache_view *view, const struct kube_pods_query *query,
                               json_t **deployment, struct error *error) EA_MUST_CHECK;
