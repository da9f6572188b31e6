/*
 * Renders the response to a scrape: writes each metric in the order of metrics.def, summing the workers'
 * counters.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/mem.h"
#include "core/shards/name.h"
#include "metrics/elections.h"
#include "metrics/family.h"
#include "metrics/groups.h"
#include "metrics/internal.h"
#include "metrics/jobs.h"
#include "metrics/process.h"

struct scrape {
    struct metrics *metrics;
    const struct metrics_gauges *gauges; /* May be NULL. */
    const struct process_stats *process;
    bool openmetrics;
    struct buf *out;
    struct metrics_election_list changing;
    struct metrics_election_list leaderless;
    struct metrics_election_list vacant_groups;
    struct metrics_group_list groups;
};

/* The sum of one histogram over all workers. */
struct histogram_total {
    uint64_t buckets[METRICS_BUCKETS_MAX + 1];
    uint64_t sum_us;
};

void metrics_add_label_value(struct buf *out, struct str value)
{
    bool utf8 = str_is_utf8(value);
    for (size_t i = 0; i < value.n; i++) {
        char c = value.p[i];
        if (c == '\\' || c == '"') {
            buf_format(out, "\\%c", c);
        } else if (c == '\n') {
            buf_add_str(out, STR("\\n"));
        } else if (!utf8 && (unsigned char)c >= 0x80) {
            buf_add_str(out, STR("\xef\xbf\xbd")); /* U+FFFD, the replacement character. */
        } else {
            buf_add(out, &c, 1);
        }
    }
}

/* Writes the sample's name and constant labels, and leaves the braces open for more labels. */
static void begin_sample(struct scrape *scrape, enum metrics_id id, const char *suffix)
{
    buf_add_str(scrape->out, str_of(metrics_families[id].name));
    buf_add_str(scrape->out, str_of(suffix));
    buf_add_str(scrape->out, STR("{"));
    buf_add_str(scrape->out, scrape->metrics->labels);
}

static void add_label(struct scrape *scrape, const char *name, struct str value)
{
    buf_format(scrape->out, ",%s=\"", name);
    metrics_add_label_value(scrape->out, value);
    buf_add_str(scrape->out, STR("\""));
}

static void end_sample(struct scrape *scrape, uint64_t value)
{
    buf_add_str(scrape->out, STR("} "));
    buf_add_u64(scrape->out, value);
    buf_add_str(scrape->out, STR("\n"));
}

/* Ends the sample with the value `us` converted to seconds, without rounding or trailing zeros. */
static void end_sample_us(struct scrape *scrape, uint64_t us)
{
    char text[40];
    int n = snprintf(text, sizeof text, "%" PRIu64 ".%06" PRIu64, us / 1000000, us % 1000000);
    while (text[n - 1] == '0') {
        n--;
    }
    n -= text[n - 1] == '.';
    buf_format(scrape->out, "} %.*s\n", n, text);
}

static void add_histogram(struct histogram_total *total, const struct worker_histogram *histogram)
{
    for (size_t i = 0; i <= METRICS_BUCKETS_MAX; i++) {
        total->buckets[i] += worker_read(&histogram->buckets[i]);
    }
    total->sum_us += worker_read(&histogram->sum_us);
}

/* Adds the label `le` for bucket i. OpenMetrics requires a fraction on integer bounds, such as "1.0". */
static void add_bound(struct scrape *scrape, size_t i)
{
    if (i == scrape->metrics->n_bounds) {
        add_label(scrape, "le", STR("+Inf"));
        return;
    }
    char text[40];
    double bound = scrape->metrics->bounds_s[i];
    for (int digits = 6; digits <= 17; digits++) { /* With fewer digits, 10 would become 1e+01. */
        snprintf(text, sizeof text - 2, "%.*g", digits, bound);
        if (strtod(text, NULL) == bound) {
            break;
        }
    }
    if (scrape->openmetrics && strpbrk(text, ".e") == NULL) {
        memcpy(text + strlen(text), ".0", sizeof ".0");
    }
    add_label(scrape, "le", str_of(text));
}

