#include "metrics/metrics.h"

#include <assert.h>
#include <math.h>

#include "base/mem.h"
#include "metrics/elections.h"
#include "metrics/groups.h"
#include "metrics/internal.h"
#include "metrics/jobs.h"

const char *const metrics_action_names[METRICS_ACTION_COUNT] = {
#define A(name, label) [METRICS_##name] = (label),
    METRICS_ACTIONS(A)
#undef A
};

/* Only the worker's own thread writes its counters, so an atomic read-modify-write is unnecessary. */
static inline void count(worker_counter *counter, uint64_t n)
{
    atomic_store_explicit(counter, worker_read(counter) + n, memory_order_relaxed);
}

static char *copy(const char *z)
{
    return mem_dup(z, strlen(z) + 1);
}

static void set_bounds(struct metrics *metrics, const double *seconds, size_t n)
{
    assert(n <= METRICS_BUCKETS_MAX);
    for (size_t i = 0; i < n; i++) {
        assert(seconds[i] > 0 && (i == 0 || seconds[i] > seconds[i - 1]));
        metrics->bounds_s[i] = seconds[i];
        /*
         * Convert the bound to whole microseconds, the unit of all durations. Floating-point rounding can
         * leave the product just below an integer, such as 2499.9999 instead of 2500. Adding 1e-3 corrects
         * that before floor().
         */
        metrics->bounds_us[i] = (int64_t)floor(seconds[i] * 1e6 + 1e-3);
    }
    metrics->n_bounds = n;
}

struct metrics *metrics_new(const struct metrics_options *options)
{
    struct metrics *metrics = mem_zalloc(sizeof *metrics);
    struct buf labels = BUF_EMPTY;
    set_bounds(metrics, options->buckets, options->n_buckets);
    kinds_init(&metrics->kinds);
    metrics->elections = metrics_elections_new(options->seed);
    metrics->groups = metrics_groups_new(options->seed);
    pthread_mutex_init(&metrics->jobs_lock, NULL);
    metrics->started = options->started;
    metrics->version = copy(options->version);
    metrics->commit = copy(options->commit);
    buf_add_str(&labels, STR("agent=\""));
    metrics_add_label_value(&labels, options->agent);
    if (options->zone.n > 0) {
        buf_add_str(&labels, STR("\",zone=\""));
        metrics_add_label_value(&labels, options->zone);
    }
    buf_add_str(&labels, STR("\""));
    metrics->labels = buf_str(&labels);
    metrics->n_workers = options->workers;
    /* The elements are pointers. NOLINTNEXTLINE(bugprone-sizeof-expression) */
    metrics->workers = mem_zalloc(options->workers * sizeof *metrics->workers);
    for (unsigned i = 0; i < options->workers; i++) {
        metrics->workers[i] = mem_zalloc(sizeof **metrics->workers);
        metrics->workers[i]->metrics = metrics;
    }
    return metrics;
}

void metrics_free(struct metrics *metrics)
{
    if (metrics == NULL) {
        return;
    }
    for (unsigned i = 0; i < metrics->n_workers; i++) {
        struct metrics_worker *worker = metrics->workers[i];
        for (unsigned k = 0; k < worker->n_series; k++) {
            mem_free(worker->series[k]);
        }
        mem_free(worker);
    }
    mem_free(metrics->workers);
    kinds_fini(&metrics->kinds);
    metrics_elections_free(metrics->elections);
    metrics_groups_free(metrics->groups);
    metrics_jobs_free(metrics->jobs);
    pthread_mutex_destroy(&metrics->jobs_lock);
    mem_free((char *)metrics->labels.p);
    mem_free(metrics->version);
    mem_free(metrics->commit);
    mem_free(metrics);
}

struct metrics_worker *metrics_worker(struct metrics *metrics, unsigned worker)
{
    assert(worker < metrics->n_workers);
    return metrics->workers[worker];
}

struct metrics_elections *metrics_elections(struct metrics *metrics)
{
    return metrics->elections;
}

struct metrics_groups *metrics_groups(struct metrics *metrics)
{
    return metrics->groups;
}

void metrics_set_jobs(struct metrics *metrics, struct metrics_jobs *jobs)
{
    pthread_mutex_lock(&metrics->jobs_lock);
    struct metrics_jobs *previous = metrics->jobs;
    metrics->jobs = jobs;
    pthread_mutex_unlock(&metrics->jobs_lock);
    metrics_jobs_free(previous);
}

static void observe(const struct metrics *metrics, struct worker_histogram *histogram, int64_t duration_us)
{
    /* A linear search is fast here, because most requests fall in the first buckets. */
    size_t i = 0;
    while (i < metrics->n_bounds && duration_us > metrics->bounds_us[i]) {
        i++;
    }
    count(&histogram->buckets[i], 1);
    count(&histogram->sum_us, duration_us > 0 ? (uint64_t)duration_us : 0);
}

void metrics_request_begin(struct metrics_worker *worker, enum metrics_action action)
{
    if (action < METRICS_ACTION_COUNT) {
        count(&worker->begun[action], 1);
    }
}

void metrics_request_end(struct metrics_worker *worker, enum metrics_action action, bool success,
                         int64_t duration_us)
{
    if (action < METRICS_ACTION_COUNT) {
        observe(worker->metrics, &worker->requests[action][success], duration_us);
    }
}

void metrics_stream(struct metrics_worker *worker, enum metrics_action action, int change)
{
    assert(action < METRICS_ACTION_COUNT);
    count(&worker->streams[action], (uint64_t)(int64_t)change);
}

void metrics_unavailable(struct metrics_worker *worker)
{
    count(&worker->unavailable, 1);
}

void metrics_leader_change(struct metrics_worker *worker, struct str kind, enum election_action reason)
{
    count(&worker->changes[kinds_index(&worker->metrics->kinds, kind)][reason], 1);
}

static struct worker_series *add_series(struct metrics_worker *worker, unsigned n, const char *node,
                                        const char *operation, bool success)
{
    worker->series[n] = mem_zalloc(sizeof **worker->series);
    worker->series[n]->node = node;
    worker->series[n]->operation = operation;
    worker->series[n]->success = success;
    atomic_store_explicit(&worker->n_series, n + 1, memory_order_release);
    return worker->series[n];
}

/*
 * Returns the worker's series with these labels, adding it if necessary. The label strings are compared by
 * pointer, which works because there are few of them and they outlive the metrics. Equal strings at different
 * addresses create separate series, and metrics_render() merges those.
 */
static struct worker_series *find_series(struct metrics_worker *worker, const char *node,
                                         const char *operation, bool success)
{
    unsigned n = atomic_load_explicit(&worker->n_series, memory_order_relaxed);
    for (unsigned i = 0; i < n; i++) {
        struct worker_series *series = worker->series[i];
        if (series->node == node && series->operation == operation && series->success == success) {
            return series;
        }
    }
    if (n < METRICS_STORE_SERIES_MAX) {
        return add_series(worker, n, node, operation, success);
    }
    /*
     * Operations beyond the limit share two extra series labeled "other", one for success and one for
     * failure.
     */
    static const char other[] = "other";
    return node == other ? add_series(worker, n, other, other, success)
                         : find_series(worker, other, other, success);
}

void metrics_store_operation(struct metrics_worker *worker, const char *node, const char *operation,
                             bool success, int64_t duration_us)
{
    observe(worker->metrics, &find_series(worker, node, operation, success)->histogram, duration_us);
}
