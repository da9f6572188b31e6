/* electctl simulate: runs candidates against real agents, injects client failures and checks for split brain. */
#include "electctl/bench/simulate.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mem.h"
#include "electctl/output.h"

#define TICK_MS    INT64_C(1000)
#define CLOSING_MS INT64_C(50)

struct simulate_options {
    uint32_t clients;
    uint32_t candidates;
    uint32_t elections;
    uint32_t faults;
    int64_t interval_us;
    int64_t term_us;
    int64_t duration_us;
};

const struct option options_simulate[] = {
    OPTION(COUNT, struct simulate_options, clients, 'n', "clients", "NUMBER", "10",
           "Number of clients, spread over the agents in --host", .low = 1, .high = 1000),
    OPTION(COUNT, struct simulate_options, candidates, 'c', "candidates", "NUMBER", "5",
           "Candidates per client", .low = 1, .high = 1000),
    OPTION(COUNT, struct simulate_options, elections, 'e', "elections", "NUMBER", "10", "Number of elections",
           .low = 1, .high = 10000),
    OPTION(DURATION, struct simulate_options, interval_us, 'i', "interval", "TIME", "100ms",
           "Retry interval of candidates that poll", .low = 10 * CONFIG_MS_US, .high = CONFIG_HOUR_US),
    OPTION(DURATION, struct simulate_options, term_us, 't', "term", "TIME", "2s", "Lease duration",
           .low = 100 * CONFIG_MS_US, .high = CONFIG_HOUR_US),
    OPTION(DURATION, struct simulate_options, duration_us, 'd', "duration", "TIME", "30s",
           "Duration of the simulation; Ctrl-C ends it early", .low = CONFIG_SECOND_US,
           .high = INT64_C(168) * CONFIG_HOUR_US),
    OPTION(COUNT, struct simulate_options, faults, 'f', "failures", "PERCENT", "25",
           "Share of renewals that are replaced by a crash, pause, lost response, resignation or handover",
           .high = 100),
    OPTION_END(struct simulate_options)};

struct simulate_run {
    struct simulation simulation;
    const struct invocation *invocation;
    struct agent_client **clients;
    uint32_t n_clients;
    struct mono began;
    struct mono ends;
    struct loop_timer timer;
    uv_signal_t interrupt;
    bool has_progress_line; /* the terminal shows a progress line without a final newline */
};

static const struct {
    const char *word;
    const char *key;
} fault_names[] = {
#define FAULT(name, word, key) {word, key},
    FAULTS(FAULT)
#undef FAULT
};

/* --- output --- */

static uint64_t count_leases(const struct simulation *simulation)
{
    uint64_t n = 0;
    for (uint32_t i = 0; i < simulation->n_elections; i++) {
        n += simulation->elections[i].checker.n_leases;
    }
    return n;
}

static void print_progress(struct simulate_run *run)
{
    const struct simulation *simulation = &run->simulation;
    uint32_t led = 0;
    for (uint32_t i = 0; i < simulation->n_elections; i++) {
        led += simulation->elections[i].leader != NULL;
    }
    int64_t past_us = mono_sub(loop_now(simulation->loop), run->began);
    bool terminal = isatty(STDERR_FILENO) == 1;
    (void)fprintf(
        stderr,
        "%s%4" PRId64 " s  %u of %u led  %" PRIu64 " leaders  %" PRIu64 " failed  %" PRIu64 " violations%s",
        terminal ? "\r" : "", past_us / 1000000, led, simulation->n_elections, count_leases(simulation),
        simulation->n_failed, simulation->violations, terminal ? "\033[K" : "\n");
    run->has_progress_line = terminal;
}

static void print_json(const struct simulation *simulation)
{
    json_t *faults = json_object();
    for (unsigned i = 0; i < FAULT_COUNT; i++) {
        (void)json_object_set_new(faults, fault_names[i].key,
                                  json_integer((json_int_t)simulation->injected[i]));
    }
    output_json_new(json_pack(
        "{s:I,s:I,s:I,s:I,s:o,s:{s:I,s:I,s:I}}", "violations", (json_int_t)simulation->violations, "tenures",
        (json_int_t)count_leases(simulation), "requests", (json_int_t)simulation->n_requests, "unanswered",
        (json_int_t)simulation->n_failed, "injected", faults, "without_leader_us", "p50",
        histogram_quantile(&simulation->gaps, 500000), "p99", histogram_quantile(&simulation->gaps, 990000),
        "longest", histogram_quantile(&simulation->gaps, 1000000)));
}

