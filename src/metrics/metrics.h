/*
 * The agent's Prometheus metrics. Each is declared in metrics.def, which also generates
 * docs/reference/metrics.md.
 *
 * Each worker thread updates its own counters without locks, and a scrape sums them. Values that other
 * modules hold, such as connection counts, are passed to the scrape in struct metrics_gauges. The agent owns
 * the struct metrics, which owns the workers' counters.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/str.h"
#include "core/event.h"
#include "metrics/id.h"

struct metrics;
struct metrics_elections;
struct metrics_groups;
struct metrics_jobs;
struct metrics_worker;

/* The API methods that are measured, as A(constant, value of the label `action`). */
#define METRICS_ACTIONS(A)                    \
    A(CAMPAIGN, "campaign")                   \
    A(EXTEND, "extend_elected_term")          \
    A(RESIGN, "resign")                       \
    A(HANDOVER, "handover")                   \
    A(GET_LEADER, "get_leader")               \
    A(LIST_LEADERS, "list_leaders")           \
    A(GET_ELECTION, "get_election")           \
    A(GET_PODS, "get_pods")                   \
    A(OBSERVE, "observe")                     \
    A(HOLD, "hold")                           \
    A(BEAT, "beat")                           \
    A(SET_OPTIONS, "set_election_options")    \
    A(SET_CHECKPOINT, "set_checkpoint")       \
    A(GET_CHECKPOINT, "get_checkpoint")       \
    A(DELETE_CHECKPOINT, "delete_checkpoint") \
    A(LIST_CHECKPOINTS, "list_checkpoints")   \
    A(LIST_JOBS, "list_jobs")                 \
    A(LIST_TOKENS, "list_fencing_tokens")     \
    A(ASSIGN, "assign")

enum metrics_action {
#define A(name, label) METRICS_##name,
    METRICS_ACTIONS(A)
#undef A
        METRICS_ACTION_COUNT,
    /* For methods that are not measured: status, health and reflection. */
    METRICS_NO_ACTION = METRICS_ACTION_COUNT
};

struct metrics_options {
    unsigned workers;
    struct str agent;
    struct str zone;       /* The value of the constant label `zone`. Empty omits the label. */
    const double *buckets; /* Ascending bounds of the latency histograms, in seconds. */
    size_t n_buckets;      /* At most METRICS_BUCKETS_MAX. */
    struct wall started;
    const char *version;
    const char *commit;
    uint64_t seed; /* Seeds the hash of election names. */
};

#define METRICS_BUCKETS_MAX 32
/*
 * The maximum number of kinds with their own label value. Clients choose kinds, so further ones count as
 * "other".
 */
#define METRICS_KINDS_MAX        100
#define METRICS_STORE_SERIES_MAX 64
#define METRICS_SERVERS_MAX      15

/*
 * Copies the options. Call metrics_free() only after all workers have stopped, because it frees their
 * counters.
 */
struct metrics *metrics_new(const struct metrics_options *options);
void metrics_free(struct metrics *metrics);
struct metrics_worker *metrics_worker(struct metrics *metrics, unsigned worker);

/* Any thread can call these. See elections.h and groups.h. */
struct metrics_elections *metrics_elections(struct metrics *metrics);
struct metrics_groups *metrics_groups(struct metrics *metrics);
/*
 * Replaces the list of jobs (jobs.h) and takes ownership of it. NULL means that the jobs are unknown. Any
 * thread can call this.
 */
void metrics_set_jobs(struct metrics *metrics, struct metrics_jobs *jobs);

/*
 * These two functions count the start and the end of a request, and ignore METRICS_NO_ACTION. Like all
 * functions that take a metrics_worker, they must run on that worker's thread.
 */
void metrics_request_begin(struct metrics_worker *worker, enum metrics_action action);
void metrics_request_end(struct metrics_worker *worker, enum metrics_action action, bool success,
                         int64_t duration_us);
void metrics_unavailable(struct metrics_worker *worker);
/*
 * Updates the number of open response streams. `change` is 1 when a stream opens and -1 when it closes. The
 * request metrics cover such a call only up to its first response.
 */
