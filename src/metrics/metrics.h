/*
 * Metrics: one row of metrics.def a metric, from which code, docs/reference/metrics.md and the tests follow.
 *
 * Each lane (event loop) counts for itself with plain adds (relaxed atomics, no lock, no contended line); a
 * scrape adds the lanes up. Leaf room: base only; what other rooms know (connections, elections) comes in
 * through the gather hook at the scrape.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/str.h"
#include "core/event.h"
#include "metrics/id.h"

struct metrics;
struct metrics_elections;
struct metrics_jobs;
struct metrics_worker;

/* METRICS_ACTION(name, label) */
#define METRICS_ACTIONS(A)                 \
    A(CAMPAIGN, "campaign")                \
    A(EXTEND, "extend_elected_term")       \
    A(RESIGN, "resign")                    \
    A(HANDOVER, "handover")                \
    A(GET_LEADER, "get_leader")            \
    A(LIST_LEADERS, "list_leaders")        \
    A(GET_ELECTION, "get_election")        \
    A(GET_PODS, "get_pods")                \
    A(OBSERVE, "observe")                  \
    A(HOLD, "hold")                        \
    A(BEAT, "beat")                        \
    A(SET_OPTIONS, "set_election_options") \
    A(SET_CHECKPOINT, "set_checkpoint")    \
    A(GET_CHECKPOINT, "get_checkpoint")    \
    A(LIST_JOBS, "list_jobs")              \
    A(ASSIGN, "assign")

enum metrics_action {
#define A(name, label) METRICS_##name,
    METRICS_ACTIONS(A)
#undef A
        METRICS_ACTION_COUNT,
    METRICS_NO_ACTION = METRICS_ACTION_COUNT /* not measured (status, health, reflection) */
};

struct metrics_options {
    unsigned n_workers;
    struct str agent;      /* the constant labels */
    struct str zone;       /* empty: none */
    const double *buckets; /* of request_duration_seconds, ascending, in seconds; copied */
    size_t n_buckets;      /* at most METRICS_BUCKETS_MAX */
    struct wall started;   /* of the process */
    const char *version;
    const char *commit;
    uint64_t seed; /* for hashing the names of elections */
};

#define METRICS_BUCKETS_MAX 32
/* Label values that clients choose are bounded: kinds beyond this many count as "other". */
#define METRICS_KINDS_MAX        100
#define METRICS_STORE_SERIES_MAX 64

/* All counters are 0. Options are copied. Free when no lane counts any more. The lane's counters live as long. */
struct metrics *metrics_new(const struct metrics_options *options);
void metrics_free(struct metrics *metrics);
struct metrics_worker *metrics_worker(struct metrics *metrics, unsigned worker);

/* Any thread. See elections.h. */
struct metrics_elections *metrics_elections(struct metrics *metrics);
/* Any thread. Replaces the jobs (jobs.h), and takes ownership. NULL: they are not known. */
void metrics_set_jobs(struct metrics *metrics, struct metrics_jobs *jobs);

/* On the lane's thread. METRICS_NO_ACTION is ignored. */
void metrics_request_begin(struct metrics_worker *worker, enum metrics_action action);
void metrics_request_end(struct metrics_worker *worker, enum metrics_action action, bool success,
                         int64_t duration_us);
void metrics_unavailable(struct metrics_worker *worker);
/* A stream of answers has begun (1) or ended (-1); its request has ended with the first of them. */
void metrics_stream(struct metrics_worker *worker, enum metrics_action action, int change);
void metrics_leader_change(struct metrics_worker *worker, struct str kind, enum election_action reason);
/* Adds `n`. With 0 it only creates the series, without which Prometheus would miss the first increase. */
void metrics_shard_reassignments(struct metrics_worker *worker, struct str kind, uint64_t n);
/* operation: a literal; node: a store's node name. Both stay where they are as long as the metrics live, and
 * are few: beyond METRICS_STORE_SERIES_MAX combinations they count as "other". */
void metrics_store_operation(struct metrics_worker *worker, const char *node, const char *operation,
                             bool success, int64_t duration_us);

/* METRICS_LIMIT(name, setting): a limit that calls and connections may meet */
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

/* What is read at the scrape. Filled by the caller of metrics_render(). */
struct metrics_gauges {
    uint64_t connections[2][2];             /* [0: HTTP/1.1, 1: HTTP/2][0: plain, 1: TLS] */
    uint64_t limited[METRICS_LIMITS];       /* how often each was met */
    uint64_t numbers[METRICS_FAMILY_COUNT]; /* of the rows that are a NUMBER */
    /* Calls row() for each kind. */
    void (*elections)(void *arg, void (*row)(void *row_arg, struct str kind, uint64_t n), void *row_arg);
    void *arg;
    struct mono now;
    const char *store; /* its type */
    char store_id[32]; /* empty: not known yet */
    /* Whether the scraper may see the name of this election. NULL: it may see all. */
    bool (*may_view)(void *viewer, struct str kind, struct str election);
    void *viewer;
    bool store_is_redis;
    /* Reports each node of the store and its state: 0 up, 1 recovering, 2 down. */
    void (*store_nodes)(void *arg, void (*row)(void *row_arg, const char *node, int state), void *row_arg);
};

/* The page is appended to out. gauges may be NULL: the families stay empty. `openmetrics` chooses the format
 * (Accept: application/openmetrics-text). Any thread. */
void metrics_render(struct metrics *metrics, const struct metrics_gauges *gauges, bool openmetrics,
                    struct buf *out);

#define METRICS_TEXT_TYPE        "text/plain; version=0.0.4; charset=utf-8"
#define METRICS_OPENMETRICS_TYPE "application/openmetrics-text; version=1.0.0; charset=utf-8"
