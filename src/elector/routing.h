/*
 * Routes a Service to the leader's pod (--service). The caller owns the struct routing and uses it on the
 * loop's thread.
 *
 * At startup, each sidecar adds a label to its pod, with the pod's UID as the value. The leader sets the
 * Service's selector to that label. It watches the Service and restores the selector after any change.
 *
 * A new leader overwrites the selector, so a former leader has nothing to clean up. Each write is conditional
 * on the Service's resourceVersion, so a delayed write from a former leader cannot overwrite the new leader's
 * selector. Each write also records the election in an annotation, which reveals a second election that uses
 * the same Service.
 */
#pragma once

#include <jansson.h>

#include "kube/kube.h"

struct routing;

struct routing_options {
    struct kube *kube;
    const char *ns; /* The strings must outlive the struct routing. */
    const char *pod;
    const char *service;
    const char *election;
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
 * If `leads` is true, points the Service's selector at this pod and keeps it there. If `leads` is false,
 * stops updating the Service. Call this function whenever leadership may have changed.
 */
void routing_follow(struct routing *routing, bool leads);

/* Records the pod's current labels, and repairs the label or the selector if they no longer match. */
void routing_observe_pod(struct routing *routing, const char *uid, json_t *labels);

/* Cancels all requests. Accepts NULL. */
void routing_free(struct routing *routing);
