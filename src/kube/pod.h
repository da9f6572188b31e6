/*
 * A pod, as far as elections look: whether it still lives. Loop thread.
 */
#pragma once

#include <jansson.h>

#include "kube/kube.h"

#define KUBE_UID_BYTES 64

/* The state of a pod's application, as the kubelet reports it. */
struct kube_application {
    bool failing;
    char container[KUBE_NAMESPACE_BYTES_MAX + 1]; /* the first one that is failing, */
    char reason[KUBE_REASON_BYTES];               /* and its reason, such as ImagePullBackOff */
    int64_t restarts;                             /* sum over the application's containers */
    bool unknown_container;                       /* the pod has no container of the requested name */
};

/*
 * Reads the state of the container with this name, or of all regular containers if the name is NULL, empty or unknown.
 * Init containers and native sidecars count only while they keep the application from starting.
 */
void kube_pod_read_application(const json_t *pod, const char *container, struct kube_application *out);

/* GETs a pod and tells whether it still lives. */
struct kube_pod_call {
    struct mono deadline;
    const char *container; /* see kube_pod_read_application() */
    void (*done)(struct kube_pod_call *call);
    void *user;

    enum err err;
    int status;
    int64_t retry_after_us;
    struct error error;
    char uid[KUBE_UID_BYTES];
    bool terminating; /* has a deletion timestamp */
    bool terminated;  /* Failed or Succeeded, and no container runs: none ever will */
    int64_t grace_us; /* in which its containers end once they are told to */
    struct kube_application application;

    struct kube *kube;
    struct kube_request request;
};
void kube_pod_get(struct kube *kube, struct kube_pod_call *call, const char *ns, const char *name);
void kube_pod_cancel(struct kube_pod_call *call);
