/*
 * A client for the Kubernetes API server, with deadlines, retries and limits on response sizes. Lists and
 * watches (watch.h), Leases (lease.h), the status of one pod (pod.h) and GetPods (pods/pods.h) are built on
 * it. src/kube/client holds the HTTP transport, and src/kube/auth the configuration and credentials.
 *
 * The client runs libcurl on one event loop and starts no threads of its own. All functions and callbacks run
 * on that loop's thread.
 *
 * The caller owns each kube_request, and must keep it valid from kube_send() until `done` or kube_cancel().
 * `done` is called once, and never from inside kube_send().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/list.h"
#include "base/str.h"
#include "net/loop.h"

struct kube;
struct kube_transfer;

/*
 * The directory with a pod's `token`, `ca.crt` and `namespace` files. The environment variable overrides it,
 * for example for a projected volume.
 */
#define KUBE_SERVICE_ACCOUNT          "/var/run/secrets/kubernetes.io/serviceaccount"
#define KUBE_SERVICE_ACCOUNT_VARIABLE "KUBERNETES_SERVICE_ACCOUNT_DIR"

/* Kubernetes limits an object's name to the length of a DNS name, and a namespace to that of a DNS label. */
#define KUBE_NAME_BYTES_MAX      253
#define KUBE_NAMESPACE_BYTES_MAX 63

/*
 * Selects whether the cluster configuration comes from a kubeconfig file or from the pod's service account.
 * KUBE_FROM_POD_OR_FILE tries the service account first.
 */
enum kube_access_from { KUBE_FROM_FILE, KUBE_FROM_POD, KUBE_FROM_POD_OR_FILE };

struct kube_options {
    struct loop *loop;
    /*
     * A NULL-terminated array of NAME=value, read only during kube_open(). NULL selects the process's
     * environment.
     */
    const char *const *env;
    enum kube_access_from from;
    /*
     * The path of a kubeconfig file. If NULL, the files in $KUBECONFIG are merged, with earlier ones taking
     * precedence. Without that variable, ~/.kube/config is read.
     */
    const char *kubeconfig;
    const char *user_agent; /* Defaults to "election-agent". */
    /*
     * If true, a 429 or repeated failures also delay the client's other requests (client/backoff.c). The
     * sidecar does not need this, because its state machine sends one request at a time.
     */
    bool shares_backoff;
};

/*
 * Reads the configuration, without connecting. Returns EA_NOT_ENABLED if no cluster configuration was found,
 * and EA_CONFIG if it is invalid or libcurl cannot be loaded.
 */
enum err kube_open(struct kube **out, const struct kube_options *options, struct error *error);

/* Returns why kube_open() could not load libcurl, or NULL. Call it only after kube_open() has returned. */
const char *kube_library_error(void);

/*
 * All requests must be complete or canceled, and all watches stopped, before this call. The memory is freed
 * in a later loop iteration, at the latest in loop_free().
 */
void kube_close(struct kube *kube);

/*
 * Returns the client's namespace. With a service account, this is the pod's namespace, or NULL if the volume
 * has no `namespace` file. With a kubeconfig, it is the current context's namespace, or "default" if the
 * context has none.
 */
const char *kube_namespace(const struct kube *kube);

/* Returns the server's URL for use in messages, such as "https://10.0.0.1:443". */
const char *kube_server(const struct kube *kube);

/* Returns true if the kubeconfig sets insecure-skip-tls-verify. */
bool kube_skips_verification(const struct kube *kube);

struct loop *kube_loop(const struct kube *kube);

/* Returns the head of the client's pod lists in progress, which pods/pod_list.c maintains. */
struct list *kube_pod_lists(struct kube *kube);
/* Returns the head of the queries that have not found their Deployment yet, which pods/pods.c maintains. */
struct list *kube_pod_lookups(struct kube *kube);

/* Returns true if the latest reads or the latest writes have all failed. Requires shares_backoff. */
bool kube_is_failing(const struct kube *kube);

/* How a request is treated while the client backs off. */
enum kube_priority {
    KUBE_NORMAL,
    KUBE_URGENT,    /* is sent even before the Retry-After of another request has passed */
    KUBE_IMMEDIATE, /* like KUBE_URGENT, and its first attempt is never delayed */
};

