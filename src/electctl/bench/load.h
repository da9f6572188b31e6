/*
 * A load generator for gRPC and HTTP/1.1. Each client has one request in flight. It implements only the parts
 * of the protocols that it needs, because it often shares CPUs with the server that it measures.
 *
 * At a fixed rate, latency counts from the time a request was due, which avoids coordinated omission.
 */
#pragma once

#include <stdbool.h>

#include "base/buf.h"
#include "base/error.h"

struct load;

/* Made once, sent often. Freed by buf_fini(&request.bytes). */
struct load_request {
    struct buf bytes;
    size_t data_at; /* gRPC: where its second frame begins */
};

/* `method` is "/package.Service/Method"; `message` is encoded. `bearer` may be NULL. */
void load_grpc(struct load_request *request, const char *method, struct str message, const char *bearer);
void load_http(struct load_request *request, const char *host, const char *verb, struct str path,
               struct str json, const char *bearer);

/* Adds a field to a message: nothing where the value is empty or 0. */
void load_add_text(struct buf *message, unsigned field, const char *text);
void load_add_number(struct buf *message, unsigned field, uint64_t value);

struct load_answer {
    bool good; /* status 200; a message */
    bool yes;  /* that begins with true: elected, extended */
    int64_t delay_ns;
};

struct load_options {
    bool grpc;
    const char *host;
    uint16_t port;
    struct tls_context *tls; /* NULL: plain text */
    unsigned clients;
    unsigned shared; /* so many have a connection together: streams, or a pipeline; 0 counts as 1 */
    int64_t rate;    /* requests per second of all clients; 0: as many as are answered */
    /* The client's next request, which stays until it is answered; NULL: it is through. */
    const struct load_request *(*next)(void *user, unsigned client);
    void (*answered)(void *user, unsigned client, const struct load_answer *response);
    void *user;
};

/* Connects all clients; EA_IO. */
enum err load_open(struct load **out, const struct load_options *options, struct error *error) EA_MUST_CHECK;
void load_close(struct load *load);

/* Runs until that time of load_now(), or until all clients are through. An error: the server has gone. */
enum err load_run(struct load *load, int64_t until_ns, struct error *error) EA_MUST_CHECK;

/* The same, and asks nothing more: until what is under way is answered. */
enum err load_drain(struct load *load, int64_t until_ns, struct error *error) EA_MUST_CHECK;

/* Asks nothing, and answers what the server wants to know: connections stay open. */
enum err load_listen(struct load *load, int64_t until_ns, struct error *error) EA_MUST_CHECK;

unsigned load_in_flight(const struct load *load);
int64_t load_now(void); /* CLOCK_MONOTONIC in ns */