/* Writes the buckets, sum and count of one histogram. `labels` holds pairs of name and value. */
static void histogram_samples(struct scrape *scrape, enum metrics_id id, const struct histogram_total *total,
                              const char *const labels[][2], size_t n_labels)
{
    uint64_t cumulative = 0;
    for (size_t i = 0; i <= scrape->metrics->n_bounds; i++) {
        begin_sample(scrape, id, "_bucket");
        for (size_t k = 0; k < n_labels; k++) {
            add_label(scrape, labels[k][0], str_of(labels[k][1]));
        }
        add_bound(scrape, i);
        cumulative += total->buckets[i];
        end_sample(scrape, cumulative);
    }
    begin_sample(scrape, id, "_sum");
    for (size_t k = 0; k < n_labels; k++) {
        add_label(scrape, labels[k][0], str_of(labels[k][1]));
    }
    end_sample_us(scrape, total->sum_us);
    begin_sample(scrape, id, "_count");
    for (size_t k = 0; k < n_labels; k++) {
        add_label(scrape, labels[k][0], str_of(labels[k][1]));
    }
    end_sample(scrape, cumulative);
}

static const char *status_name(bool success)
{
    return success ? "success" : "fail";
}

static void samples_request_duration(struct scrape *scrape)
{
    for (unsigned action = 0; action < METRICS_ACTION_COUNT; action++) {
        for (int success = 1; success >= 0; success--) {
            struct histogram_total total = {.sum_us = 0};
            for (unsigned i = 0; i < scrape->metrics->n_workers; i++) {
                add_histogram(&total, &scrape->metrics->workers[i]->requests[action][success]);
            }
            const char *const labels[][2] = {{"action", metrics_action_names[action]},
                                             {"status", status_name(success != 0)}};
            histogram_samples(scrape, METRICS_ID_request_duration, &total, labels, ARRAY_LENGTH(labels));
        }
    }
}

static uint64_t count_ended(const struct metrics_worker *worker, unsigned action)
{
    uint64_t ended = 0;
    for (size_t i = 0; i <= METRICS_BUCKETS_MAX; i++) {
        ended += worker_read(&worker->requests[action][0].buckets[i]) +
                 worker_read(&worker->requests[action][1].buckets[i]);
    }
    return ended;
}

static void samples_requests_in_flight(struct scrape *scrape)
{
    for (unsigned action = 0; action < METRICS_ACTION_COUNT; action++) {
        uint64_t in_flight = 0;
        for (unsigned i = 0; i < scrape->metrics->n_workers; i++) {
            /*
             * The worker keeps updating its counters during the scrape, so the two values can be
             * inconsistent. Use 0 if `ended` exceeds `begun`.
             */
            uint64_t ended = count_ended(scrape->metrics->workers[i], action);
            uint64_t begun = worker_read(&scrape->metrics->workers[i]->begun[action]);
            in_flight += begun > ended ? begun - ended : 0;
        }
        begin_sample(scrape, METRICS_ID_requests_in_flight, "");
        add_label(scrape, "action", str_of(metrics_action_names[action]));
        end_sample(scrape, in_flight);
    }
}

static void samples_streams(struct scrape *scrape)
{
    static const enum metrics_action types[] = {METRICS_OBSERVE, METRICS_HOLD};
    for (size_t i = 0; i < ARRAY_LENGTH(types); i++) {
        uint64_t open = 0;
        for (unsigned worker = 0; worker < scrape->metrics->n_workers; worker++) {
            open += worker_read(&scrape->metrics->workers[worker]->streams[types[i]]);
        }
        begin_sample(scrape, METRICS_ID_streams, "");
        add_label(scrape, "type", str_of(metrics_action_names[types[i]]));
        end_sample(scrape, open);
    }
}

static void samples_unavailable(struct scrape *scrape)
{
    uint64_t total = 0;
    for (unsigned i = 0; i < scrape->metrics->n_workers; i++) {
        total += worker_read(&scrape->metrics->workers[i]->unavailable);
    }
    begin_sample(scrape, METRICS_ID_unavailable, "");
    end_sample(scrape, total);
}

