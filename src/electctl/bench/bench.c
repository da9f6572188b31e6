/*
 * electctl bench and electctl test latency. Each client wins an election of its own, alternates renewals with
 * losing campaigns, and resigns. The latency test uses one client at a fixed rate and prints a histogram.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "agent_client/agent_client.h"
#include "base/mem.h"
#include "base/random.h"
#include "core/names.h"
#include "electctl/bench/histogram.h"
#include "electctl/bench/load.h"
#include "electctl/output.h"
#include "http/client/endpoint.h"

#define SECOND_NS   INT64_C(1000000000)
#define PROGRESS_NS (3 * SECOND_NS)
#define NAME_BYTES  64

struct bench_options {
    uint32_t clients;
    uint32_t shared;
    uint32_t iterations;
    uint32_t rate;
    int64_t term_us;
};

#define BENCH_OPTIONS(clients_, iterations_, rate_)                                                         \
    OPTION(COUNT, struct bench_options, clients, 'c', "clients", "NUMBER", clients_,                        \
           "Number of clients, each with one request in flight", .low = 1, .high = 60000),                  \
        OPTION(COUNT, struct bench_options, shared, 's', "shared", "NUMBER", "1",                           \
               "Clients per connection (gRPC streams or HTTP pipelining)", .low = 1, .high = 1000),         \
        OPTION(COUNT, struct bench_options, iterations, 'i', "iterations", "NUMBER", iterations_,           \
               "Requests per client, excluding its first campaign and its resignation", .low = 1,           \
               .high = INT64_C(1000000000)),                                                                \
        OPTION(COUNT, struct bench_options, rate, 'r', "rate", "NUMBER", rate_,                             \
               "Total requests per second; 0 is unlimited. Latency counts from the time a request was due", \
               .high = INT64_C(10000000)),                                                                  \
        OPTION(DURATION, struct bench_options, term_us, 't', "term", "TIME", "1m", "Lease duration",        \
               .low = 1000000, .high = INT64_C(3600) * 1000000),                                            \
        OPTION_END(struct bench_options)

const struct option options_bench[] = {BENCH_OPTIONS("100", "10000", "0")};
const struct option options_latency[] = {BENCH_OPTIONS("1", "1000", "500")};

/*
 * Each client first wins its election (STEP_CAMPAIGN). It then alternates between STEP_RENEW and STEP_LOSE,
 * and finally resigns. STEP_LOSE is a campaign under a second name, which is expected to lose.
 */
enum step { STEP_CAMPAIGN, STEP_RENEW, STEP_LOSE, STEP_RESIGN, STEPS };

struct bench_client {
    struct load_request requests[STEPS];
    int64_t renewed_ns; /* when the last campaign or renewal was sent */
    uint32_t left;      /* requests remaining before the resignation */
    enum step step;
    bool has_campaigned;
    bool has_resigned;
};

struct bench {
    const struct bench_options *options;
    struct http_endpoint endpoints[HTTP_ENDPOINTS_MAX];
    struct buf authority; /* "host:port", NUL-terminated */
    struct tls_context *tls;
    struct bench_client *clients;
    struct histogram all;
    struct histogram recent;
    uint64_t failed; /* requests that got an error or no response */
    uint64_t lost;   /* campaigns that lost although the election was vacant */
    uint64_t stolen; /* campaigns that won although the election had a leader */
};

/* --- requests --- */

static const enum election_op ops[STEPS] = {OP_CAMPAIGN, OP_RENEW, OP_CAMPAIGN, OP_RESIGN};
static const char *const methods[STEPS] = {"Campaign", "ExtendElectedTerm", "Campaign", "Resign"};

/*
 * Encodes a gRPC request. In all of these messages, field 1 is the election and field 2 the candidate. Fields
 * 3 and 4 are the term and the kind, except in Resign, where field 3 is the kind.
 */
