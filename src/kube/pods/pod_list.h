/*
 * Lists the pods that match a selector, and gets their ReplicaSets. Simultaneous requests for the same pods
 * share the work, because each list costs CPU time and memory on a thread that also renews leases.
 *
 * A request joins only a list that has not started, so no result is older than its request. The caller owns
 * the request. All functions run on the Kubernetes client's loop thread.
 */
#pragma once

#include <jansson.h>

#include "base/list.h"
#include "kube/kube.h"
#include "net/loop.h"

struct pod_list_result {
    struct error error; /* Its code is EA_OK on success. */
    json_t *pods;       /* An array of pods, as reduced by workload_trim(). */
    /* Maps names to ReplicaSets, or to JSON null for those that were deleted after their pods were listed. */
    json_t *replica_sets;
};

/* Zero the struct before use. The caller sets the first two members. */
struct pod_list_request {
    struct mono deadline;
    /*
     * Called once, and never from inside pod_list_join(). It may free the request. Other requests receive the
     * same JSON values, so it may keep references to them, but must not modify them.
     */
    void (*done)(struct pod_list_request *request, const struct pod_list_result *result);

    struct pod_list *list;
    struct list link;
    struct loop_timer timer;
};

/*
 * Returns the time until which a query may wait for others. They may be slow or stuck, so it waits for at most
 * 1 s, and for at most a quarter of its remaining time.
 */
struct mono pod_list_wait_limit(struct mono now, struct mono deadline);

/* Copies `ns` and `selector`. */
void pod_list_join(struct kube *kube, struct pod_list_request *request, const char *ns, const char *selector);

/* Cancels the request without calling `done`. Does nothing if it is complete or was never started. */
void pod_list_leave(struct pod_list_request *request);
