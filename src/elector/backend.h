/*
 * The interface through which the sidecar campaigns, either with a Kubernetes Lease (backend_kubernetes.c) or
 * at an election agent (backend_agent.c). All functions and callbacks run on the loop's thread.
 *
 * The caller owns the backend, and calls open, start and stop in that order. It calls close after the
 * `finished` callback or a timeout, and free after the loop has stopped.
 */
#pragma once

#include "base/error.h"
#include "elector/options.h"
#include "net/loop.h"

struct backend_options {
    struct loop *loop;
    const struct options *options;
    void (*changed)(void *user);  /* Called when the result of get_view() may have changed. */
    void (*finished)(void *user); /* Called after stop(), once no lease is left to release. */
    void *user;
};

/* A snapshot of the election. */
struct backend_view {
    const char *leader;  /* The leader's pod name, or empty if there is no leader. */
    bool known;          /* True once any leader has been reported. */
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
    /* Reevaluates the state for the current time, for example after the process was paused. */
    void (*advance)(void *backend);
    /* Stops campaigning and releases the lease. */
    void (*stop)(void *backend);
    void (*close)(void *backend);
    /* Frees the backend, which must be closed or never have been started. */
    void (*free)(void *backend);
};

extern const struct backend_ops kubernetes_backend_ops;
extern const struct backend_ops agent_backend_ops;
