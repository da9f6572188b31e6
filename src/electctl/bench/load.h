/*
 * A load generator for gRPC and HTTP/1.1. Each client has one request in flight. It implements only the parts
 * of the protocols that it needs, because it often shares CPUs with the server that it measures.
 *
 * At a fixed rate, latency counts from the time a request was due, which avoids coordinated omission.
 *
 * Single-threaded. The caller owns the requests, and load_close() frees everything else.
 */
#pragma once

#include "base/buf.h"
#include "base/error.h"

struct load_generator;

/* An encoded request that can be sent many times. Free it with buf_fini(&request.bytes). */
struct load_request {
    struct buf bytes;
    size_t data_at; /* gRPC only: offset of the DATA frame in `bytes` */
};

/*
 * Encodes a request. `method` is "/package.Service/Method", and `message` is encoded protobuf. `bearer` may
 * be NULL.
 */
void load_grpc(struct load_request *request, const char *method, struct str message, const char *bearer);
void load_http(struct load_request *request, const char *host, const char *verb, struct str path,
               struct str json, const char *bearer);

/* These two functions append a protobuf field to `message`. An empty or zero value is omitted. */
void load_add_text(struct buf *message, unsigned field, const char *text);
void load_add_number(struct buf *message, unsigned field, uint64_t value);

struct load_response {
    bool is_ok;      /* the response has HTTP status 200, or contains a gRPC message */
    bool is_elected; /* the response's first field, such as `elected`, is true */
    int64_t delay_ns;
};

struct load_options {
    bool grpc;
    const char *host;
    uint16_t port;
    struct tls_context *tls; /* NULL disables TLS */
    unsigned clients;
    unsigned shared; /* clients per connection (streams or pipelining); 0 means 1 */
    int64_t rate;    /* total requests per second; 0 is unlimited */
    /*
     * Returns the client's next request, or NULL if the client is finished. The request must remain valid
     * until its response arrives.
     */
    const struct load_request *(*next)(void *user, unsigned client);
    void (*on_response)(void *user, unsigned client, const struct load_response *response);
    void *user;
};

/* Connects all clients. Returns EA_IO if a connection fails. */
enum err load_open(struct load_generator **out, const struct load_options *options, struct error *error);
void load_close(struct load_generator *load);

/*
 * Runs until load_now() reaches `until_ns` or all clients are finished. Fails if the server is unreachable or
 * violates the protocol.
 */
enum err load_run(struct load_generator *load, int64_t until_ns, struct error *error);

/* Like load_run(), but sends no new requests and returns when none is in flight. */
enum err load_drain(struct load_generator *load, int64_t until_ns, struct error *error);

/* Keeps the connections open until `until_ns`, by responding to the server's pings. */
enum err load_listen(struct load_generator *load, int64_t until_ns, struct error *error);

unsigned load_in_flight(const struct load_generator *load);
int64_t load_now(void); /* Returns CLOCK_MONOTONIC in nanoseconds. */