static struct str kind_label(struct scrape *scrape, unsigned index)
{
    return index == KINDS_OTHER ? STR("other") : kinds_name(&scrape->metrics->kinds, index);
}

/*
 * Returns true if a client has named this kind "other". The label "other" is also used for all kinds beyond
 * METRICS_KINDS_MAX. The caller must add up both sets of counters, because two series cannot have the same
 * labels.
 */
static bool is_named_other(struct scrape *scrape, unsigned index)
{
    return index != KINDS_OTHER && str_eq(kinds_name(&scrape->metrics->kinds, index), STR("other"));
}

struct election_counts {
    struct kinds *kinds;
    uint64_t n[METRICS_KINDS_MAX + 1];
};

static void count_elections(void *row_arg, struct str kind, uint64_t n)
{
    struct election_counts *counts = row_arg;
    counts->n[kinds_index(counts->kinds, kind)] += n;
}

static void samples_elections(struct scrape *scrape)
{
    if (scrape->gauges == NULL || scrape->gauges->elections == NULL) {
        return;
    }
    struct election_counts counts = {.kinds = &scrape->metrics->kinds};
    scrape->gauges->elections(scrape->gauges->arg, count_elections, &counts);
    unsigned known = kinds_count(&scrape->metrics->kinds);
    for (unsigned i = 0; i < known; i++) {
        if (is_named_other(scrape, i)) {
            counts.n[KINDS_OTHER] += counts.n[i];
            continue;
        }
        begin_sample(scrape, METRICS_ID_elections, "");
        add_label(scrape, "kind", kind_label(scrape, i));
        end_sample(scrape, counts.n[i]);
    }
    if (counts.n[KINDS_OTHER] > 0) {
        begin_sample(scrape, METRICS_ID_elections, "");
        add_label(scrape, "kind", STR("other"));
        end_sample(scrape, counts.n[KINDS_OTHER]);
    }
}

/*
 * Writes the kind's leader changes, as one sample per reason. A reason that never occurred gets the value 0.
 * Writes nothing if all counts are 0.
 */
static void kind_changes(struct scrape *scrape, struct str kind, const uint64_t changes[ACTION_COUNT])
{
    uint64_t any = 0;
    for (enum election_action reason = 0; reason < ACTION_COUNT; reason++) {
        any |= changes[reason];
    }
    for (enum election_action reason = 0; reason < ACTION_COUNT && any != 0; reason++) {
        begin_sample(scrape, METRICS_ID_leader_changes, "");
        add_label(scrape, "kind", kind);
        add_label(scrape, "reason", str_of(election_action_name(reason)));
        end_sample(scrape, changes[reason]);
    }
}

static void add_changes(struct scrape *scrape, unsigned kind, uint64_t changes[ACTION_COUNT])
{
    for (unsigned i = 0; i < scrape->metrics->n_workers; i++) {
        for (enum election_action reason = 0; reason < ACTION_COUNT; reason++) {
            changes[reason] += worker_read(&scrape->metrics->workers[i]->changes[kind][reason]);
        }
    }
}

static void samples_leader_changes(struct scrape *scrape)
{
    uint64_t others[ACTION_COUNT] = {0};
    unsigned known = kinds_count(&scrape->metrics->kinds);
    for (unsigned i = 0; i < known; i++) {
        if (is_named_other(scrape, i)) {
            add_changes(scrape, i, others);
            continue;
        }
        uint64_t changes[ACTION_COUNT] = {0};
        add_changes(scrape, i, changes);
        kind_changes(scrape, kind_label(scrape, i), changes);
    }
    add_changes(scrape, KINDS_OTHER, others);
    kind_changes(scrape, STR("other"), others);
}

static bool may_view(const struct scrape *scrape, struct str kind, struct str election)
{
    const struct metrics_gauges *gauges = scrape->gauges;
    return gauges == NULL || gauges->may_view == NULL || gauges->may_view(gauges->viewer, kind, election);
}

/*
 * Like begin_sample(), but also adds the labels `kind` and `election`. If the scraping client lacks
 * permission to view the election, writes nothing and returns false.
 */
