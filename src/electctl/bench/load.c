#include "electctl/bench/load.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "electctl/bench/load_private.h"
#include "net/tls/tls.h"

#define SECOND_NS   INT64_C(1000000000)
#define EVENTS      256
#define INPUT_BYTES 16384
#define CONNECT_S   5
#define SPARE_FILES 64

struct load_generator {
    struct load_options options;
    struct sockaddr_storage address;
    socklen_t address_n;
    int epoll;
    struct load_client *clients;
    struct load_conn *conns;
    unsigned n_conns;
    struct load_client *idle;
    struct load_conn *dirty; /* connections that have output or must be reopened */
    unsigned in_flight;
    unsigned n_finished; /* clients that have no more requests */
    bool draining;
    uint64_t n_sent; /* requests sent so far, when the rate is fixed */
    int64_t began_ns;
    struct error *error; /* receives the error of the load_*() call in progress */
    enum err err;
};

int64_t load_now(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * SECOND_NS + t.tv_nsec;
}

unsigned load_in_flight(const struct load_generator *load)
{
    return load->in_flight;
}

static void fail(struct load_generator *load, const char *what, int errnum)
{
    if (load->err == EA_OK) {
        load->err = error_set_errno(load->error, EA_IO, errnum, "%s:%u: %s", load->options.host,
                                    (unsigned)load->options.port, what);
    }
}

void load_fail(struct load_conn *conn, const char *reason)
{
    struct load_generator *load = conn->load;
    if (load->err == EA_OK) {
        load->err = error_set(load->error, EA_PROTOCOL, "%s:%u: %s", load->options.host,
                              (unsigned)load->options.port, reason);
    }
}

static void mark_dirty(struct load_conn *conn)
{
    if (!conn->dirty) {
        conn->dirty = true;
        conn->next_dirty = conn->load->dirty;
        conn->load->dirty = conn;
    }
}

/* --- requests --- */

static void write_request(struct load_conn *conn, struct load_client *client)
{
    if (conn->load->options.grpc) {
        load_grpc_write(conn, client);
    } else {
        buf_add_str(&conn->out, buf_str(&client->request->bytes));
    }
    conn->written++;
}

static void send_next(struct load_generator *load, struct load_client *client, int64_t due_ns)
{
    struct load_conn *conn = client->conn;
    client->request = load->options.next(load->options.user, (unsigned)(client - load->clients));
    if (client->request == NULL) {
        load->n_finished++;
        return;
    }
    client->is_ok = false;
    client->is_elected = false;
    client->stream = 0;
    client->message_n = 0;
    client->due_ns = due_ns;
    client->next = NULL;
    *conn->end = client;
    conn->end = &client->next;
    load->in_flight++;
    /* If the connection is closing, leave the request queued. open_conn() writes it after reconnecting. */
    if (!conn->is_closing) {
        write_request(conn, client);
    }
    mark_dirty(conn);
}

void load_complete(struct load_client *client)
{
    struct load_conn *conn = client->conn;
    struct load_generator *load = conn->load;
    int64_t now_ns = load_now();
    struct load_response response = {.is_ok = client->is_ok,
                                     .is_elected = client->is_ok && client->is_elected,
                                     .delay_ns = now_ns - client->due_ns};
    struct load_client **at = &conn->first;
    while (*at != client) {
        at = &(*at)->next;
    }
    *at = client->next;
    if (conn->end == &client->next) {
        conn->end = at;
    }
    conn->written--;
    load->in_flight--;
    mark_dirty(conn);
    load->options.on_response(load->options.user, (unsigned)(client - load->clients), &response);
    if (load->options.rate == 0 && !load->draining) {
        send_next(load, client, now_ns);
    } else {
        client->next = load->idle;
        load->idle = client;
    }
}

/* --- connections --- */

static void close_conn(struct load_conn *conn)
{
    if (conn->fd >= 0) {
        (void)close(conn->fd);
    }
    conn->fd = -1;
    SSL_free(conn->ssl);
    conn->ssl = NULL;
    buf_fini(&conn->out);
    buf_fini(&conn->partial);
}

