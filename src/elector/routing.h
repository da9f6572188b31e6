/*
 * Points a Service at the leader's pod (--service). The caller owns the struct routing, and uses it on the
 * loop's thread.
 *
 * Each sidecar labels its own pod once with the pod's UID. The leader watches the Service and keeps its own
 * label in the Service's selector. The selector matches only one pod, so a former leader has nothing to clean
 * up. Each write is conditional on the Service's resourceVersion, so a delayed write from a former leader
 * cannot overwrite the new leader's selector.
 */
#pragma once

#include "kube/kube.h"

struct routing;

struct routing_options {
    struct kube *kube;
    const char *ns; /* The strings must outlive the struct routing. */
    const char *pod;
    const char *service;
    /*
     * Returns whether this pod still leads. Called just before each write to the Service. Must not call
     * routing functions.
     */
    bool (*leads)(void *user);
    void *user;
};

/* Starts labeling this pod with its UID. Failures are logged and retried. */
struct routing *routing_new(const struct routing_options *options);

/*
 * Starts or stops keeping the Service's selector pointed at this pod. Call it whenever leadership may have
 * changed.
 */
void routing_follow(struct routing *routing, bool leads);

/* Cancels all requests. Accepts NULL. */
void routing_free(struct routing *routing);