static bool begin_named(struct scrape *scrape, enum metrics_id id, struct str kind, struct str election)
{
    if (!may_view(scrape, kind, election)) {
        return false;
    }
    begin_sample(scrape, id, "");
    add_label(scrape, "kind", kind);
    add_label(scrape, "election", election);
    return true;
}

static void samples_new_leaders(struct scrape *scrape)
{
    for (size_t i = 0; i < scrape->changing.n; i++) {
        const struct metrics_election *row = &scrape->changing.rows[i];
        if (begin_named(scrape, METRICS_ID_new_leaders, row->kind, row->election)) {
            end_sample(scrape, row->value);
        }
    }
}

static void samples_leaderless(struct scrape *scrape)
{
    for (size_t i = 0; i < scrape->leaderless.n; i++) {
        const struct metrics_election *row = &scrape->leaderless.rows[i];
        if (begin_named(scrape, METRICS_ID_leaderless, row->kind, row->election)) {
            add_label(scrape, "reason", str_of(row->reason));
            end_sample(scrape, row->value);
        }
    }
}

static void samples_leaderless_elections(struct scrape *scrape)
{
    begin_sample(scrape, METRICS_ID_leaderless_elections, "");
    end_sample(scrape, scrape->leaderless.total);
}

static void failed_leases_sample(void *arg, const struct metrics_required *required)
{
    if (begin_named(arg, METRICS_ID_failed_leases, required->kind, required->election)) {
        end_sample(arg, required->failed_leases);
    }
}

static void samples_failed_leases(struct scrape *scrape)
{
    if (scrape->gauges != NULL && scrape->gauges->required != NULL) {
        scrape->gauges->required(scrape->gauges->arg, failed_leases_sample, scrape);
    }
}

static void has_leader_sample(void *arg, const struct metrics_required *required)
{
    if (begin_named(arg, METRICS_ID_has_leader, required->kind, required->election)) {
        end_sample(arg, required->has_leader);
    }
}

static void samples_has_leader(struct scrape *scrape)
{
    if (scrape->gauges != NULL && scrape->gauges->required != NULL) {
        scrape->gauges->required(scrape->gauges->arg, has_leader_sample, scrape);
    }
}

/* Like begin_named(), with the labels `kind` and `group`. */
static bool begin_group(struct scrape *scrape, enum metrics_id id, struct str kind, struct str group)
{
    char pattern[GROUP_BYTES_MAX + sizeof ".*"];
    (void)snprintf(pattern, sizeof pattern, "%.*s.*", STR_ARG(group));
    if (!may_view(scrape, kind, str_of(pattern))) {
        return false;
    }
    begin_sample(scrape, id, "");
    add_label(scrape, "kind", kind);
    add_label(scrape, "group", group);
    return true;
}

static void samples_shard_vacancy(struct scrape *scrape)
{
    for (size_t i = 0; i < scrape->vacant_groups.n; i++) {
        const struct metrics_election *row = &scrape->vacant_groups.rows[i];
        if (begin_group(scrape, METRICS_ID_shard_vacancy, row->kind, row->election)) {
            end_sample(scrape, row->value);
        }
    }
}

static void group_samples(struct scrape *scrape, enum metrics_id id)
{
    for (size_t i = 0; i < scrape->groups.n; i++) {
        const struct metrics_group *row = &scrape->groups.rows[i];
        if (begin_group(scrape, id, row->kind, row->name)) {
            end_sample(scrape, id == METRICS_ID_group_members    ? (uint64_t)row->members
                               : id == METRICS_ID_shard_failures ? row->repeated_failures
                                                                 : row->reassignments);
        }
    }
}

static void samples_group_shards(struct scrape *scrape)
{
    for (size_t i = 0; i < scrape->groups.n; i++) {
        const struct metrics_group *row = &scrape->groups.rows[i];
        for (int vacant = 0; vacant < 2 && begin_group(scrape, METRICS_ID_group_shards, row->kind, row->name);
             vacant++) {
            add_label(scrape, "state", str_of(vacant ? "vacant" : "owned"));
            end_sample(scrape, (uint64_t)(vacant ? row->vacant : row->owned));
        }
    }
}

