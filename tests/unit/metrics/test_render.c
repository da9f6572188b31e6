#include "support.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "metrics/elections.h"
#include "metrics/family.h"
#include "metrics/groups.h"
#include "metrics/jobs.h"

static void two_kinds(void *arg, void (*row)(void *row_arg, struct str kind, uint64_t n), void *row_arg)
{
    row(row_arg, STR("default"), 2);
    row(row_arg, STR("say \"hi\"\\\n"), 1);
    /* A kind may come from several loops. */
    row(row_arg, STR("default"), 5);
}

static void one_node(void *arg, void (*row)(void *row_arg, const char *node, int state), void *row_arg)
{
    row(row_arg, "embedded", 1);
}

static void one_required(void *arg, void (*row)(void *row_arg, const struct metrics_required *required),
                         void *row_arg)
{
    row(row_arg, &(struct metrics_required){.kind = STR("default"), .election = STR("scheduler")});
}

static const struct metrics_gauges gauges = {
    .connections = {{1, 2}, {3, 4}},
    .elections = two_kinds,
    .store_nodes = one_node,
    .now = {5000000},
    .store = "embedded",
    .store_id = "0123",
    .server_ids = {7, 0, 7},
    .required = one_required,
};

static const struct job_record failed_job = {
    .success.finished = {INT64_C(100000000)},
    .attempt = {.result = JOB_RESULT_FAILED,
                .number = 2,
                .started = {INT64_C(200000000)},
                .duration_ms = 3000},
    .due = {INT64_C(900000000)},
};

/* Something in every family. */
static struct metrics *make_full(void)
{
    struct metrics *m = make_metrics(2);
    for (unsigned i = 0; i < 2; i++) {
        struct metrics_worker *worker = metrics_worker(m, i);
        for (int a = 0; a < METRICS_ACTION_COUNT; a++) {
            metrics_request_begin(worker, (enum metrics_action)a);
            metrics_request_end(worker, (enum metrics_action)a, a % 2 == 0, 2000);
        }
        metrics_unavailable(worker);
        metrics_leader_change(worker, STR("default"), ACTION_ELECTED);
        metrics_store_operation(worker, "embedded", "commit", true, 10);
        metrics_store_operation(worker, "embedded", "commit", false, 10);
    }
    for (int i = 0; i < METRICS_RECENT_MIN; i++) {
        metrics_elections_new_leader(metrics_elections(m), STR("default"), STR("flapping"), (struct mono){1});
    }
    metrics_elections_vacant(metrics_elections(m), STR("default"), STR("\"\\"), "hold_off", 0,
                             (struct mono){0});
    metrics_elections_vacant(metrics_elections(m), STR("default"), STR("\"\\"), NULL, 0, gauges.now);
    metrics_groups_update(
        metrics_groups(m), STR("default"), STR("orders"),
        &(struct metrics_group_update){.members = 1, .shards = 3, .owned = 2, .term_ms = 60000}, gauges.now);
    metrics_elections_group(metrics_elections(m), STR("default"), STR("orders"), true, (struct mono){0});
    struct metrics_jobs *jobs = metrics_jobs_new();
    metrics_jobs_add(jobs, STR("default"), STR("job"), &failed_job, false, (struct wall){INT64_C(300000000)});
    metrics_set_jobs(m, jobs);
    return m;
}

static void gauges_are_read_at_the_scrape(void **state)
{
    struct metrics *m = make_full();
    struct buf page = render(m, &gauges, false);
    assert_sample(&page, "election_agent_connections{agent=\"a\",protocol=\"http1\",tls=\"false\"}", "1");
    assert_sample(&page, "election_agent_connections{agent=\"a\",protocol=\"http1\",tls=\"true\"}", "2");
    assert_sample(&page, "election_agent_connections{agent=\"a\",protocol=\"http2\",tls=\"false\"}", "3");
    assert_sample(&page, "election_agent_connections{agent=\"a\",protocol=\"http2\",tls=\"true\"}", "4");
    assert_sample(&page, "election_agent_elections{agent=\"a\",kind=\"default\"}", "7");
    assert_sample(&page, "election_agent_elections{agent=\"a\",kind=\"say \\\"hi\\\"\\\\\\n\"}", "1");
    assert_sample(&page, "election_agent_store_node_state{agent=\"a\",node=\"embedded\",state=\"up\"}", "0");
    assert_sample(&page,
                  "election_agent_store_node_state{agent=\"a\",node=\"embedded\",state=\"recovering\"}", "1");
    assert_sample(&page, "election_agent_store_node_state{agent=\"a\",node=\"embedded\",state=\"down\"}",
                  "0");
    assert_sample(&page, "election_agent_build_info{agent=\"a\",version=\"1.2\",commit=\"abc\"}", "1");
    assert_sample(&page, "process_start_time_seconds{agent=\"a\"}", "1000.5");
    buf_fini(&page);
    /* A kind without elections stays, at zero. */
    const struct metrics_gauges none = {.store_nodes = NULL};
    page = render(m, &none, false);
    assert_null(value_of(&page, "election_agent_elections{agent=\"a\",kind=\"default\"}"));
    buf_fini(&page);
    metrics_free(m);
}