static void add_faults(const struct simulation *simulation, struct buf *out)
{
    for (unsigned i = 0; i < FAULT_COUNT; i++) {
        buf_format(out, "%s%" PRIu64 " %s", i > 0 ? ", " : "", simulation->injected[i], fault_names[i].word);
    }
    buf_add(out, "", 1);
}

static void print_summary(const struct simulation *simulation)
{
    struct output_table table = {.columns = 2};
    struct buf faults = BUF_EMPTY;
    char p50[OUTPUT_DURATION_BYTES];
    char p99[OUTPUT_DURATION_BYTES];
    char longest[OUTPUT_DURATION_BYTES];
    add_faults(simulation, &faults);
    output_table_add(&table, STYLE_FAINT, "requests");
    output_table_format(&table, STYLE_PLAIN, "%" PRIu64 ", %" PRIu64 " failed", simulation->n_requests,
                        simulation->n_failed);
    output_table_add(&table, STYLE_FAINT, "injected");
    output_table_add(&table, STYLE_PLAIN, faults.p);
    output_table_add(&table, STYLE_FAINT, "leaders");
    output_table_format(&table, STYLE_PLAIN, "%" PRIu64, count_leases(simulation));
    output_table_add(&table, STYLE_FAINT, "without a leader");
    output_table_format(&table, STYLE_PLAIN, "p50 %s, p99 %s, longest %s",
                        output_duration(histogram_quantile(&simulation->gaps, 500000), p50),
                        output_duration(histogram_quantile(&simulation->gaps, 990000), p99),
                        output_duration(histogram_quantile(&simulation->gaps, 1000000), longest));
    output_table_add(&table, STYLE_FAINT, "verdict");
    if (simulation->violations == 0) {
        output_table_add(&table, STYLE_GOOD, "no split brain; fencing tokens always increased");
    } else {
        output_table_format(&table, STYLE_BAD, "%" PRIu64 " violations", simulation->violations);
    }
    output_table_print(&table, stdout);
    buf_fini(&faults);
    if (simulation->report.n > 0) {
        (void)fwrite(simulation->report.p, 1, simulation->report.n, stdout);
    }
}

/* --- running the simulation --- */

static void close_all(struct simulation *simulation)
{
    simulation->closing = true;
    for (uint32_t i = 0; i < simulation->n_candidates; i++) {
        candidate_stop(&simulation->candidates[i]);
    }
}

static void tick(struct loop *loop, struct loop_timer *timer)
{
    struct simulate_run *run = CONTAINER_OF(timer, struct simulate_run, timer);
    struct simulation *simulation = &run->simulation;
    struct mono now = loop_now(loop);
    if (!simulation->closing) {
        print_progress(run);
        if (!mono_before(now, run->ends)) {
            close_all(simulation);
        }
    } else {
        bool is_idle = true;
        for (uint32_t i = 0; i < simulation->n_candidates; i++) {
            is_idle = is_idle && candidate_is_idle(&simulation->candidates[i]);
        }
        if (is_idle) {
            loop_stop(loop);
            return;
        }
    }
    int64_t left_ms = mono_sub(run->ends, now) / 1000 + 1;
    int64_t next_ms = simulation->closing ? CLOSING_MS : left_ms < TICK_MS ? left_ms : TICK_MS;
    loop_timer_start(loop, timer, mono_add_ms(now, next_ms));
}

static void on_interrupt(uv_signal_t *signal, int number)
{
    struct simulate_run *run = signal->data;
    loop_enter(run->simulation.loop);
    run->ends = loop_now(run->simulation.loop);
    loop_timer_start(run->simulation.loop, &run->timer, run->ends);
}

/* Rotates the comma-separated list `hosts` left by `by`, so that each client prefers a different agent. */
static void rotate(const char *hosts, uint32_t by, struct buf *out)
{
    struct str rest = str_of(hosts);
    struct str host;
    uint32_t n = 1;
    for (const char *p = hosts; *p != '\0'; p++) {
        n += *p == ',';
    }
    struct buf first = BUF_EMPTY;
    for (uint32_t i = 0; str_split(&rest, ',', &host); i++) {
        struct buf *to = i < by % n ? out : &first;
        buf_format(to, "%s%.*s", to->n > 0 ? "," : "", STR_ARG(host));
    }
    struct buf last = *out;
    *out = first;
    if (last.n > 0) {
        buf_format(out, ",%.*s", STR_ARG(buf_str(&last)));
    }
    buf_fini(&last);
}

