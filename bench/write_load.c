/*
 * Sends durable writes over gRPC as fast as the server responds. The agent and etcd are both measured with this client.
 *
 *     write_load agent|etcd grants|checkpoints PORT CLIENTS SECONDS
 *
 * Each client has its own connection and one request in flight. A grant is a campaign in a new election. Client N, counted
 * from 1, writes the checkpoint of the election "feed-N", which the candidate "a" must lead. On etcd, it puts that key
 * instead, and campaigns with the lease whose ID is N.
 *
 * Prints the writes per second after a warm-up, and exits with status 1 if any write fails.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "electctl/bench/load.h"

#define TERM_MS    3600000
#define WARM_UP_NS INT64_C(300000000)
#define DRAIN_NS   INT64_C(30000000000)
#define SERVICE    "/grpc.election_agent.v1.Election/"

struct workload {
    bool is_etcd;
    bool is_grant;
    struct load_request *requests; /* one for each client */
    struct buf message;
    uint64_t sent;
    uint64_t written;
};

static void require(bool condition, const char *failure)
{
    if (!condition) {
        (void)fprintf(stderr, "write_load: %s\n", failure);
        exit(1);
    }
}

/* These two functions append the fields of a request to `message`, and return its method. */
static const char *add_grant(struct workload *workload, unsigned number)
{
    struct buf *message = &workload->message;
    char election[64];
    (void)snprintf(election, sizeof election, "job-%u-%" PRIu64, number, workload->sent);
    load_add_text(message, 1, election);
    if (workload->is_etcd) {
        load_add_number(message, 2, number);
        load_add_text(message, 3, "a");
        return "/v3electionpb.Election/Campaign";
    }
    load_add_text(message, 2, "a");
    load_add_number(message, 3, TERM_MS);
    return SERVICE "Campaign";
}

static const char *add_checkpoint(struct workload *workload, unsigned number)
{
    struct buf *message = &workload->message;
    char election[32];
    char value[32];
    (void)snprintf(election, sizeof election, "feed-%u", number);
    (void)snprintf(value, sizeof value, "offset=%" PRIu64, workload->sent);
    if (workload->is_etcd) {
        load_add_text(message, 1, election);
        load_add_text(message, 2, value);
        return "/etcdserverpb.KV/Put";
    }
    load_add_text(message, 2, election);
    load_add_text(message, 3, "a");
    load_add_text(message, 5, value);
    return SERVICE "SetCheckpoint";
}

static const struct load_request *next_request(void *user, unsigned client)
{
    struct workload *workload = user;
    struct load_request *request = &workload->requests[client];
    workload->sent++;
    buf_clear(&workload->message);
    const char *method =
        workload->is_grant ? add_grant(workload, client + 1) : add_checkpoint(workload, client + 1);
    buf_fini(&request->bytes);
    load_grpc(request, method, buf_str(&workload->message), NULL);
    return request;
}

static void on_response(void *user, unsigned client, const struct load_response *response)
{
    struct workload *workload = user;
    require(response->is_ok, "a write failed");
    /* etcd responds to a campaign only when the candidate is elected. */
    require(response->is_elected || workload->is_etcd || !workload->is_grant, "a campaign was lost");
    workload->written++;
}

int main(int argc, char **argv)
{
    static struct workload workload;
    require(argc == 6, "usage: write_load agent|etcd grants|checkpoints PORT CLIENTS SECONDS");
    const struct load_options options = {.grpc = true,
                                         .host = "127.0.0.1",
                                         .port = (uint16_t)strtoul(argv[3], NULL, 10),
                                         .clients = (unsigned)strtoul(argv[4], NULL, 10),
                                         .next = next_request,
                                         .on_response = on_response,
                                         .user = &workload};
    require(options.clients > 0, "CLIENTS must be a positive integer");
    workload.is_etcd = strcmp(argv[1], "etcd") == 0;
    workload.is_grant = strcmp(argv[2], "grants") == 0;
    workload.requests = mem_zalloc(options.clients * sizeof *workload.requests);
    struct error error = ERROR_NONE;
    struct load_generator *load = NULL;
    require(load_open(&load, &options, &error) == EA_OK, error.text);
    require(load_run(load, load_now() + WARM_UP_NS, &error) == EA_OK, error.text);

    int64_t start = load_now();
    workload.written = 0;
    require(load_run(load, start + (int64_t)(strtod(argv[5], NULL) * 1e9), &error) == EA_OK, error.text);
    double rate = (double)workload.written * 1e9 / (double)(load_now() - start);
    require(load_drain(load, load_now() + DRAIN_NS, &error) == EA_OK, error.text);
    require(load_in_flight(load) == 0, "the server did not respond");
    load_close(load);
    printf("%.0f\n", rate);
    return 0;
}
