/*
 * Reads, writes and watches Lease objects (coordination.k8s.io/v1). The caller owns its leases and calls. All
 * functions run on the client's loop thread.
 *
 * The timestamps in a Lease come from the writer's clock, so they are never compared with the local clock.
 *
 * A decoded Lease can differ from the stored one, as lease_sharing.h describes.
 */
#pragma once

#include "kube/kube.h"
#include "kube/pod.h"
#include "kube/watch.h"

/*
 * A decoded Lease. It owns JSON values, so copy it with kube_lease_copy() and release it with
 * kube_lease_fini().
 */
struct kube_lease {
    char ns[KUBE_NAME_BYTES_MAX + 1];
    char name[KUBE_NAME_BYTES_MAX + 1];
    char uid[KUBE_UID_BYTES];
    char version[KUBE_VERSION_BYTES]; /* resourceVersion. An update fails if the stored version differs. */
    char holder[KUBE_NAME_BYTES_MAX + 1]; /* spec.holderIdentity. Empty if the Lease has no holder. */
    /*
     * The lease duration, or 0 if the Lease does not expire. The stored leaseDurationSeconds is one second
     * longer; see lease_sharing.h.
     */
    int32_t duration_s;
    int64_t transitions;  /* spec.leaseTransitions, or 0 if absent. */
    struct wall acquired; /* spec.acquireTime, or 0 if absent. */
    struct wall renewed;  /* spec.renewTime, or 0 if absent. */
    /* The labels, annotations, ownerReferences and finalizers, which an update must preserve. May be NULL. */
    json_t *meta;
    json_t *rest; /* Unrecognized fields of the spec, which an update must also preserve. */
};

void kube_lease_fini(struct kube_lease *lease);
/*
 * Makes a deep copy of `from`, and frees the previous contents of `to`. `to` must be zeroed or hold a valid
 * lease.
 */
void kube_lease_copy(struct kube_lease *to, const struct kube_lease *from);

/* Returns the annotation's value, or an empty string. The result is valid until the lease is modified. */
struct str kube_lease_annotation(const struct kube_lease *lease, const char *key);
void kube_lease_annotate(struct kube_lease *lease, const char *key, struct str value);
void kube_lease_remove_annotation(struct kube_lease *lease, const char *key);

/*
 * Makes this pod the only pod in ownerReferences, so that Kubernetes deletes the Lease together with the pod.
 * A NULL pod_name removes all pods from the owners.
 */
void kube_lease_set_owner(struct kube_lease *lease, const char *pod_name, const char *pod_uid);
/* Returns the UID of the first pod in ownerReferences, or an empty string. */
struct str kube_lease_owner(const struct kube_lease *lease);

/* Returns EA_PROTOCOL if the object is not a Lease or has an invalid or oversized field. */
enum err kube_lease_decode(struct kube_lease *out, const json_t *object, struct error *error);
void kube_lease_encode(const struct kube_lease *lease, struct buf *out);

/* Appends the path of the namespace's Leases. */
void kube_lease_add_path(struct buf *path, const char *ns);

/*
 * A request for one Lease. The caller zeroes it before its first use and keeps it valid until `done`. It can
 * then be reused.
 */
struct kube_lease_call {
    struct mono deadline;
    bool no_retry;
    enum kube_priority priority;
    bool no_wait;
    bool dry_run; /* The API server validates the write and responds as usual, but stores nothing. */
    void (*done)(struct kube_lease_call *call);
    void *user;

    /*
     * The result fields, with the same meaning as in struct kube_request. If `err` is EA_OK, `lease` holds
     * the Lease that the API server returned. `lease` is valid only during `done`.
     */
    enum err err;
    int status;
    bool maybe_applied;
    int64_t retry_after_us;
    char reason[KUBE_REASON_BYTES];
    struct error error;
    struct kube_lease lease;

    struct kube *kube;
    struct kube_request request;
};

/* Reads a Lease. Fails with EA_NOT_FOUND if it does not exist. */
void kube_lease_get(struct kube *kube, struct kube_lease_call *call, const char *ns, const char *name);
/*
 * Creates a Lease. lease->version must be empty. Fails with EA_HELD if the Lease already exists. Fails with
 * EA_NOT_FOUND if the namespace does not exist.
 */
void kube_lease_create(struct kube *kube, struct kube_lease_call *call, const struct kube_lease *lease);
/*
 * Replaces a Lease with a compare-and-swap. lease->version must be set. Fails with EA_HELD if the stored
 * Lease has a different resourceVersion.
 */
void kube_lease_update(struct kube *kube, struct kube_lease_call *call, const struct kube_lease *lease);
/* Cancels the call without calling `done`. A write may already have been applied. */
void kube_lease_cancel(struct kube_lease_call *call);

struct kube_lease_watch_options {
    const char *ns;
    const char *name;     /* The Lease to watch, or NULL for all Leases in the namespace. */
    const char *selector; /* An optional labelSelector. */
    /*
     * `lease` is valid during the call, and NULL for events without an object. The callback may stop the
     * watch.
     */
    void (*on_event)(void *user, enum kube_event event, const struct kube_lease *lease);
    void *user;
};

struct kube_lease_watch;
/* Like kube_watch_start(), but decodes the objects as Leases and skips invalid ones. Copies the options. */
struct kube_lease_watch *kube_lease_watch_start(struct kube *kube,
                                                const struct kube_lease_watch_options *options);
/* No events are delivered after this call. The watch is freed at the end of the loop iteration. */
void kube_lease_watch_stop(struct kube_lease_watch *watch);
/* See kube_watch_relist() and kube_watch_error(). */
void kube_lease_watch_relist(struct kube_lease_watch *watch);
const struct error *kube_lease_watch_error(const struct kube_lease_watch *watch);