static enum err open_clients(struct simulate_run *run, struct error *error)
{
    const struct simulate_options *options = run->invocation->command_options;
    enum err err = EA_OK;
    run->clients = mem_zalloc(options->clients * sizeof(struct agent_client *));
    for (uint32_t i = 0; i < options->clients && err == EA_OK; i++) {
        struct buf hosts = BUF_EMPTY;
        rotate(run->invocation->global->host, i, &hosts);
        struct tls_options tls;
        struct agent_client_options client_options = {
            .http = request_options(run->simulation.loop, run->invocation->global, buf_str(&hosts), &tls)};
        err = agent_client_open(&run->clients[i], &client_options, error);
        run->n_clients += err == EA_OK;
        buf_fini(&hosts);
    }
    return err;
}

static void create_candidates(struct simulate_run *run)
{
    const struct simulate_options *options = run->invocation->command_options;
    struct simulation *simulation = &run->simulation;
    unsigned number = (unsigned)rng_next(loop_rng(simulation->loop));
    simulation->n_elections = options->elections;
    simulation->elections = mem_zalloc(options->elections * sizeof *simulation->elections);
    for (uint32_t i = 0; i < options->elections; i++) {
        (void)snprintf(simulation->elections[i].name, SAFETY_CHECK_NAME_BYTES, "simulate-%08x-%u", number, i);
    }
    simulation->n_candidates = options->clients * options->candidates;
    simulation->candidates = mem_zalloc(simulation->n_candidates * sizeof *simulation->candidates);
    for (uint32_t i = 0; i < simulation->n_candidates; i++) {
        struct simulated_candidate *candidate = &simulation->candidates[i];
        candidate->simulation = simulation;
        /*
         * Assign consecutive candidates to the same election but to different clients, so that each election
         * is contested through several agents.
         */
        candidate->election =
            &simulation->elections[(uint64_t)i * options->elections / simulation->n_candidates];
        candidate->client = run->clients[i % options->clients];
        candidate->number = i;
        /*
         * Alternate between two polling and two long-polling candidates, so that an election gets both types.
         */
        candidate->uses_long_poll = i / 2 % 2 == 1;
        candidate_start(candidate);
    }
}

static void run_all(struct simulate_run *run)
{
    const struct simulate_options *options = run->invocation->command_options;
    struct loop *loop = run->simulation.loop;
    create_candidates(run);
    run->began = loop_now(loop);
    run->ends = mono_add_us(run->began, options->duration_us);
    run->timer.fire = tick;
    loop_timer_start(loop, &run->timer, mono_add_ms(run->began, TICK_MS));
    (void)uv_signal_init(loop_uv(loop), &run->interrupt);
    run->interrupt.data = run;
    (void)uv_signal_start(&run->interrupt, on_interrupt, SIGINT);
    loop_run(loop);
    uv_close((uv_handle_t *)&run->interrupt, NULL);
    if (run->has_progress_line) {
        (void)fputc('\n', stderr);
    }
}

static int report_result(const struct simulate_run *run)
{
    const struct simulation *simulation = &run->simulation;
    if (simulation->n_requests == simulation->n_failed || count_leases(simulation) == 0) {
        const char *reason;
        struct error error;
        (void)agent_client_state(run->clients[0], &reason);
        (void)error_set(&error, EA_TIMEOUT, "no leader was elected%s%s", reason[0] != '\0' ? ": " : "",
                        reason);
        return command_fail(&error);
    }
    if (run->invocation->global->output == OUTPUT_JSON) {
        print_json(simulation);
    } else {
        print_summary(simulation);
    }
    return simulation->violations > 0 ? OUTCOME_NEGATIVE : OUTCOME_SUCCESS;
}

int command_simulate(const struct invocation *invocation)
{
    const struct simulate_options *options = invocation->command_options;
    struct error error = ERROR_NONE;
    struct simulate_run *run = mem_zalloc(sizeof *run);
    run->invocation = invocation;
    run->simulation.kind = invocation->global->kind;
    run->simulation.term_ms = (int32_t)(options->term_us / 1000);
    run->simulation.interval_ms = options->interval_us / 1000;
    run->simulation.faults = options->faults;
    log_set_level(LOG_ERROR); /* agent failures are expected and counted, so hide warnings */
    enum err err = loop_new(&run->simulation.loop, &(struct loop_options){0}, &error);
    int code;
    if (err == EA_OK) {
        err = open_clients(run, &error);
    }
    if (err == EA_OK) {
        run_all(run);
        code = report_result(run);
    } else {
        code = command_fail(&error);
    }
    for (uint32_t i = 0; i < run->n_clients; i++) {
        agent_client_close(run->clients[i]);
    }
    if (run->simulation.loop != NULL) {
        loop_free(run->simulation.loop);
    }
    mem_free(run->clients);
    mem_free(run->simulation.candidates);
    mem_free(run->simulation.elections);
    buf_fini(&run->simulation.report);
    mem_free(run);
    return code;
}