static void fail_tls(struct load_conn *conn)
{
    char text[160];
    long verified = conn->ssl != NULL ? SSL_get_verify_result(conn->ssl) : X509_V_OK;
    const char *reason = verified != X509_V_OK ? X509_verify_cert_error_string(verified)
                                               : ERR_reason_error_string(ERR_get_error());
    (void)snprintf(text, sizeof text, "TLS: %s", reason != NULL ? reason : "handshake failed");
    load_fail(conn, text);
}

/*
 * Performs the TLS handshake with blocking I/O. Later writes also block. Later reads go through a memory BIO,
 * so that SSL_read() never blocks on a partial TLS record.
 */
static void start_tls(struct load_conn *conn)
{
    const struct load_options *options = &conn->load->options;
    conn->ssl = tls_client_new(options->tls, str_of(options->host));
    if (conn->ssl == NULL || SSL_set_fd(conn->ssl, conn->fd) != 1 || SSL_connect(conn->ssl) != 1) {
        fail_tls(conn);
        return;
    }
    (void)SSL_clear_mode(conn->ssl, SSL_MODE_ENABLE_PARTIAL_WRITE);
    SSL_set0_rbio(conn->ssl, BIO_new(BIO_s_mem()));
}

static void read_tls(struct load_conn *conn, char input[INPUT_BYTES], int n)
{
    (void)BIO_write(SSL_get_rbio(conn->ssl), input, n);
    while ((n = SSL_read(conn->ssl, input, INPUT_BYTES)) > 0) {
        (void)load_read(conn, str_from(input, (size_t)n));
    }
    if (SSL_get_error(conn->ssl, n) == SSL_ERROR_SSL) {
        fail_tls(conn);
    }
}

static bool send_output(struct load_conn *conn)
{
    ssize_t n = conn->ssl != NULL ? SSL_write(conn->ssl, conn->out.p, (int)conn->out.n)
                                  : send(conn->fd, conn->out.p, conn->out.n, MSG_NOSIGNAL);
    return n == (ssize_t)conn->out.n;
}