static void make_grpc(struct load_request *request, enum step step, const struct global_options *global,
                      const char *name, const char *candidate_name, int64_t term_ms)
{
    struct buf message = BUF_EMPTY;
    char method[96];
    load_add_text(&message, 1, name);
    load_add_text(&message, 2, candidate_name);
    if (step != STEP_RESIGN) {
        load_add_number(&message, 3, (uint64_t)term_ms);
    }
    load_add_text(&message, step == STEP_RESIGN ? 3 : 4, global->kind);
    (void)snprintf(method, sizeof method, "/grpc.election_agent.v1.Election/%s", methods[step]);
    load_grpc(request, method, buf_str(&message), global->bearer);
    buf_fini(&message);
}

static void make_http(struct load_request *request, enum step step, const char *host,
                      const struct global_options *global, const char *name, const char *candidate_name,
                      int64_t term_ms)
{
    struct buf path = BUF_EMPTY;
    struct buf json = BUF_EMPTY;
    struct election_request election = {.op = ops[step],
                                        .kind = str_of(global->kind),
                                        .election = str_of(name),
                                        .candidate = str_of(candidate_name),
                                        .term_ms = (int32_t)term_ms,
                                        .priority = PRIORITY_DEFAULT};
    const char *verb = agent_request_encode(&election, &(struct agent_request_fields){0}, &path, &json);
    load_http(request, host, verb, buf_str(&path), buf_str(&json), global->bearer);
    buf_fini(&path);
    buf_fini(&json);
}

static void make_clients(struct bench *bench, const struct invocation *invocation, bool grpc)
{
    struct rng rng;
    rng_seed_system(&rng);
    unsigned run = (unsigned)rng_next(&rng);
    bench->clients = mem_zalloc(bench->options->clients * sizeof *bench->clients);
    for (uint32_t i = 0; i < bench->options->clients; i++) {
        struct bench_client *client = &bench->clients[i];
        char name[NAME_BYTES];
        (void)snprintf(name, sizeof name, "bench-%08x-%" PRIu32, run, i);
        client->left = bench->options->iterations;
        for (enum step step = 0; step < STEPS; step++) {
            const char *candidate_name = step == STEP_LOSE ? "loser" : "leader";
            int64_t term_ms = bench->options->term_us / 1000;
            if (grpc) {
                make_grpc(&client->requests[step], step, invocation->global, name, candidate_name, term_ms);
            } else {
                make_http(&client->requests[step], step, bench->authority.p, invocation->global, name,
                          candidate_name, term_ms);
            }
        }
    }
}

static const struct load_request *next_request(void *user, unsigned index)
{
    const struct bench *bench = user;
    struct bench_client *client = &bench->clients[index];
    /* With --rate, a client is idle for as long as the others keep up, and its lease can expire. */
    bool is_stale = load_now() - client->renewed_ns > bench->options->term_us * 1000 / 2;
    if (!client->has_campaigned) {
        client->has_campaigned = true;
        client->step = STEP_CAMPAIGN;
    } else if (client->left > 0) {
        client->left--;
        client->step = is_stale ? STEP_CAMPAIGN : client->step == STEP_RENEW ? STEP_LOSE : STEP_RENEW;
    } else if (is_stale && (client->step == STEP_RENEW || client->step == STEP_LOSE)) {
        client->step = STEP_CAMPAIGN; /* so that the resignation finds a lease */
    } else if (!client->has_resigned) {
        client->has_resigned = true;
        client->step = STEP_RESIGN;
    } else {
        return NULL;
    }
    if (client->step == STEP_CAMPAIGN || client->step == STEP_RENEW) {
        client->renewed_ns = load_now();
    }
    return &client->requests[client->step];
}

static void on_response(void *user, unsigned index, const struct load_response *response)
{
    struct bench *bench = user;
    enum step step = bench->clients[index].step;
    histogram_add(&bench->recent, response->delay_ns / 1000);
    bench->failed += !response->is_ok;
    /*
     * Count unexpected results. Only campaigns are checked, because the HTTP response to a renewal has no
     * `elected` field.
     */
    bench->lost += response->is_ok && !response->is_elected && step == STEP_CAMPAIGN;
    bench->stolen += response->is_ok && response->is_elected && step == STEP_LOSE;
}

/* --- output --- */

