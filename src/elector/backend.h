/*
 * The interface through which the sidecar campaigns. backend_kubernetes.c uses a Kubernetes Lease, and
 * backend_agent.c uses an election agent. All functions and callbacks run on the loop's thread.
 *
 * The caller owns the backend, and calls its operations in this order:
 *
 *   1. open(), start() and stop().
 *   2. close(), after the `finished` callback or after a timeout.
 *   3. free(), after the loop has stopped.
 */
#pragma once

#include "base/error.h"
#include "elector/options.h"
#include "net/loop.h"

struct backend_options {
    struct loop *loop;
    const struct options *options;
    void (*changed)(void *user); /* Called when the result of get_view() may have changed. */
    /* Called after stop(), when the backend has released its lease or holds none. */
    void (*finished)(void *user);
    void *user;
};

/* A snapshot of the election. */
struct backend_view {
    const char *leader;  /* The leader's pod name, or empty if there is no leader. */
    bool known;          /* False until the backend has seen a leader for the first time. */
    bool leader_unknown; /* True if the current leader cannot be determined. */
    bool leads;          /* True if this pod is the leader. */
    bool ineligible;     /* True if the application is unhealthy or failing. */
    bool ready;
    uint64_t changes; /* The number of times that `leader` has changed. */
    uint64_t won;
    uint64_t lost;
    uint64_t written; /* The number of successful Lease writes. */
};

/* The operations of a backend. Their `backend` argument is the private state that open() returned. */
struct backend_ops {
    enum err (*open)(void **out, const struct backend_options *options, struct error *error);
    void (*start)(void *backend);
    struct backend_view (*get_view)(void *backend);
    /*
     * Reports the application's health. An unhealthy pod releases its lease and does not campaign. May be
     * called before start().
     */
    void (*set_health)(void *backend, bool healthy);
    /*
     * Performs any work that is due at the current time. Call this, for example, after the process was
     * paused.
     */
    void (*advance)(void *backend);
    /* Stops campaigning and releases the lease. */
    void (*stop)(void *backend);
    void (*close)(void *backend);
    /* Frees the backend. If start() was called, close() must be called first. */
    void (*free)(void *backend);
};

extern const struct backend_ops kubernetes_backend_ops;
extern const struct backend_ops agent_backend_ops;
