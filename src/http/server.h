/*
 * The HTTP server. It takes accepted streams, detects HTTP/2 or HTTP/1.1, creates an exchange for each
 * request, enforces limits and timeouts, and shuts down gracefully.
 *
 * Each loop has its own server, which owns its connections and exchanges. Use it only on that loop's thread.
 * Only the counters can be read from other threads.
 */
#pragma once

#include "http/exchange.h"
#include "net/stream.h"

/* Limits and timeouts. A timeout of 0 is disabled. http_limits_default has the default values. */
struct http_limits {
    size_t request_line_bytes; /* The maximum length of the request line. A longer one gets 414. */
    size_t header_bytes;       /* The maximum total size of the headers. Larger ones get 431. */
    size_t header_count;       /* The maximum number of headers. More get 431. */
    size_t body_bytes;         /* The maximum size of the body. A larger one gets 413. */
    size_t incomplete_bytes;   /* The memory of all incomplete requests (incomplete.h), or 0 for no limit. */
    /*
     * The time limit from the first byte of a request to the end of its headers. A slower request gets status
     * 408. The same limit applies to detecting the HTTP version.
     */
    int64_t header_us;
    int64_t body_us; /* The time to receive a request body. A slower request gets status 408. */
    /*
     * How long an HTTP/2 connection may have no streams before it gets a GOAWAY (grpc.max_connection_idle).
     */
    int64_t idle_us;
    /*
     * How long an HTTP/1.1 connection may be idle before it is closed. It should exceed the typical 60 s of
     * load balancers, so that the balancer closes first.
     */
    int64_t h1_idle_us;
    /* The age, ± 10%, at which a connection starts to close gracefully (grpc.max_connection_age). */
    int64_t age_us;
    /*
     * The grace period for requests on a connection that has reached `age_us`. If a request stays unfinished
     * for a whole grace period, the connection is aborted. Values below 1 s are treated as 1 s.
     */
    int64_t age_grace_us;
    int64_t ping_idle_us; /* How long an HTTP/2 connection may be silent before the server sends a PING. */
    /*
     * How long the server waits for a reply to its PING before closing the connection. The default is long
     * because some clients read idle connections only every few seconds.
     */
    int64_t ping_timeout_us;
    /*
     * The minimum interval between a client's PINGs. The third early PING closes the connection with
     * ENHANCE_YOUR_CALM.
     */
    int64_t ping_min_us;
    /* The connection is aborted if output is pending and the client reads none of it for this long. */
    int64_t write_stall_us;
    uint32_t streams; /* The maximum number of concurrent HTTP/2 streams per connection. */
};

extern const struct http_limits http_limits_default;

/* The counters of one server. Any thread can read them. */
struct http_counts {
    _Atomic uint64_t connections[2][2]; /* Open connections, indexed by [HTTP version - 1][uses TLS]. */
    _Atomic uint64_t undecided;         /* Open connections whose HTTP version is not known yet. */
    _Atomic uint64_t refused; /* Requests and connections rejected for violating the protocol or a limit. */
};

struct http_server_options {
    struct loop *loop;
    struct http_limits limits;
    const struct http_handler *handler;
    void *user; /* Passed to the handler and to on_leave. */
    /* Optional. Called when a connection has closed, so that it can be removed from connection counts. */
    void (*on_leave)(void *user, const struct http_caller *caller);
};

/* Creates a server. The options are copied, but the handler must outlive the server. */
struct http_server *http_server_new(const struct http_server_options *options);

/* Takes ownership of an accepted stream and starts it. */
void http_server_accept(struct http_server *server, struct stream *stream);
/*
 * Like http_server_accept(), for a connection that counts toward connection limits. If it exceeds a limit, it
 * gets only a short time to send a request.
 */
void http_server_accept_caller(struct http_server *server, struct stream *stream,
                               const struct http_caller *caller);
/* Returns a hash of the peer's IP address, without the port. */
uint64_t http_peer(const struct stream *stream);

/* Changes the limits of a running server. They apply to new connections and requests. */
void http_server_set_limits(struct http_server *server, const struct http_limits *limits);

/* The counters are valid until the server is freed. */
const struct http_counts *http_server_counts(const struct http_server *server);

/*
 * Shuts down gracefully. Idle connections are closed, and busy ones finish their requests first. Connections
 * that remain at the deadline are aborted. Calls `done` when no connection or held exchange is left.
 */
void http_server_drain(struct http_server *server, struct mono deadline, void (*done)(void *user),
                       void *user);

/* The server must have no connections or held exchanges. */
void http_server_free(struct http_server *server);

/*
 * Writes an HTTP 400 response for a client that sends plaintext to a TLS port. Used as a callback in struct
 * tls_options.
 */
size_t http_tls_required_response(const uint8_t *bytes, size_t n, char *out, size_t cap);