/* Opens or reopens a connection, and writes the requests that are queued on it. */
static void open_conn(struct load_conn *conn)
{
    struct load_generator *load = conn->load;
    int yes = 1;
    struct timeval timeout = {.tv_sec = CONNECT_S}; /* SO_SNDTIMEO also limits connect() */
    close_conn(conn);
    conn->is_closing = false;
    conn->written = 0;
    conn->skip = 0;
    conn->last = false;
    conn->has_settings = false;
    conn->stream = 0;
    conn->unacked = 0;
    conn->n = 0;
    conn->fd = socket(load->address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (conn->fd >= 0) {
        (void)setsockopt(conn->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        (void)setsockopt(conn->fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        (void)setsockopt(conn->fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
    }
    if (conn->fd < 0 || connect(conn->fd, (struct sockaddr *)&load->address, load->address_n) < 0) {
        fail(load, "cannot connect", errno == EINPROGRESS ? ETIMEDOUT : errno);
        return;
    }
    if (load->options.tls != NULL) {
        start_tls(conn);
    }
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = conn};
    if (epoll_ctl(load->epoll, EPOLL_CTL_ADD, conn->fd, &event) < 0) {
        fail(load, "epoll_ctl", errno);
    }
    if (load->options.grpc) {
        load_grpc_preface(&conn->out);
    }
    for (struct load_client *client = conn->first; client != NULL; client = client->next) {
        write_request(conn, client);
    }
    mark_dirty(conn);
}

/*
 * Fails the requests that were written to a closed connection. They are not retried, because the server may
 * have executed them.
 */
static void fail_in_flight(struct load_conn *conn)
{
    conn->is_closing = true;
    while (conn->written > 0 && conn->first != NULL) {
        conn->first->is_ok = false;
        load_complete(conn->first);
    }
}

static void flush(struct load_generator *load)
{
    while (load->dirty != NULL && load->err == EA_OK) {
        struct load_conn *conn = load->dirty;
        load->dirty = conn->next_dirty;
        conn->dirty = false;
        /*
         * Reopen a closing connection if it has queued requests. With HTTP/2, wait until no request is in
         * flight, because the server still responds to those requests. With HTTP/1.1, no more responses will
         * arrive, so reopen immediately.
         */
        if (conn->is_closing && (conn->written == 0 || !load->options.grpc) && conn->first != NULL) {
            open_conn(conn);
        }
        if (conn->out.n > 0 && load->err == EA_OK && !send_output(conn)) {
            fail_in_flight(conn);
        }
        buf_clear(&conn->out);
    }
}

enum err load_read(struct load_conn *conn, struct str input)
{
    if (conn->load->options.grpc) {
        load_grpc_read(conn, input);
    } else {
        load_http_read(conn, input);
    }
    return conn->load->err;
}

static void read_input(struct load_generator *load, struct load_conn *conn)
{
    char input[INPUT_BYTES];
    ssize_t n = recv(conn->fd, input, sizeof input, MSG_DONTWAIT);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (n <= 0) {
        fail_in_flight(conn);
        open_conn(conn);
    } else if (conn->ssl != NULL) {
        read_tls(conn, input, (int)n);
    } else {
        (void)load_read(conn, str_from(input, (size_t)n));
    }
    if (conn->out.n > 0) {
        mark_dirty(conn);
    }
}

/* --- generating load --- */

/* Writes pending output, then waits for input and processes it. Returns at `until_ns` at the latest. */
static void wait_until(struct load_generator *load, int64_t until_ns)
{
    struct epoll_event events[EVENTS];
    flush(load);
    int64_t ns = until_ns - load_now();
    /* epoll_wait() takes milliseconds, and epoll_pwait2() needs glibc 2.35. ppoll() waits for the remainder. */
    int ms = ns <= 0 ? 0 : ns >= SECOND_NS ? 1000 : (int)(ns / (SECOND_NS / 1000));
    if (ns > 0 && ms == 0) {
        (void)ppoll(&(struct pollfd){.fd = load->epoll, .events = POLLIN}, 1,
                    &(struct timespec){.tv_nsec = ns}, NULL);
    }
    int n = load->err == EA_OK ? epoll_wait(load->epoll, events, EVENTS, ms) : 0;
    if (n < 0 && errno != EINTR) {
        fail(load, "epoll_wait", errno);
    }
    for (int i = 0; i < n && load->err == EA_OK; i++) {
        read_input(load, events[i].data.ptr);
    }
}

/*
 * Sends the requests that are due according to the fixed rate. The return value is the time at which to call
 * this function again, at most `until_ns`.
 */
static int64_t send_due(struct load_generator *load, int64_t now_ns, int64_t until_ns)
{
    int64_t rate = load->options.rate;
    int64_t next_ns = load->began_ns + (int64_t)((__int128_t)load->n_sent * SECOND_NS / rate);
    while (next_ns <= now_ns && load->idle != NULL) {
        struct load_client *client = load->idle;
        unsigned n_finished = load->n_finished;
        load->idle = client->next;
        send_next(load, client, next_ns);
        load->n_sent += load->n_finished == n_finished;
        next_ns = load->began_ns + (int64_t)((__int128_t)load->n_sent * SECOND_NS / rate);
    }
    return load->idle != NULL && next_ns < until_ns ? next_ns : until_ns;
}

static bool is_finished(const struct load_generator *load)
{
    return load->err != EA_OK || (load->n_finished == load->options.clients && load->in_flight == 0);
}

void load_send_idle(struct load_generator *load)
{
    while (load->idle != NULL) {
        struct load_client *client = load->idle;
        load->idle = client->next;
        send_next(load, client, load_now());
    }
}

enum err load_run(struct load_generator *load, int64_t until_ns, struct error *error)
{
    load->error = error;
    load->draining = false;
    if (load->began_ns == 0) {
        load->began_ns = load_now();
    }
    if (load->options.rate == 0) {
        load_send_idle(load);
    }
    for (int64_t now_ns = load_now(); now_ns < until_ns && !is_finished(load); now_ns = load_now()) {
        int64_t wake_ns = load->options.rate > 0 ? send_due(load, now_ns, until_ns) : until_ns;
        if (!is_finished(load)) {
            wait_until(load, wake_ns);
        }
    }
    return load->err;
}

enum err load_drain(struct load_generator *load, int64_t until_ns, struct error *error)
{
    load->error = error;
    load->draining = true;
    while (load->in_flight > 0 && load->err == EA_OK && load_now() < until_ns) {
        wait_until(load, until_ns);
    }
    return load->err;
}

enum err load_listen(struct load_generator *load, int64_t until_ns, struct error *error)
{
    load->error = error;
    while (load->err == EA_OK && load_now() < until_ns) {
        wait_until(load, until_ns);
    }
    return load->err;
}

/* --- opening and closing --- */

static enum err resolve_host(struct load_generator *load, struct error *error)
{
    char port[8];
    struct addrinfo *found = NULL;
    struct addrinfo wanted = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_ADDRCONFIG};
    (void)snprintf(port, sizeof port, "%u", (unsigned)load->options.port);
    int failed = getaddrinfo(load->options.host, port, &wanted, &found);
    if (failed != 0) {
        return error_set(error, EA_IO, "%s: %s", load->options.host, gai_strerror(failed));
    }
    /*
     * Use the first address that accepts a connection. A name such as "localhost" resolves to both IPv4 and
     * IPv6, and the server might listen on only one of them.
     */
    const struct addrinfo *one = found;
    for (; one->ai_next != NULL; one = one->ai_next) {
        int fd = socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        bool good = fd >= 0 && connect(fd, one->ai_addr, one->ai_addrlen) == 0;
        if (fd >= 0) {
            (void)close(fd);
        }
        if (good) {
            break;
        }
    }
    memcpy(&load->address, one->ai_addr, one->ai_addrlen);
    load->address_n = one->ai_addrlen;
    freeaddrinfo(found);
    return EA_OK;
}

static enum err raise_file_limit(rlim_t n, struct error *error)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < n) {
        limit.rlim_cur = n;
        if (setrlimit(RLIMIT_NOFILE, &limit) < 0) {
            return error_set(error, EA_IO, "%llu connections need a higher limit of open files (ulimit -n)",
                             (unsigned long long)n);
        }
    }
    return EA_OK;
}

