/*
 * One method asked again and again over gRPC, by the load of `electctl bench` (src/electctl/bench/load.h): so many connections with a
 * request in flight each, as fast as the server answers or at a given rate.
 *
 *     grpc_load --port N --method Campaign --election NAME [--fresh | --spread] [--candidate NAME --term MS]
 *               [--connections N] [--rate N] [--seconds N] [--warm-up-ms N] [--hold]
 *
 * --fresh: each request is about an election of its own, NAME-1, NAME-2...; --spread: each connection has one.
 * --hold: one request on each connection, then says HOLDING and keeps them open until its input ends.
 * Else prints BEGIN and END around what is measured, then one line: requests, seconds, the median, 99th
 * percentile and longest delay in microseconds, failed requests, answers that begin with true (elected, extended).
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "electctl/bench/histogram.h"
#include "electctl/bench/load.h"

#define SECOND_NS INT64_C(1000000000)
#define DRAIN_NS  (5 * SECOND_NS)

struct plan {
    /* options */
    uint16_t port;
    const char *method;
    const char *election;
    const char *candidate;
    unsigned long term;
    unsigned connections;
    long rate;
    long seconds;
    long warm_up_ms;
    bool fresh;
    bool spread;
    bool hold;
    /* state */
    struct load_request *requests; /* of each connection */
    uint64_t asked;
    bool measuring;
    struct histogram delays;
    uint64_t failed;
    uint64_t elected;
};

static _Noreturn void die(const struct error *error)
{
    (void)fprintf(stderr, "grpc_load: %s\n", error->text);
    exit(1);
}

static const struct load_request *next(void *user, unsigned client)
{
    struct plan *plan = user;
    struct load_request *request = &plan->requests[client];
    bool made = request->bytes.n > 0;
    if (made && plan->hold) {
        return NULL;
    }
    if (!made || plan->fresh) {
        struct buf message = BUF_EMPTY;
        char election[256];
        char method[256];
        uint64_t place = plan->fresh ? plan->asked : client;
        (void)snprintf(election, sizeof election, plan->fresh || plan->spread ? "%s-%" PRIu64 : "%s",
                       plan->election, place);
        (void)snprintf(method, sizeof method, "/grpc.election_agent.v1.Election/%s", plan->method);
        load_add_text(&message, 1, election);
        if (plan->candidate != NULL) {
            load_add_text(&message, 2, plan->candidate);
            load_add_number(&message, 3, plan->term);
        }
        buf_fini(&request->bytes);
        load_grpc(request, method, buf_str(&message), NULL);
        buf_fini(&message);
    }
    plan->asked++;
    return request;
}

static void answered(void *user, unsigned client, const struct load_response *answer)
{
    struct plan *plan = user;
    if (plan->measuring) {
        plan->failed += !answer->is_ok;
        plan->elected += answer->is_elected;
        histogram_add(&plan->delays, answer->delay_ns / 1000);
    }
}

static void say(const char *word)
{
    (void)puts(word);
    (void)fflush(stdout);
}

static void measure(struct plan *plan, struct load_generator *load)
{
    struct error error = ERROR_NONE;
    if (load_run(load, load_now() + plan->warm_up_ms * 1000000, &error) != EA_OK) {
        die(&error);
    }
    say("BEGIN");
    plan->measuring = true;
    int64_t began = load_now();
    if (load_run(load, began + plan->seconds * SECOND_NS, &error) != EA_OK) {
        die(&error);
    }
    double seconds = (double)(load_now() - began) / 1e9;
    plan->measuring = false;
    say("END");
    if (load_drain(load, load_now() + DRAIN_NS, &error) != EA_OK) {
        die(&error);
    }
    if (plan->delays.n == 0 || load_in_flight(load) > 0) {
        (void)error_set(&error, EA_IO, "%" PRIu64 " answers, %u requests without one", plan->delays.n,
                        load_in_flight(load));
        die(&error);
    }
    printf("%" PRIu64 " %.6f %" PRId64 " %" PRId64 " %" PRId64 " %" PRIu64 " %" PRIu64 "\n", plan->delays.n,
           seconds, histogram_quantile(&plan->delays, 500000), histogram_quantile(&plan->delays, 990000),
           plan->delays.longest_us, plan->failed, plan->elected);
}

