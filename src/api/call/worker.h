/*
 * The state of the API: one `struct api` per process, and one lane per event loop, which only that loop's
 * thread may use.
 */
#pragma once

#include <stdatomic.h>

#include "api/call/options.h"
#include "auth/auth.h"
#include "base/list.h"
#include "base/log_limit.h"
#include "http/grpc/grpc.h"

struct control;
struct groups;
struct observe;
struct pods_call;
struct rest;
struct quotas;
struct scheduler;

struct api_worker {
    struct api *api;
    struct loop *loop;
    struct store *store;
    struct metrics_worker *metrics;
    unsigned index;
    struct grpc_server *grpc;
    struct auth *auth; /* who may ask; NULL: everybody */
    bool bind;         /* auth.bind_candidate */
    atomic_uint_fast64_t denied;
    struct list calls;      /* that are not answered yet */
    struct list watches;    /* streams of Health.Watch */
    struct pods_call *pods; /* calls that wait for the API server */
    struct list waiting;    /* campaigns that wait for their election */
    struct list holds;      /* streams of Hold */
    /* One message is enough for any number of changes: it is posted by whoever finds it unposted. */
    struct loop_message readiness;
    atomic_bool readiness_posted;
};

/* limits.elections: see access/election_limit.h. */
struct election_limit {
    atomic_uint_fast32_t max_elections; /* 0: no limit */
    atomic_uint_fast64_t counted;       /* elections, when they were counted last */
    atomic_int_fast64_t counted_at_us;
    atomic_uint_fast64_t admitted; /* campaigns let in since then: so many more there may be */
};

struct api {
    struct api_options options; /* `loops` is the api's own */
    struct rest *rest;          /* immutable */
    struct rest *admin;         /* the admin handler's; immutable */
    struct observe *observe;
    struct scheduler *scheduler;
    struct groups *groups;
    struct control *control;
    atomic_bool draining;
    atomic_int state; /* see readiness.h */
    struct log_limit denials;
    atomic_uint_fast64_t rate; /* calls per second; 0: no limit */
    struct quotas *quotas;
    atomic_uint_fast32_t caller_rate; /* 0: no limit, as for the next two */
    atomic_uint_fast32_t caller_streams;
    atomic_uint_fast32_t streams;
    atomic_uint_fast32_t connections;
    atomic_uint_fast32_t caller_connections;
    struct election_limit election_limit;
    atomic_uint_fast64_t limited[METRICS_LIMITS]; /* calls that met a limit */
    struct api_worker workers[];
};
