/* A lane: what the API keeps per event loop. Internal to api/. Touched on its loop's thread only. */
#ifndef EA_API_CALL_LANE_H
#define EA_API_CALL_LANE_H

#include <stdatomic.h>

#include "api/access/rate.h"
#include "api/api.h"
#include "auth/auth.h"
#include "base/list.h"
#include "http/grpc.h"

struct control;
struct observe;
struct pods_call;
struct rest;
struct quotas;
struct scheduler;

struct api_lane {
    struct api *api;
    struct loop *loop;
    struct store *store;
    struct metrics_lane *metrics;
    unsigned index;
    struct grpc_server *grpc;
    struct rate rate;
    struct rate
        extensions;    /* a budget of their own, as large: whatever else is asked, leaders keep their terms */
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

/* limits.elections: see room.h. */
struct room {
    atomic_uint_fast32_t most; /* 0: no limit */
    atomic_uint_fast64_t led;  /* elections, when they were counted last */
    atomic_int_fast64_t at_us;
    atomic_uint_fast64_t since; /* campaigns let in since then: so many more there may be */
};

struct api {
    struct api_options options; /* `loops` is the api's own */
    struct rest *rest;          /* immutable */
    struct rest *admin;         /* the admin handler's; immutable */
    struct observe *observe;
    struct scheduler *scheduler;
    struct control *control;
    atomic_bool draining;
    atomic_uint_fast64_t rate; /* calls a second for each lane; 0: no limit */
    struct quotas *quotas;
    atomic_uint_fast32_t caller_rate; /* 0: no limit, as for the next two */
    atomic_uint_fast32_t caller_streams;
    atomic_uint_fast32_t streams;
    atomic_uint_fast32_t connections;
    atomic_uint_fast32_t caller_connections;
    struct room room;
    atomic_uint_fast64_t limited[METRICS_LIMITS]; /* calls that met a limit */
    struct api_lane lanes[];
};

#endif
