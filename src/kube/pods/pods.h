/*
 * Implements GetPods: lists the pods of a Deployment, with the ReplicaSet data that a client needs to
 * distinguish new pods from old ones during a rolling update. The caller owns the query. All functions run on
 * the Kubernetes client's loop thread.
 */
#pragma once

#include <jansson.h>

#include "kube/kube.h"
#include "kube/watch.h"

struct kube_pod {
    struct str name;
    struct str ip;
    struct str phase;
    struct str reason;
    bool terminating;
    bool scheduled;
    bool initialized;
    bool ready;
    bool containers_ready;
    struct str replica_set;
    int32_t revision;
    int32_t available_replicas;
    int32_t fully_labeled_replicas;
    int32_t ready_replicas;
    int32_t replicas;
    int32_t desired_replicas;
    int32_t max_replicas;
};

/*
 * A query fails if a Deployment's pods belong to more ReplicaSets than this. A rolling update normally has
 * two.
 */
#define KUBE_REPLICA_SETS_MAX 64

struct kube_pods;
struct kube_cache;

/*
 * A GetPods request and its result. Zero the struct before use, and keep it valid until `done` is called.
 * `done` is called once, and never from inside kube_pods_find().
 */
struct kube_pods_query {
    struct kube *kube;
    struct kube_cache *cache; /* Optional. Without it, every query goes to the API server. */
    /* `ns`, `deployment` and `pod_name` must be validated by the caller and outlive the query. */
    const char *ns;
    const char *deployment; /* Ignored if pod_name is set. */
    const char *pod_name;   /* Optional. Selects the Deployment that owns this pod. */
    struct mono deadline;
    void (*done)(struct kube_pods_query *query);
    void *user;

    /*
     * The result, valid only during `done`. Errors are those of struct kube_request. EA_NOT_FOUND is also
     * used for a pod that no Deployment owns.
     */
    enum err err;
    struct error error;
    struct str deployment_found;
    struct kube_pod *pods; /* Sorted by name, in byte order. */
    size_t n_pods;

    struct kube_pods *state;
};

void kube_pods_find(struct kube_pods_query *query);

/* Cancels the query without calling `done`. Does nothing if the query is complete or was never started. */
void kube_pods_cancel(struct kube_pods_query *query);

/*
 * Creates a cache that watches the pods, ReplicaSets and Deployments of each queried namespace. Queries are
 * normally served from the cache, without a request. They go to the API server in these cases:
 *
 *  - The watches have not finished their first list.
 *  - A watch has failed and has not recovered yet.
 *  - The client lacks the permission to watch.
 */
struct kube_cache *kube_cache_new(struct kube *kube);
void kube_cache_free(struct kube_cache *cache);
