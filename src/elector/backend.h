/*
 * Who stands for the pod: by a Lease in Kubernetes (backend_kubernetes.c), or at an election agent (backend_agent.c). Loop thread.
 *
 *     open ──► start ──► stop ──► finished() ──► close ──► free, when the loop has run on
 */
#pragma once

#include "base/error.h"
#include "elector/options.h"
#include "net/loop.h"

struct elector_backend;

struct backend_options {
    struct loop *loop;
    const struct options *options;
    void (*changed)(void *user);  /* what get_view() tells may have changed */
    void (*finished)(void *user); /* after stop(): nothing is left to release. Closes it. */
    void *user;
};

/* What is true now. */
struct backend_view {
    const char *leader; /* as the application knows it; empty: nobody */
    bool known;         /* there has been a result */
    bool unsure;        /* nobody can tell now */
    bool leads;         /* it is us */
    bool ineligible;    /* the application is unhealthy or failing */
    bool ready;
    uint64_t changes; /* of `leader` */
    uint64_t won;
    uint64_t lost;
    uint64_t written; /* Leases */
};

struct backend_ops {
    enum err (*open)(struct elector_backend **out, const struct backend_options *options,
                     struct error *error);
    void (*start)(struct elector_backend *backend);
    struct backend_view (*get_view)(struct elector_backend *backend);
    /* Sick: it does not lead, and does not stand. Also before start(). */
    void (*set_health)(struct elector_backend *backend, bool healthy);
    /* Time may have passed unseen. */
    void (*advance)(struct elector_backend *backend);
    /* Stands no more, and releases what it holds. */
    void (*stop)(struct elector_backend *backend);
    void (*close)(struct elector_backend *backend);
    void (*free)(struct elector_backend *backend); /* closed, or never started */
};

extern const struct backend_ops kubernetes_backend_ops;
extern const struct backend_ops agent_backend_ops;
