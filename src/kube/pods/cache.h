/*
 * Lookups in the cache for GetPods (see pods.h). Private to src/kube/pods. The cache owns the objects. All
 * functions run on the client's loop thread.
 */
#pragma once

#include "kube/pods/pods.h"
#include "kube/pods/workload.h"

/*
 * The cached pods, ReplicaSets and Deployments of one namespace. Each element of `objects` is a JSON object
 * that maps names to the results of workload_trim(). The view is valid until the next loop iteration.
 */
struct cache_view {
    json_t *objects[WORKLOADS];
};

/*
 * Fills *out with the namespace's cached objects. Returns false if one of the namespace's watches is still
 * listing or has failed. The first call for a namespace starts the watches.
 */
bool cache_get_view(struct kube_cache *cache, const char *ns, struct cache_view *out);

/*
 * Finds the query's Deployment and validates its selector. The caller releases *deployment with
 * json_decref(). If a required object is missing, returns EA_NOT_FOUND with the message that the API server
 * would send.
 */
enum err cache_find_deployment(const struct cache_view *view, const struct kube_pods_query *query,
                               json_t **deployment, struct error *error);