static void samples_jobs(struct scrape *scrape)
{
    const struct metrics_jobs *jobs = scrape->metrics->jobs;
    for (enum job_state state = 0; jobs != NULL && state < METRICS_JOB_STATES; state++) {
        begin_sample(scrape, METRICS_ID_jobs, "");
        add_label(scrape, "state", str_of(job_state_name(state)));
        end_sample(scrape, jobs->total[state]);
    }
}

static void job_samples(struct scrape *scrape, enum metrics_id id)
{
    const struct metrics_jobs *jobs = scrape->metrics->jobs;
    for (size_t i = 0; jobs != NULL && i < jobs->n; i++) {
        const struct metrics_job *job = &jobs->rows[i];
        bool is_time = id != METRICS_ID_job_state && id != METRICS_ID_job_failed_attempts;
        struct wall at = id == METRICS_ID_job_succeeded ? job->succeeded
                         : id == METRICS_ID_job_failed  ? job->failed
                                                        : job->due;
        if ((is_time && at.us <= 0) || !begin_named(scrape, id, job->kind, job->election)) {
            continue;
        }
        if (is_time) {
            end_sample(scrape, (uint64_t)at.us / 1000000);
        } else if (id == METRICS_ID_job_state) {
            add_label(scrape, "state", str_of(job_state_name(job->state)));
            end_sample(scrape, 1);
        } else {
            end_sample(scrape, job->failed_attempts);
        }
    }
}

static void dropped_sample(struct scrape *scrape, const char *type, uint64_t n)
{
    begin_sample(scrape, METRICS_ID_dropped, "");
    add_label(scrape, "type", str_of(type));
    end_sample(scrape, n);
}

static void samples_dropped(struct scrape *scrape)
{
    const struct metrics_jobs *jobs = scrape->metrics->jobs;
    uint64_t all_jobs = 0;
    uint64_t failing_jobs = 0;
    if (jobs != NULL) {
        for (enum job_state state = 0; state < METRICS_JOB_STATES; state++) {
            all_jobs += jobs->total[state];
        }
        all_jobs -= jobs->n;
        failing_jobs = jobs->unhealthy > jobs->n ? jobs->unhealthy - jobs->n : 0;
    }
    dropped_sample(scrape, "leaderless_elections", scrape->leaderless.dropped);
    dropped_sample(scrape, "changing_elections", scrape->changing.dropped);
    dropped_sample(scrape, "groups", scrape->groups.dropped);
    dropped_sample(scrape, "vacant_groups", scrape->vacant_groups.dropped);
    dropped_sample(scrape, "failing_jobs", failing_jobs);
    dropped_sample(scrape, "healthy_jobs", all_jobs - failing_jobs);
}

static void samples_store_server_info(struct scrape *scrape)
{
    for (size_t i = 0; scrape->gauges != NULL && i < METRICS_SERVERS_MAX; i++) {
        const uint64_t *ids = scrape->gauges->server_ids;
        size_t first = 0; /* Two configured addresses can lead to one server. */
        while (ids[first] != ids[i]) {
            first++;
        }
        if (ids[i] != 0 && first == i) {
            begin_sample(scrape, METRICS_ID_store_server_info, "");
            buf_format(scrape->out, ",server_id=\"%016" PRIx64 "\"", ids[i]);
            end_sample(scrape, 1);
        }
    }
}

static void samples_store_info(struct scrape *scrape)
{
    if (scrape->gauges != NULL && scrape->gauges->store_id[0] != '\0') {
        begin_sample(scrape, METRICS_ID_store_info, "");
        add_label(scrape, "store", str_of(scrape->gauges->store));
        add_label(scrape, "store_id", str_of(scrape->gauges->store_id));
        end_sample(scrape, 1);
    }
}

static void samples_connections(struct scrape *scrape)
{
    static const char *const protocols[] = {"http1", "http2"};
    static const char *const tls[] = {"false", "true"};
    if (scrape->gauges == NULL) {
        return;
    }
    for (int p = 0; p < 2; p++) {
        for (int t = 0; t < 2; t++) {
            begin_sample(scrape, METRICS_ID_connections, "");
            add_label(scrape, "protocol", str_of(protocols[p]));
            add_label(scrape, "tls", str_of(tls[t]));
            end_sample(scrape, scrape->gauges->connections[p][t]);
        }
    }
}