static void elections_and_jobs_are_named(void **state)
{
    struct metrics *m = make_full();
    struct buf page = render(m, &gauges, false);
#define JOB "{agent=\"a\",kind=\"default\",election=\"job\""
    assert_sample(&page, "election_agent_job_state" JOB ",state=\"failed\"}", "1");
    assert_sample(&page, "election_agent_job_failed_attempts" JOB "}", "2");
    assert_sample(&page, "election_agent_job_last_success_timestamp_seconds" JOB "}", "100");
    assert_sample(&page, "election_agent_job_last_failure_timestamp_seconds" JOB "}", "203");
    assert_sample(&page, "election_agent_job_due_timestamp_seconds" JOB "}", "900");
    assert_sample(&page,
                  "election_agent_leaderless_seconds{agent=\"a\",kind=\"default\",election=\"\\\"\\\\\","
                  "reason=\"hold_off\"}",
                  "5");
    buf_fini(&page);
    metrics_free(m);
}

static void a_job_that_is_being_retried_keeps_its_series_among_too_many_healthy_ones(void **state)
{
    const struct wall now = {INT64_C(300000000)};
    struct job_record record = failed_job;
    struct metrics *m = make_metrics(1);
    struct metrics_jobs *jobs = metrics_jobs_new();
    record.attempt.result = JOB_RESULT_SUCCEEDED;
    for (int i = 0; i < METRICS_JOBS_MAX + 10; i++) {
        metrics_jobs_add(jobs, STR("default"), arena_format(&jobs->arena, "ok-%d", i), &record, false, now);
    }
    record.attempt.result = JOB_RESULT_RUNNING;
    metrics_jobs_add(jobs, STR("default"), STR("job"), &record, true, now);
    metrics_jobs_add(jobs, STR("default"), STR("next"), &failed_job, false, now);
    assert_int_equal(jobs->n, METRICS_JOBS_MAX);
    metrics_set_jobs(m, jobs);
    struct buf page = render(m, NULL, false);
    assert_sample(&page, "election_agent_job_failed_attempts" JOB "}", "1");
    assert_sample(&page, "election_agent_jobs{agent=\"a\",state=\"ok\"}", "2010");
    assert_sample(&page, "election_agent_dropped_series{agent=\"a\",type=\"healthy_jobs\"}", "12");
    assert_sample(&page, "election_agent_dropped_series{agent=\"a\",type=\"failing_jobs\"}", "0");
    buf_fini(&page);
    metrics_free(m);
}

static void three_nodes(void *arg, void (*row)(void *row_arg, const char *node, int state), void *row_arg)
{
    row(row_arg, "a:1", 0);
    row(row_arg, "b:2", 1);
    row(row_arg, "c:3", 2);
}

static void a_store_of_several_nodes_shows_each_and_counts_those_that_are_down(void **state)
{
    struct metrics *m = make_metrics(1);
    struct buf page = render(m, &gauges, false);
    assert_sample(&page, "election_agent_disconnected_redis_backends{agent=\"a\"}", "0");
    buf_fini(&page);
    const struct metrics_gauges nodes = {
        .store_is_redis = true,
        .store_nodes = three_nodes,
        .numbers = {[METRICS_ID_claim_retries] = 7, [METRICS_ID_undo_pending] = 2, [METRICS_ID_refused] = 3}};
    page = render(m, &nodes, false);
    assert_sample(&page, "election_agent_disconnected_redis_backends{agent=\"a\"}", "1");
    assert_sample(&page, "election_agent_claim_retries_total{agent=\"a\"}", "7");
    assert_sample(&page, "election_agent_refused_total{agent=\"a\"}", "3");
    assert_sample(&page, "election_agent_undo_pending{agent=\"a\"}", "2");
    assert_sample(&page, "election_agent_store_node_state{agent=\"a\",node=\"a:1\",state=\"up\"}", "1");
    assert_sample(&page, "election_agent_store_node_state{agent=\"a\",node=\"b:2\",state=\"recovering\"}",
                  "1");
    assert_sample(&page, "election_agent_store_node_state{agent=\"a\",node=\"c:3\",state=\"up\"}", "0");
    assert_sample(&page, "election_agent_store_node_state{agent=\"a\",node=\"c:3\",state=\"down\"}", "1");
    buf_fini(&page);
    metrics_free(m);
}

static void no_kinds(void *arg, void (*row)(void *row_arg, struct str kind, uint64_t n), void *row_arg) {}

