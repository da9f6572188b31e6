/*
 * Decides from the pod's status whether the application is working. The caller owns the struct, and uses it
 * on the loop's thread.
 *
 * The sidecar polls its pod while it holds the Lease, and while the application is down. At other times, it
 * reads the pod only just before it campaigns. A watch is not possible, because existing manifests grant only
 * the `get` permission on pods.
 *
 * Polls are independent of Lease requests, so a slow poll cannot delay a renewal.
 */
#pragma once

#include "kube/pod.h"

struct application_options {
    struct loop *loop;
    struct kube *kube;
    const char *ns; /* `ns`, `pod` and `container` are borrowed, not copied. */
    const char *pod;
    const char *container; /* The container to check. If empty, all are checked. */
    bool needs_ready;      /* True if the leader receives traffic, so that its pod must also be ready. */
    bool is_owner;         /* With --strategy=owner, a leader also steps down while its pod is stalled. */
    void (*checked)(void *user, const struct kube_pod_call *call); /* Called after each poll. */
    void *user;
};

enum application_state {
    APPLICATION_WORKING,
    /*
     * With --strategy=owner, a container is failing while another runs. The failing one may be only a helper,
     * because it is unknown which is the application.
     */
    APPLICATION_IN_DOUBT,
    APPLICATION_DOWN, /* The pod is failing or stalled, or cannot receive traffic. */
};

struct application {
    enum application_state state;
    bool has_working_container; /* As of the last read that decided `state`. */

    struct application_options options;
    struct kube_pod_call call;
    struct loop_timer timer;
    struct mono check_at;
    struct mono failing_since; /* MONO_NEVER while the application works. */
    bool reported_failure;     /* True if a failing container was logged since the application last worked. */
    int64_t restarts;
    enum err unreadable; /* The last logged error from reading the pod, or EA_OK. */
    bool was_readable;   /* True if the pod has been read since the last 403. */
    bool holds_lease;    /* As of the last application_follow(). */
    bool polling;        /* True while `call` is in progress. */
    bool warned_of_container;
};

/*
 * Initializes the struct without starting to poll. The application counts as working until a read of the pod
 * shows otherwise.
 */
void application_init(struct application *application, const struct application_options *options);

/* Cancels polling. */
void application_fini(struct application *application);

/* Starts a read of this pod into `call`. */
void application_read_pod(const struct application *application, struct kube_pod_call *call,
                          void (*done)(struct kube_pod_call *call), void *user);

/*
 * Records a completed read of the pod. `holds` is true if this pod holds the Lease, in which case a failing
 * container is tolerated for a grace period.
 */
void application_observe(struct application *application, const struct kube_pod_call *call, bool holds);

/*
 * Starts or stops polling. `holds` is true if this pod holds the Lease. Call this after application_observe()
 * and whenever `holds` may have changed.
 */
void application_follow(struct application *application, bool holds);