static void print_progress(struct bench *bench, int64_t began_ns, int64_t took_ns)
{
    char p50[OUTPUT_DURATION_BYTES];
    char p99[OUTPUT_DURATION_BYTES];
    double seconds = (double)took_ns / 1e9;
    (void)fprintf(stderr, "%4.0f s  %8.0f requests/s  p50 %s  p99 %s  %" PRIu64 " failed\n",
                  (double)(load_now() - began_ns) / 1e9, (double)bench->recent.n / seconds,
                  output_duration(histogram_quantile(&bench->recent, 500000), p50),
                  output_duration(histogram_quantile(&bench->recent, 990000), p99), bench->failed);
}

static const struct {
    const char *name;
    unsigned ppm;
} percentiles[] = {
    {"p50", 500000}, {"p90", 900000}, {"p99", 990000}, {"p99.9", 999000}, {"longest", 1000000}};

static void print_json(const struct bench *bench, double seconds)
{
    json_t *value =
        json_pack("{s:I,s:f,s:f,s:I,s:I}", "requests", (json_int_t)bench->all.n, "seconds", seconds,
                  "requests_per_second", (double)bench->all.n / seconds, "failed", (json_int_t)bench->failed,
                  "unexpected", (json_int_t)bench->lost + (json_int_t)bench->stolen);
    json_t *delays = json_object();
    for (size_t i = 0; i < ARRAY_LENGTH(percentiles); i++) {
        (void)json_object_set_new(delays, percentiles[i].name,
                                  json_integer(histogram_quantile(&bench->all, percentiles[i].ppm)));
    }
    (void)json_object_set_new(value, "delay_us", delays);
    output_json_new(value);
}

static void print_result(const struct bench *bench, double seconds)
{
    struct output_table table = {.columns = 2};
    char span[OUTPUT_DURATION_BYTES];
    output_table_add(&table, STYLE_FAINT, "requests");
    output_table_format(&table, STYLE_PLAIN, "%" PRIu64 " in %.1f s", bench->all.n, seconds);
    output_table_add(&table, STYLE_FAINT, "per second");
    output_table_format(&table, STYLE_HEAD, "%.0f", (double)bench->all.n / seconds);
    for (size_t i = 0; i < ARRAY_LENGTH(percentiles); i++) {
        output_table_add(&table, STYLE_FAINT, percentiles[i].name);
        output_table_add(&table, STYLE_PLAIN,
                         output_duration(histogram_quantile(&bench->all, percentiles[i].ppm), span));
    }
    if (bench->failed > 0) {
        output_table_add(&table, STYLE_FAINT, "failed");
        output_table_format(&table, STYLE_BAD, "%" PRIu64, bench->failed);
    }
    if (bench->lost > 0 || bench->stolen > 0) {
        output_table_add(&table, STYLE_FAINT, "unexpected");
        output_table_format(&table, STYLE_BAD,
                            "%" PRIu64 " lost a vacant election, %" PRIu64 " won a held election",
                            bench->lost, bench->stolen);
    }
    output_table_print(&table, stdout);
}

/* Prints a latency histogram with one bar per power of two. */
static void print_bars(const struct histogram *all)
{
    struct output_table table = {.columns = 3};
    static const char bar[] = "##################################################";
    uint64_t largest = 1;
    uint64_t counts[64] = {0};
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) {
        unsigned doubling = 0;
        while (histogram_bucket_max(i) >> doubling > 0) { /* find the first power of two above this bucket */
            doubling++;
        }
        counts[doubling] += all->counts[i];
        if (counts[doubling] > largest) {
            largest = counts[doubling];
        }
    }
    for (unsigned i = 0; i < ARRAY_LENGTH(counts); i++) {
        char span[OUTPUT_DURATION_BYTES];
        if (counts[i] > 0) {
            output_table_format(&table, STYLE_FAINT, "< %s", output_duration(INT64_C(1) << i, span));
            output_table_format(&table, STYLE_PLAIN, "%" PRIu64, counts[i]);
            output_table_format(&table, STYLE_GOOD, "%.*s",
                                (int)((counts[i] * (sizeof bar - 1) + largest - 1) / largest), bar);
        }
    }
    output_table_print(&table, stdout);
    (void)putchar('\n');
}

/* --- running the benchmark --- */