static void a_kind_without_elections_stays_at_zero(void **state)
{
    struct metrics *m = make_full();
    const struct metrics_gauges none = {.elections = no_kinds};
    struct buf page = render(m, &none, false);
    assert_sample(&page, "election_agent_elections{agent=\"a\",kind=\"default\"}", "0");
    buf_fini(&page);
    metrics_free(m);
}

static void many_kinds(void *arg, void (*row)(void *row_arg, struct str kind, uint64_t n), void *row_arg)
{
    row(row_arg, STR("other"), 1000);
    for (int i = 0; i < 200; i++) {
        char kind[16];
        snprintf(kind, sizeof kind, "k%d", i);
        row(row_arg, str_of(kind), 1);
    }
}

static void elections_of_a_flood_of_kinds_count_as_other(void **state)
{
    struct metrics *m = make_metrics(1);
    const struct metrics_gauges many = {.elections = many_kinds};
    struct buf page = render(m, &many, false);
    const char *sample = "election_agent_elections{agent=\"a\",kind=\"other\"}";
    assert_sample(&page, "election_agent_elections{agent=\"a\",kind=\"k98\"}", "1");
    assert_null(value_of(&page, "election_agent_elections{agent=\"a\",kind=\"k99\"}"));
    assert_sample(&page, sample, "1101");
    assert_null(strstr(strstr(page.p, sample) + 1, sample));
    buf_fini(&page);
    metrics_free(m);
}

static void labels_from_outside_are_escaped(void **state)
{
    static const double bucket = 1;
    const struct metrics_options options = {.workers = 1,
                                            .agent = STR("a\"\\\n\xff\xc3\xa4"),
                                            .buckets = &bucket,
                                            .n_buckets = 1,
                                            .version = "\"",
                                            .commit = ""};
    struct metrics *m = metrics_new(&options);
    struct buf page = render(m, NULL, false);
    /* Broken UTF-8 anywhere: no byte above ASCII of that text is trusted. */
    assert_sample(&page,
                  "election_agent_build_info{agent=\"a\\\"\\\\\\n\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd\","
                  "version=\"\\\"\",commit=\"\"}",
                  "1");
    buf_fini(&page);
    metrics_free(m);
}

/* The family a sample's line belongs to: its name without the suffixes of its type. */
static bool is_of_family(struct str line, const struct metrics_family *family)
{
    static const char *const histogram[] = {"_bucket{", "_sum{", "_count{"};
    struct str name = str_of(family->name);
    if (!str_starts(line, name)) {
        return false;
    }
    struct str rest = str_from(line.p + name.n, line.n - name.n);
    if (family->type != METRICS_HISTOGRAM) {
        return str_starts(rest, STR("{"));
    }
    for (size_t i = 0; i < 3; i++) {
        if (str_starts(rest, str_of(histogram[i]))) {
            return true;
        }
    }
    return false;
}

/* Families in order, each with its head and its own samples only, each sample once, OpenMetrics ended. */
static void check_structure(bool openmetrics)
{
    struct metrics *m = make_full();
    struct buf page = render(m, &gauges, openmetrics);
    struct str rest = str_of(page.p);
    struct str line = {NULL, 0};
    assert_true(str_split(&rest, '\n', &line));
    for (size_t i = 0; i < METRICS_FAMILY_COUNT; i++) {
        struct buf head = BUF_EMPTY;
        metrics_family_head(&metrics_families[i], openmetrics, &head);
        assert_memory_equal(line.p, head.p, head.n);
        for (size_t at = 0; at < head.n; at++) {
            if (head.p[at] == '\n') {
                assert_true(str_split(&rest, '\n', &line));
            }
        }
        buf_fini(&head);
        size_t samples = 0;
        for (; line.n > 0 && line.p[0] != '#'; samples++) {
            assert_true(is_of_family(line, &metrics_families[i]));
            assert_true(str_split(&rest, '\n', &line));
        }
        assert_true(samples > 0);
    }
    assert_true(openmetrics ? str_eq(line, STR("# EOF")) : line.n == 0);
    buf_fini(&page);
    metrics_free(m);
}

static void families_follow_each_other_with_their_samples(void **state)
{
    check_structure(false);
    check_structure(true);
}

static void openmetrics_spells_bounds_with_a_fraction(void **state)
{
    struct metrics *m = make_full();
    struct buf page = render(m, NULL, true);
    const char *name =
        "election_agent_request_duration_seconds_bucket{agent=\"a\",action=\"campaign\",status="
        "\"success\",le=";
    char sample[160];
    snprintf(sample, sizeof sample, "%s\"1.0\"}", name);
    assert_sample(&page, sample, "2");
    snprintf(sample, sizeof sample, "%s\"0.0025\"}", name);
    assert_sample(&page, sample, "2");
    snprintf(sample, sizeof sample, "%s\"+Inf\"}", name);
    assert_sample(&page, sample, "2");
    assert_null(strstr(page.p, "le=\"1\""));
    buf_fini(&page);
    metrics_free(m);
}

