/*
 * Who stands for the pod: by a Lease in Kubernetes (backend_kubernetes.c), or at an election agent (backend_agent.c). Loop thread.
 *
 *     open ──► start ──► stop ──► over() ──► close ──► free, when the loop has run on
 */
#pragma once

#include "base/error.h"
#include "elector/options.h"
#include "net/loop.h"

struct contender;

struct contender_options {
    struct loop *loop;
    const struct options *options;
    void (*changed)(void *user); /* what look() tells may have changed */
    void (*over)(void *user);    /* after stop(): nothing is left to release. Closes it. */
    void *user;
};

/* What is true now. */
struct contender_view {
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

struct contender_ops {
    enum err (*open)(struct contender **out, const struct contender_options *options, struct error *error);
    void (*start)(struct contender *contender);
    struct contender_view (*look)(struct contender *contender);
    /* Sick: it does not lead, and does not stand. Also before start(). */
    void (*see_health)(struct contender *contender, bool healthy);
    /* Time may have passed unseen. */
    void (*go_on)(struct contender *contender);
    /* Stands no more, and releases what it holds. */
    void (*stop)(struct contender *contender);
    void (*close)(struct contender *contender);
    void (*free)(struct contender *contender); /* closed, or never started */
};

extern const struct contender_ops contender_by_lease;
extern const struct contender_ops contender_by_agent;
