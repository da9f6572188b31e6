/* The settings of the API, fixed when it is created. */
#pragma once

#include "metrics/metrics.h"
#include "net/loop.h"
#include "store/store.h"

struct api;
struct api_worker;
struct auth;
struct change_log;
struct kube;
struct kube_cache;

/* redis.operation_timeout's default: every attempt is answered within it (docs/guarantees.md, promise 6). */
#define API_OPERATION_TIMEOUT_MS 3000

/* GetPods: a list of thousands of pods takes its time. Less than shutdown_timeout, within which calls end. */
#define API_KUBE_TIMEOUT_MS 10000

struct api_options {
    struct store *store; /* open; outlives the api */
    const char *name;    /* of the agent: those of one name serve or stand by together; outlives the api */
    bool standby;        /* default_state: it stands by unless it was told otherwise */
    struct metrics *metrics;       /* with n_workers lanes; outlives the api */
    struct change_log *change_log; /* outlives the api; NULL: leader changes are not logged */
    struct loop **loops;           /* the lanes' loops, in the store's order; the array is copied */
    unsigned n_workers;
    int64_t min_term_ms;           /* lease.min_term */
    int64_t max_term_ms;           /* lease.max_term */
    int64_t operation_timeout_ms;  /* 0: API_OPERATION_TIMEOUT_MS */
    uint64_t rate;                 /* limits.rate: calls per second; 0: no limit */
    struct auth *auth;             /* who may ask; NULL: everybody. Held by the api. */
    bool bind;                     /* auth.bind_candidate */
    bool client_cert_required;     /* on the main port, so the admin port requires one too */
    struct kube *kube;             /* on the first lane's loop; NULL: Kubernetes is not enabled */
    struct kube_cache *kube_cache; /* NULL: every GetPods asks the API server */
    bool metrics_page; /* whether api_handler serves GET /metrics; api_admin_handler always does */
    /* At a scrape, on the lane that was asked: fills what only main knows (connections, elections, the
     * store's node). NULL: nothing to add. */
    void (*gather)(void *user, struct metrics_gauges *gauges);
    void *user;
};

/* Size of the text that explains why the agent is not ready. */
#define API_REASON_BYTES (STORE_REASON_BYTES + 40)

/* So many may be there beyond limits.connections, for a moment. */
#define API_SPARE_CONNECTIONS 64