const char *const metrics_limit_names[METRICS_LIMITS] = {
#define L(name, setting) [METRICS_LIMIT_##name] = (setting),
    METRICS_LIMITS_TABLE(L)
#undef L
};

static void samples_limited(struct scrape *scrape)
{
    for (int limit = 0; scrape->gauges != NULL && limit < METRICS_LIMITS; limit++) {
        begin_sample(scrape, METRICS_ID_limited, "");
        add_label(scrape, "limit", str_of(metrics_limit_names[limit]));
        end_sample(scrape, scrape->gauges->limited[limit]);
    }
}

static void samples_overloaded(struct scrape *scrape)
{
    static const char *const names[METRICS_OVERLOADS] = {"store", "cpu", "tls"};
    for (int resource = 0; scrape->gauges != NULL && resource < METRICS_OVERLOADS; resource++) {
        begin_sample(scrape, METRICS_ID_overloaded, "");
        add_label(scrape, "resource", str_of(names[resource]));
        end_sample(scrape, scrape->gauges->overloaded[resource]);
    }
}

static bool same_series(const struct worker_series *a, const struct worker_series *b)
{
    return a->success == b->success && strcmp(a->operation, b->operation) == 0 &&
           strcmp(a->node, b->node) == 0;
}

/* Collects the store operation series of all workers in `out`, and returns their number. */
static size_t collect_series(const struct metrics *metrics, const struct worker_series **out)
{
    size_t n = 0;
    for (unsigned i = 0; i < metrics->n_workers; i++) {
        const struct metrics_worker *worker = metrics->workers[i];
        unsigned n_series = atomic_load_explicit(&worker->n_series, memory_order_acquire);
        for (unsigned k = 0; k < n_series; k++) {
            out[n++] = worker->series[k];
        }
    }
    return n;
}

static void samples_store_operation_duration(struct scrape *scrape)
{
    size_t capacity = scrape->metrics->n_workers * ARRAY_LENGTH(scrape->metrics->workers[0]->series);
    /* The elements are pointers. NOLINTNEXTLINE(bugprone-sizeof-expression) */
    const struct worker_series **all = mem_alloc(capacity * sizeof *all);
    size_t n = collect_series(scrape->metrics, all);
    for (size_t i = 0; i < n; i++) {
        const struct worker_series *first = all[i];
        if (first == NULL) {
            continue;
        }
        struct histogram_total total = {.sum_us = 0};
        for (size_t k = i; k < n; k++) {
            if (all[k] != NULL && same_series(first, all[k])) {
                add_histogram(&total, &all[k]->histogram);
                all[k] = NULL;
            }
        }
        const char *const labels[][2] = {
            {"node", first->node}, {"operation", first->operation}, {"status", status_name(first->success)}};
        histogram_samples(scrape, METRICS_ID_store_operation_duration, &total, labels, ARRAY_LENGTH(labels));
    }
    mem_free(all);
}

/* The states that store_nodes() in struct metrics_gauges reports. */
enum { NODE_UP, NODE_RECOVERING, NODE_DOWN, NODE_STATES };

static void store_node(void *arg, const char *node, int current)
{
    static const char *const states[NODE_STATES] = {"up", "recovering", "down"};
    struct scrape *scrape = arg;
    for (int state = 0; state < NODE_STATES; state++) {
        begin_sample(scrape, METRICS_ID_store_node_state, "");
        add_label(scrape, "node", str_of(node));
        add_label(scrape, "state", str_of(states[state]));
        end_sample(scrape, current == state ? 1 : 0);
    }
}

static void samples_store_node_state(struct scrape *scrape)
{
    const struct metrics_gauges *gauges = scrape->gauges;
    if (gauges != NULL && gauges->store_nodes != NULL) {
        gauges->store_nodes(gauges->arg, store_node, scrape);
    }
}

static void count_down(void *arg, const char *node, int current)
{
    uint64_t *down = arg;
    *down += current == NODE_DOWN;
}