struct load_generator *load_new(const struct load_options *options, struct error *error)
{
    struct load_generator *load = mem_zalloc(sizeof *load);
    unsigned shared = options->shared > 0 ? options->shared : 1;
    load->options = *options;
    load->error = error;
    load->epoll = -1;
    load->n_conns = (options->clients + shared - 1) / shared;
    load->conns = mem_zalloc(load->n_conns * sizeof *load->conns);
    load->clients = mem_zalloc(options->clients * sizeof *load->clients);
    for (unsigned i = 0; i < load->n_conns; i++) {
        load->conns[i].fd = -1;
        load->conns[i].load = load;
        load->conns[i].end = &load->conns[i].first;
    }
    for (unsigned i = options->clients; i-- > 0;) {
        load->clients[i].conn = &load->conns[i / shared];
        load->clients[i].next = load->idle;
        load->idle = &load->clients[i];
    }
    return load;
}

struct load_conn *load_conn_of(const struct load_generator *load, unsigned index)
{
    return &load->conns[index];
}

enum err load_open(struct load_generator **out, const struct load_options *options, struct error *error)
{
    struct load_generator *load = load_new(options, error);
    load->epoll = epoll_create1(EPOLL_CLOEXEC);
    load->err = raise_file_limit((rlim_t)load->n_conns + SPARE_FILES, error);
    if (load->err == EA_OK) {
        load->err = resolve_host(load, error);
    }
    for (unsigned i = 0; i < load->n_conns && load->err == EA_OK; i++) {
        open_conn(&load->conns[i]);
    }
    enum err err = load->err;
    if (err != EA_OK) {
        load_close(load);
        return err;
    }
    *out = load;
    return EA_OK;
}

void load_close(struct load_generator *load)
{
    for (unsigned i = 0; i < load->n_conns; i++) {
        close_conn(&load->conns[i]);
    }
    if (load->epoll >= 0) {
        (void)close(load->epoll);
    }
    mem_free(load->conns);
    mem_free(load->clients);
    mem_free(load);
}
