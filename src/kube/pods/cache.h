/* The cache behind GetPods: see pods.h. Internal to kube/. */
#pragma once

#include "kube/pods/pods.h"
#include "kube/pods/workload.h"

/* What is known of a namespace: name -> trimmed object. Valid until the loop's next turn. */
struct cache_view {
    json_t *objects[WORKLOADS];
};

/* False if the namespace is not known (yet): it will be soon, if watching is allowed. */
bool cache_get_view(struct kube_cache *cache, const char *ns, struct cache_view *out);

/* *deployment is a reference that the caller has to give back; its selector is one. EA_NOT_FOUND in the API server's
 * words. */
enum err cache_find_deployment(const struct cache_view *view, const struct kube_pods_query *query,
                               json_t **deployment, struct error *error) EA_MUST_CHECK;