static void samples_disconnected_redis_backends(struct scrape *scrape)
{
    const struct metrics_gauges *gauges = scrape->gauges;
    uint64_t down = 0;
    if (gauges == NULL) {
        return;
    }
    if (gauges->store_is_redis) {
        gauges->store_nodes(gauges->arg, count_down, &down);
    }
    begin_sample(scrape, METRICS_ID_disconnected_redis_backends, "");
    end_sample(scrape, down);
}

static void samples_build_info(struct scrape *scrape)
{
    begin_sample(scrape, METRICS_ID_build_info, "");
    add_label(scrape, "version", str_of(scrape->metrics->version));
    add_label(scrape, "commit", str_of(scrape->metrics->commit));
    end_sample(scrape, 1);
}

static void samples_process_cpu(struct scrape *scrape)
{
    begin_sample(scrape, METRICS_ID_process_cpu, "");
    end_sample_us(scrape, (uint64_t)scrape->process->cpu_us);
}

/* Omits the sample if the value is negative, which means that it could not be read. */
static void process_sample(struct scrape *scrape, enum metrics_id id, int64_t value)
{
    if (value >= 0) {
        begin_sample(scrape, id, "");
        end_sample(scrape, (uint64_t)value);
    }
}

static void samples_process_memory(struct scrape *scrape)
{
    process_sample(scrape, METRICS_ID_process_memory, scrape->process->resident_bytes);
}

static void samples_process_open_fds(struct scrape *scrape)
{
    process_sample(scrape, METRICS_ID_process_open_fds, scrape->process->open_fds);
}

static void samples_process_max_fds(struct scrape *scrape)
{
    process_sample(scrape, METRICS_ID_process_max_fds, scrape->process->max_fds);
}

static void samples_process_start_time(struct scrape *scrape)
{
    begin_sample(scrape, METRICS_ID_process_start_time, "");
    end_sample_us(scrape, (uint64_t)scrape->metrics->started.us);
}

static void sample_number(struct scrape *scrape, enum metrics_id id)
{
    if (scrape->gauges != NULL) {
        begin_sample(scrape, id, "");
        end_sample(scrape, scrape->gauges->numbers[id]);
    }
}

void metrics_render(struct metrics *metrics, const struct metrics_gauges *gauges, bool openmetrics,
                    struct buf *out)
{
    static const struct {
        void (*own)(struct scrape *scrape);
        void (*shared)(struct scrape *scrape, enum metrics_id id);
    } samples[METRICS_FAMILY_COUNT] = {
#define METRIC(id, ...)       [METRICS_ID_##id] = {.own = samples_##id},
#define NUMBER(id, ...)       [METRICS_ID_##id] = {.shared = sample_number},
#define GROUP_METRIC(id, ...) [METRICS_ID_##id] = {.shared = group_samples},
#define JOB_METRIC(id, ...)   [METRICS_ID_##id] = {.shared = job_samples},
#include "metrics/metrics.def"
    };
    struct process_stats process;
    process_read(&process);
    struct scrape scrape = {
        .metrics = metrics, .gauges = gauges, .process = &process, .openmetrics = openmetrics, .out = out};
    struct arena names;
    arena_init(&names, NULL, 0);
    if (gauges != NULL) {
        metrics_elections_changing(metrics->elections, gauges->now, &names, &scrape.changing);
        metrics_elections_leaderless(metrics->elections, gauges->now, &names, &scrape.leaderless);
        metrics_elections_vacant_groups(metrics->elections, gauges->now, &names, &scrape.vacant_groups);
        metrics_groups_list(metrics->groups, gauges->now, &names, &scrape.groups);
    }
    pthread_mutex_lock(&metrics->jobs_lock);
    for (enum metrics_id i = 0; i < METRICS_FAMILY_COUNT; i++) {
        metrics_family_head(&metrics_families[i], openmetrics, out);
        if (samples[i].own != NULL) {
            samples[i].own(&scrape);
        } else {
            samples[i].shared(&scrape, i);
        }
    }
    pthread_mutex_unlock(&metrics->jobs_lock);
    arena_reset(&names);
    if (openmetrics) {
        buf_add_str(out, STR("# EOF\n"));
    }
}