void metrics_stream(struct metrics_worker *worker, enum metrics_action action, int change);
void metrics_leader_change(struct metrics_worker *worker, struct str kind, enum election_action reason);
/*
 * Records the latency of a store operation. `node` and `operation` are not copied and must outlive the
 * metrics. Each combination of `node`, `operation` and `success` is a series. Once a worker has
 * METRICS_STORE_SERIES_MAX series, new combinations are labeled "other".
 */
void metrics_store_operation(struct metrics_worker *worker, const char *node, const char *operation,
                             bool success, int64_t duration_us);

/* The limits that can reject a request or connection, as L(constant, setting). */
#define METRICS_LIMITS_TABLE(L)                        \
    L(RATE, "limits.rate")                             \
    L(CALLER_RATE, "limits.caller_rate")               \
    L(CALLER_STREAMS, "limits.caller_streams")         \
    L(ALL_STREAMS, "limits.all_streams")               \
    L(CONNECTIONS, "limits.connections")               \
    L(CALLER_CONNECTIONS, "limits.caller_connections") \
    L(ELECTIONS, "limits.elections")

enum metrics_limit {
#define L(name, setting) METRICS_LIMIT_##name,
    METRICS_LIMITS_TABLE(L)
#undef L
        METRICS_LIMITS
};

extern const char *const metrics_limit_names[METRICS_LIMITS];

/* The resources whose lack makes an overloaded agent fail requests or TLS handshakes. */
enum metrics_overload {
    METRICS_OVERLOAD_STORE,
    METRICS_OVERLOAD_CPU,
    METRICS_OVERLOAD_TLS,
    METRICS_OVERLOADS
};

/* The state of an election in metric.required_elections. */
struct metrics_required {
    struct str kind;
    struct str election;
    bool has_leader;
    uint64_t failed_leases;
};

/* Values that the caller of metrics_render() collects for each scrape. */
struct metrics_gauges {
    uint64_t connections[2][2];             /* Indexed by [is HTTP/2][uses TLS]. */
    uint64_t limited[METRICS_LIMITS];       /* Rejections by each limit. */
    uint64_t overloaded[METRICS_OVERLOADS]; /* Failures for lack of each resource. */
    uint64_t numbers[METRICS_FAMILY_COUNT]; /* The values of the NUMBER rows in metrics.def. */
    /* Calls row() with each kind and its number of elections. */
    void (*elections)(void *arg, void (*row)(void *row_arg, struct str kind, uint64_t n), void *row_arg);
    /* Calls row() with each election in metric.required_elections whose state is known. */
    void (*required)(void *arg, void (*row)(void *row_arg, const struct metrics_required *required),
                     void *row_arg);
    void *arg;
    struct mono now;
    const char *store;                        /* The store's type, such as "redis". */
    char store_id[32];                        /* Empty until the ID is known. */
    uint64_t server_ids[METRICS_SERVERS_MAX]; /* See struct store_metrics. */
    /*
     * Returns true if the client that requests the metrics may see this election's name. If NULL, all names
     * are visible.
     */
    bool (*may_view)(void *viewer, struct str kind, struct str election);
    void *viewer;
    bool store_is_redis;
    /* Calls row() with each store node and its state: 0 for up, 1 for recovering and 2 for down. */
    void (*store_nodes)(void *arg, void (*row)(void *row_arg, const char *node, int state), void *row_arg);
};

/*
 * Appends all metrics to `out`, in the OpenMetrics or the Prometheus text format. If `gauges` is NULL, the
 * families that depend on it have no samples. Any thread can call this.
 */
void metrics_render(struct metrics *metrics, const struct metrics_gauges *gauges, bool openmetrics,
                    struct buf *out);

#define METRICS_TEXT_TYPE        "text/plain; version=0.0.4; charset=utf-8"
#define METRICS_OPENMETRICS_TYPE "application/openmetrics-text; version=1.0.0; charset=utf-8"
