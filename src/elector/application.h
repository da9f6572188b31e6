/*
 * Decides from the state of the pod's containers whether the application can work. The caller owns the
 * struct, and uses it on the loop's thread.
 *
 * The pod is polled, because `get` is the only permission on pods that existing manifests grant. Only the
 * holder of the Lease and a pod whose application is down poll. Other pods read their state just before they
 * campaign. Polling has its own request, so that a slow response cannot delay a renewal.
 */
#pragma once

#include "kube/pod.h"

struct application_options {
    struct loop *loop;
    struct kube *kube;
    const char *ns; /* The strings must outlive the struct application. */
    const char *pod;
    const char *container;       /* The container to check. If empty, all are checked. */
    void (*checked)(void *user); /* Called after each poll. */
    void *user;
};

struct application {
    bool down; /* The result. If true, this pod must not lead. */

    struct application_options options;
    struct kube_pod_call call;
    struct loop_timer timer;
    struct mono check_at;
    struct mono failing_since; /* MONO_NEVER while no container is failing. */
    int64_t restarts;
    enum err unreadable; /* The last logged error from reading the pod, or EA_OK. */
    bool holds;
    bool polling; /* `call` is in progress. */
    bool warned_of_container;
};

/* Does not start polling. The application counts as working until a response shows otherwise. */
void application_init(struct application *application, const struct application_options *options);

/* Cancels polling. */
void application_fini(struct application *application);

/*
 * Records a completed read of the pod. If the pod `holds` the Lease, a failure counts only after a grace
 * period.
 */
void application_observe(struct application *application, const struct kube_pod_call *call, bool holds);

/* Starts or stops polling. Call it after application_observe() and whenever `holds` may have changed. */
void application_follow(struct application *application, bool holds);