/* The body of KUBE_PATCH is a JSON merge patch (RFC 7386). */
enum kube_method { KUBE_GET, KUBE_POST, KUBE_PUT, KUBE_PATCH };

/*
 * The default size limit of a response body. etcd limits an object to 1.5 MiB, and its JSON form can be
 * larger.
 */
#define KUBE_BODY_BYTES   ((size_t)4 * 1024 * 1024)
#define KUBE_REASON_BYTES 48

/* The causes of a 403 that need their own handling. */
enum kube_denial {
    KUBE_DENIAL_OTHER,
    KUBE_DENIAL_QUOTA, /* A ResourceQuota rejected the request, after RBAC had permitted it. */
    KUBE_DENIAL_OWNER, /* Changing ownerReferences requires `delete` on the object, as on OpenShift. */
};

struct kube_request {
    /* --- input: the caller zeroes the struct, then sets these --- */
    enum kube_method method;
    const char *what; /* The prefix of error messages, such as "list pods". Must outlive the request. */
    struct str path;  /* Percent-encoded path and query. kube_send() copies it. */
    struct str body;  /* JSON text. kube_send() copies it. */
    size_t response_bytes_max; /* 0 selects KUBE_BODY_BYTES. */
    struct mono deadline;      /* The deadline for all attempts together. May be MONO_NEVER. */
    bool no_retry;
    enum kube_priority priority;
    bool no_wait;    /* Fail instead of waiting while the client backs off. */
    bool is_dry_run; /* The path asks the API server to store nothing. */
    /*
     * The response lasts indefinitely, and the caller can resume it. The request fails with EA_TIMEOUT before
     * its deadline if its connection may be dead. Requires no_retry.
     */
    bool is_stream;
    /*
     * Optional. Receives the body of a 2xx response in pieces as it arrives. If on_body is set, `response`
     * stays empty. The first call passes no bytes and signals that the headers have arrived.
     *
     * on_body runs inside libcurl, so it must not call the Kubernetes client. To abort the request, it sets
     * `err` and `error` and returns false.
     */
    bool (*on_body)(struct kube_request *request, struct str bytes);
    void (*done)(struct kube_request *request);
    void *user;

    /*
     * The result, which is set before `done` is called:
     *
     *   EA_OK               2xx
     *   EA_UNAUTHENTICATED  401, even after reloading the credential
     *   EA_DENIED           403
     *   EA_NOT_FOUND        404
     *   EA_HELD             409; `reason` is AlreadyExists or Conflict
     *   EA_INVALID          400, 405, 415 or 422
     *   EA_EXHAUSTED        429 on the last attempt, or not sent because the client backs off
     *   EA_UNAVAILABLE      5xx on the last attempt, 410 (list again), or any other status
     *   EA_TIMEOUT          the deadline passed
     *   EA_IO               the connection failed
     *   EA_TOO_LARGE        the response exceeds response_bytes_max
     *
     * `error` contains `what`, followed by the API server's message.
     */
    enum err err;
    int status;                     /* The HTTP status, or 0 if there was no response. */
    char reason[KUBE_REASON_BYTES]; /* The field `reason` of the API server's Status object, or empty. */
    enum kube_denial denial;
    int64_t retry_after_us; /* The delay from the Retry-After header, or 0. */
    struct error error;
    struct str response; /* The body. Valid only during `done`. */
    /*
     * True if an attempt of this write failed in a way that leaves its outcome unknown. The server may have
     * applied that attempt, which can cause a retry to fail with 409 or 404.
     */
    bool maybe_applied;

    /* --- private to the client --- */
    struct kube_transfer *transfer;
};

/*
 * Sends the request. Until the deadline, it is retried with backoff after 429, 5xx and failures to connect. A
 * GET is also retried if the connection breaks.
 */
void kube_send(struct kube *kube, struct kube_request *request);

/* Sets `no_wait` on a request in progress. If that fails the request, `done` is called later. */
void kube_stop_waiting(struct kube_request *request);

/*
 * Cancels the request without calling `done`. A write may already have been applied. Does nothing if the
 * request is complete or was never sent.
 */
void kube_cancel(struct kube *kube, struct kube_request *request);
