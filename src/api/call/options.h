/* The settings of the API. api_new() copies them, and any thread may then read the copy. */
#pragma once

#include "metrics/metrics.h"
#include "net/loop.h"
#include "store/store.h"

struct api;
struct api_worker;
struct auth;
struct change_log;
struct closing;
struct kept_runs;
struct kube;
struct kube_cache;

/* The default timeout of a store operation (guarantee 6 in docs/guarantees.md). */
#define API_OPERATION_TIMEOUT_MS 3000

/*
 * The timeout of GetPods. It is long enough to list thousands of pods. It is shorter than the
 * shutdown_timeout setting, because all calls must end before a shutdown times out.
 */
#define API_KUBE_TIMEOUT_MS 10000

struct api_options {
    struct store *store; /* Must be open, and outlive the API. */
    /* The agent's name. Agents with the same name share their standby state. Must outlive the API. */
    const char *name;
    /*
     * The default_state setting: true for standby, false for active. A state that SetStatus has stored
     * overrides this default.
     */
    bool standby;
    struct metrics *metrics;       /* Must have `n_workers` workers, and outlive the API. */
    struct change_log *change_log; /* Optional. Logs leader changes, and must outlive the API. */
    struct closing *closing;       /* NULL unless the agent is private. Must outlive the API. */
    struct kept_runs *kept_runs;   /* Likewise. */
    bool has_default_log_level;    /* A private agent then also logs stalls, which are not warnings. */
    struct loop **loops; /* The workers' loops, in the same order as the store's. The array is copied. */
    unsigned n_workers;
    int64_t min_term_ms;          /* The lease.min_term setting. */
    int64_t max_term_ms;          /* The lease.max_term setting. */
    int64_t operation_timeout_ms; /* 0 selects API_OPERATION_TIMEOUT_MS. */
    uint64_t rate;                /* The limits.rate setting, in calls per second. 0 means no limit. */
    /* Authorization rules, or NULL to allow everything. The API takes its own references. */
    struct auth *auth;
    bool bind; /* auth.bind_candidate: each caller may use only its own candidate name. */
    /* True if the main port requires a client certificate. API calls on the admin port then need one too. */
    bool client_cert_required;
    bool is_private;        /* The agent serves only the command of `exec`. */
    bool public_admin_port; /* The rules in `auth` do not apply to the admin port, which is read-only. */
    /* Whether the client ports and the admin port require a local Host header; see authorize_host(). */
    bool checks_host;
    bool admin_checks_host;
    struct kube *kube; /* The Kubernetes client, which runs on worker 0. NULL if Kubernetes is not enabled. */
    const char *kube_error;        /* Why `kube` is NULL although kube.enable is set, or NULL. */
    struct kube_cache *kube_cache; /* If NULL, every GetPods call queries the API server. */
    bool metrics_page; /* Whether api_handler serves GET /metrics. api_admin_handler always does. */
    /*
     * Optional. Called for each scrape, on the worker that serves it, to add the gauges that the API does not
     * track, such as connections and store nodes.
     */
    void (*gather)(void *user, struct metrics_gauges *gauges);
    void *user;
};

/* Size of the text that explains why the agent is not ready. */
#define API_REASON_BYTES (STORE_REASON_BYTES + 40)

/* How many connections may briefly be open beyond limits.connections. */
#define API_SPARE_CONNECTIONS 64