static void bounds_are_written_without_a_needless_exponent(void **state)
{
    static const double bounds[] = {0.00001, 0.1234567, 10, 30, 120};
    static const char *const labels[] = {"le=\"1e-05\"", "le=\"0.1234567\"", "le=\"10\"", "le=\"30\"",
                                         "le=\"120\""};
    struct metrics *m = metrics_new(&(const struct metrics_options){
        .workers = 1, .agent = STR("a"), .buckets = bounds, .n_buckets = 5, .version = "1", .commit = "a"});
    struct buf page = render(m, NULL, false);
    for (size_t i = 0; i < 5; i++) {
        assert_non_null(strstr(page.p, labels[i]));
    }
    buf_fini(&page);
    metrics_free(m);
}

static void the_zone_is_a_label_where_there_is_one(void **state)
{
    static const double buckets[] = {1.0};
    struct metrics *metrics = metrics_new(&(const struct metrics_options){.workers = 1,
                                                                          .agent = STR("a"),
                                                                          .zone = STR("east\"1"),
                                                                          .buckets = buckets,
                                                                          .n_buckets = 1,
                                                                          .version = "1",
                                                                          .commit = "c"});
    struct buf page = render(metrics, NULL, false);
    assert_sample(&page, "election_agent_unavailable_total{agent=\"a\",zone=\"east\\\"1\"}", "0");
    buf_fini(&page);
    metrics_free(metrics);
}

/* `make test-all` installs the package prometheus; `make test` does not wait for its hundred megabytes. */
static void need_promtool(void)
{
    if (system("command -v promtool >/dev/null") != 0) { /* NOLINT(cert-env33-c): a fixed command */
        skip();
    }
}

static void promtool_finds_nothing_to_say(void **state)
{
    need_promtool();
    struct metrics *m = make_full();
    struct buf page = render(m, &gauges, false);
    FILE *tool = popen("promtool check metrics", "w"); /* NOLINT(cert-env33-c): a fixed command */
    assert_non_null(tool);
    assert_int_equal(fwrite(page.p, 1, page.n - 1, tool), page.n - 1);
    int status = pclose(tool);
    if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
        fail_msg("promtool check metrics (of Debian's package prometheus) ended with %d",
                 WIFEXITED(status) ? WEXITSTATUS(status) : status);
    }
    buf_fini(&page);
    metrics_free(m);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *place)
{
    return remove(path);
}

/* The database's own reader; it wants a time behind each value, which a scrape need not have. */
static void prometheus_reads_the_openmetrics_page(void **state)
{
    need_promtool();
    char directory[] = "/tmp/test-openmetrics-XXXXXX";
    assert_non_null(mkdtemp(directory));
    char path[64];
    char command[256];
    snprintf(path, sizeof path, "%s/page", directory);
    snprintf(command, sizeof command, "promtool tsdb create-blocks-from openmetrics -q %s %s/db", path,
             directory);
    struct metrics *m = make_full();
    struct buf page = render(m, &gauges, true);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    struct str rest = str_from(page.p, page.n - 2); /* without the last line feed */
    for (struct str line; str_split(&rest, '\n', &line);) {
        fprintf(file, "%.*s%s\n", STR_ARG(line), line.p[0] == '#' ? "" : " 1700000000");
    }
    assert_int_equal(fclose(file), 0);
    int status = system(command); /* NOLINT(cert-env33-c): a fixed command */
    nftw(directory, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
    assert_int_equal(status, 0);
    buf_fini(&page);
    metrics_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(gauges_are_read_at_the_scrape),
        cmocka_unit_test(bounds_are_written_without_a_needless_exponent),
        cmocka_unit_test(elections_and_jobs_are_named),
        cmocka_unit_test(a_job_that_is_being_retried_keeps_its_series_among_too_many_healthy_ones),
        cmocka_unit_test(a_store_of_several_nodes_shows_each_and_counts_those_that_are_down),
        cmocka_unit_test(a_kind_without_elections_stays_at_zero),
        cmocka_unit_test(elections_of_a_flood_of_kinds_count_as_other),
        cmocka_unit_test(labels_from_outside_are_escaped),
        cmocka_unit_test(the_zone_is_a_label_where_there_is_one),
        cmocka_unit_test(families_follow_each_other_with_their_samples),
        cmocka_unit_test(openmetrics_spells_bounds_with_a_fraction),
        cmocka_unit_test(promtool_finds_nothing_to_say),
        cmocka_unit_test(prometheus_reads_the_openmetrics_page),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