/* The server's pings are answered meanwhile. */
static void hold(struct load_generator *load)
{
    struct error error = ERROR_NONE;
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    if (load_run(load, INT64_MAX, &error) != EA_OK) {
        die(&error);
    }
    say("HOLDING");
    while (poll(&input, 1, 0) == 0) {
        if (load_listen(load, load_now() + SECOND_NS / 10, &error) != EA_OK) {
            die(&error);
        }
    }
}

static long number(const char *text)
{
    char *end;
    errno = 0;
    long value = strtol(text, &end, 10);
    if (errno != 0 || end == text || *end != '\0' || value < 0) {
        (void)fprintf(stderr, "not a number: %s\n", text);
        exit(2);
    }
    return value;
}

static void parse(struct plan *plan, int argc, char **argv)
{
    static const struct option options[] = {
        {"port", 1, NULL, 'p'},      {"method", 1, NULL, 'm'},  {"election", 1, NULL, 'e'},
        {"candidate", 1, NULL, 'c'}, {"term", 1, NULL, 't'},    {"connections", 1, NULL, 'n'},
        {"rate", 1, NULL, 'r'},      {"seconds", 1, NULL, 's'}, {"warm-up-ms", 1, NULL, 'w'},
        {"fresh", 0, NULL, 'f'},     {"spread", 0, NULL, 'd'},  {"hold", 0, NULL, 'h'},
        {NULL, 0, NULL, 0},
    };
    for (int c = 0; (c = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        switch (c) {
        case 'p':
            plan->port = (uint16_t)number(optarg);
            break;
        case 'm':
            plan->method = optarg;
            break;
        case 'e':
            plan->election = optarg;
            break;
        case 'c':
            plan->candidate = optarg;
            break;
        case 't':
            plan->term = (unsigned long)number(optarg);
            break;
        case 'n':
            plan->connections = (unsigned)number(optarg);
            break;
        case 'r':
            plan->rate = number(optarg);
            break;
        case 's':
            plan->seconds = number(optarg);
            break;
        case 'w':
            plan->warm_up_ms = number(optarg);
            break;
        case 'f':
            plan->fresh = true;
            break;
        case 'd':
            plan->spread = true;
            break;
        case 'h':
            plan->hold = true;
            break;
        default:
            exit(2);
        }
    }
    if (plan->port == 0 || plan->method == NULL || plan->election == NULL || plan->connections == 0) {
        (void)fprintf(stderr, "--port, --method and --election are needed, and a connection at least\n");
        exit(2);
    }
}

int main(int argc, char **argv)
{
    static struct plan plan = {.connections = 100, .seconds = 4, .warm_up_ms = 1000, .term = 30000};
    struct error error = ERROR_NONE;
    struct load_generator *load;
    parse(&plan, argc, argv);
    plan.requests = calloc(plan.connections, sizeof *plan.requests);
    struct load_options options = {.grpc = true,
                                   .host = "127.0.0.1",
                                   .port = plan.port,
                                   .clients = plan.connections,
                                   .rate = plan.rate,
                                   .next = next,
                                   .on_response = answered,
                                   .user = &plan};
    if (plan.requests == NULL || load_open(&load, &options, &error) != EA_OK) {
        die(&error);
    }
    if (plan.hold) {
        hold(load);
    } else {
        measure(&plan, load);
    }
    load_close(load);
    for (unsigned i = 0; i < plan.connections; i++) {
        buf_fini(&plan.requests[i].bytes);
    }
    free(plan.requests);
    return 0;
}