static enum err run(struct bench *bench, struct load_generator *load, double *seconds, struct error *error)
{
    int64_t began_ns = load_now();
    int64_t last_ns = began_ns;
    enum err err;
    bool is_done;
    do {
        err = load_run(load, last_ns + PROGRESS_NS, error);
        int64_t now_ns = load_now();
        is_done = err != EA_OK || now_ns < last_ns + PROGRESS_NS;
        if (!is_done) {
            print_progress(bench, began_ns, now_ns - last_ns);
        }
        histogram_merge(&bench->all, &bench->recent);
        bench->recent = (struct histogram){0};
        last_ns = now_ns;
    } while (!is_done);
    *seconds = (double)(last_ns - began_ns) / 1e9;
    return err;
}

static enum err read_target(struct bench *bench, const struct global_options *global, bool grpc,
                            struct error *error)
{
    unsigned n;
    if (http_endpoints_parse(bench->endpoints, &n, str_of(global->host), AGENT_DEFAULT_PORT, error) !=
            EA_OK ||
        http_check_token(str_of(global->bearer), error) != EA_OK) {
        return EA_CONFIG;
    }
    if (n != 1 || bench->endpoints[0].port == 0) {
        return error_set(error, EA_CONFIG,
                         "--host: this command requires the TCP address of exactly one agent");
    }
    http_endpoint_format(&bench->endpoints[0], &bench->authority);
    buf_add(&bench->authority, "", 1);
    if (!bench->endpoints[0].tls) {
        return EA_OK;
    }
    struct tls_options tls = {.ca_file = global->tls_ca,
                              .cert_file = global->tls_cert,
                              .key_file = global->tls_key,
                              .alpn = {grpc ? "h2" : "http/1.1"}};
    (void)signal(SIGPIPE, SIG_IGN); /* OpenSSL writes without MSG_NOSIGNAL */
    return tls_context_new(&bench->tls, &tls, error);
}

static void free_bench(struct bench *bench)
{
    for (uint32_t i = 0; bench->clients != NULL && i < bench->options->clients; i++) {
        for (enum step step = 0; step < STEPS; step++) {
            buf_fini(&bench->clients[i].requests[step].bytes);
        }
    }
    if (bench->tls != NULL) {
        tls_context_release(bench->tls);
    }
    buf_fini(&bench->authority);
    mem_free(bench->clients);
    mem_free(bench);
}

static int bench_run(const struct invocation *invocation, bool grpc, bool bars)
{
    struct bench *bench = mem_zalloc(sizeof *bench);
    struct error error = ERROR_NONE;
    struct load_generator *load;
    double seconds = 0;
    int code;
    bench->options = invocation->command_options;
    enum err err = read_target(bench, invocation->global, grpc, &error);
    if (err == EA_OK) {
        make_clients(bench, invocation, grpc);
        err = load_open(&load,
                        &(struct load_options){.grpc = grpc,
                                               .host = bench->endpoints[0].host,
                                               .port = bench->endpoints[0].port,
                                               .tls = bench->tls,
                                               .clients = bench->options->clients,
                                               .shared = bench->options->shared,
                                               .rate = bench->options->rate,
                                               .next = next_request,
                                               .on_response = on_response,
                                               .user = bench},
                        &error);
    }
    if (err == EA_OK) {
        err = run(bench, load, &seconds, &error);
        load_close(load);
    }
    if (err != EA_OK) {
        code = command_fail(&error);
    } else {
        if (invocation->global->output == OUTPUT_JSON) {
            print_json(bench, seconds);
        } else {
            if (bars) {
                print_bars(&bench->all);
            }
            print_result(bench, seconds);
        }
        code = bench->failed + bench->lost + bench->stolen > 0 ? OUTCOME_NEGATIVE : OUTCOME_SUCCESS;
    }
    free_bench(bench);
    return code;
}

int command_bench_grpc(const struct invocation *invocation)
{
    return bench_run(invocation, true, false);
}

int command_bench_http(const struct invocation *invocation)
{
    return bench_run(invocation, false, false);
}

int command_latency(const struct invocation *invocation)
{
    return bench_run(invocation, false, true);
}
