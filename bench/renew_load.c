/*
 * Renews leases over gRPC as fast as the server responds. The agent and etcd are both measured with this client.
 *
 *     renew_load agent|etcd SECONDS < connections
 *
 * Each input line describes one connection: "PORT LEASE...". Every lease has one renewal in flight. For the agent, a lease
 * is the name of an election that the candidate "a" leads, and each renewal is an ExtendElectedTerm call. For etcd, it is
 * a lease ID, and the renewals of a connection are pipelined on one LeaseKeepAlive stream, as etcd's own client does.
 *
 * Prints the renewals per second after a warm-up, and exits with status 1 if any renewal fails. The client ignores flow
 * control: the requests in flight are far smaller than the servers' windows, and its own windows outlast a run.
 */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/mem.h"
#include "electctl/bench/load.h"

#define TERM_MS           15000
#define ETCD_TTL_FIELD    "\x18\x90\x1c" /* a TTL of 3600 s, the last field of a response */
#define LEASES_MAX        128            /* per connection */
#define WARM_UP_NS        INT64_C(300000000)
#define READ_BYTES        65536
#define FRAME_HEAD_BYTES  9
#define GRPC_PREFIX_BYTES 5

enum { FRAME_DATA, FRAME_HEADERS, FRAME_RST = 3, FRAME_SETTINGS, FRAME_PING = 6, FRAME_GOAWAY, FRAME_WINDOW };
enum { FLAG_END_STREAM = 1, FLAG_ACK = 1 };

struct lease {
    struct load_request request;
    uint32_t stream; /* of the renewal in flight */
};

struct connection {
    int fd;
    struct buf in;
    struct buf out;
    struct buf messages; /* the payload of DATA frames that is not a complete message yet */
    uint32_t next_stream;
    struct lease leases[LEASES_MAX];
    size_t n_leases;
    size_t next_lease; /* the lease whose response is expected next */
};

static bool is_etcd;
static uint64_t renewals;

static void require(bool condition, const char *failure)
{
    if (!condition) {
        (void)fprintf(stderr, "renew_load: %s\n", failure);
        exit(1);
    }
}

static uint32_t read_u32(const char *p)
{
    uint32_t value;
    memcpy(&value, p, sizeof value);
    return ntohl(value);
}

static void write_u32(char *p, uint32_t value)
{
    memcpy(p, &(uint32_t){htonl(value)}, sizeof value);
}

static void consume(struct buf *buffer, size_t n)
{
    memmove(buffer->p, buffer->p + n, buffer->n - n);
    buffer->n -= n;
}

static void add_control_frame(struct connection *c, uint8_t type, uint8_t flags, struct str payload)
{
    buf_add(&c->out, (uint8_t[FRAME_HEAD_BYTES]){0, 0, (uint8_t)payload.n, type, flags}, FRAME_HEAD_BYTES);
    buf_add_str(&c->out, payload);
}

static void add_renewal(struct connection *c, struct lease *lease)
{
    const struct load_request *request = &lease->request;
    if (!is_etcd || c->next_stream == 1) {
        buf_add(&c->out, request->bytes.p, request->data_at);
        write_u32(c->out.p + c->out.n - request->data_at + 5, c->next_stream);
        c->next_stream += 2;
    }
    lease->stream = c->next_stream - 2;
    size_t at = c->out.n;
    buf_add(&c->out, request->bytes.p + request->data_at, request->bytes.n - request->data_at);
    c->out.p[at + 4] = is_etcd ? 0 : FLAG_END_STREAM;
    write_u32(c->out.p + at + 5, lease->stream);
}

/* The agent's response begins with `value: true`. etcd's ends with the TTL, which is omitted for an expired lease. */
static bool is_renewed(struct str message)
{
    return is_etcd ? str_ends(message, STR(ETCD_TTL_FIELD)) : str_starts(message, STR("\x08\x01"));
}

/* Counts a response and renews the same lease again. etcd responds in order, and the agent nearly so. */
static void on_message(struct connection *c, uint32_t stream, struct str message)
{
    require(is_renewed(message), "a renewal was rejected");
    renewals++;
    for (size_t i = 0; i < c->n_leases; i++) {
        struct lease *lease = &c->leases[c->next_lease++ % c->n_leases];
        if (lease->stream == stream) {
            add_renewal(c, lease);
            return;
        }
    }
    require(false, "a response belongs to no request");
}

static void on_data(struct connection *c, uint32_t stream, struct str payload)
{
    size_t at = 0;
    buf_add_str(&c->messages, payload);
    while (c->messages.n - at >= GRPC_PREFIX_BYTES) {
        size_t n = read_u32(c->messages.p + at + 1);
        if (c->messages.n - at - GRPC_PREFIX_BYTES < n) {
            break;
        }
        on_message(c, stream, str_from(c->messages.p + at + GRPC_PREFIX_BYTES, n));
        at += GRPC_PREFIX_BYTES + n;
    }
    consume(&c->messages, at);
}

static void on_frame(struct connection *c, const char *head, struct str payload)
{
    uint8_t type = (uint8_t)head[3];
    uint8_t flags = (uint8_t)head[4];
    uint32_t stream = read_u32(head + 5);
    require(type != FRAME_RST && type != FRAME_GOAWAY, "the server reset a stream or the connection");
    if (type == FRAME_DATA && payload.n > 0) {
        on_data(c, stream, payload);
    } else if (type == FRAME_HEADERS && (flags & FLAG_END_STREAM) != 0) {
        for (size_t i = 0; i < c->n_leases; i++) {
            require(c->leases[i].stream != stream, "a renewal failed");
        }
    } else if ((type == FRAME_SETTINGS || type == FRAME_PING) && (flags & FLAG_ACK) == 0) {
        add_control_frame(c, type, FLAG_ACK, type == FRAME_PING ? payload : STR(""));
    }
}

static void flush(struct connection *c)
{
    require(c->out.n == 0 || write(c->fd, c->out.p, c->out.n) == (ssize_t)c->out.n, "cannot send");
    buf_clear(&c->out);
}

static void receive(struct connection *c)
{
    ssize_t received = read(c->fd, buf_reserve(&c->in, READ_BYTES), READ_BYTES);
    require(received > 0, "the server closed a connection");
    c->in.n += (size_t)received;
    size_t at = 0;
    while (c->in.n - at >= FRAME_HEAD_BYTES) {
        size_t n = read_u32(c->in.p + at) >> 8;
        if (c->in.n - at - FRAME_HEAD_BYTES < n) {
            break;
        }
        on_frame(c, c->in.p + at, str_from(c->in.p + at + FRAME_HEAD_BYTES, n));
        at += FRAME_HEAD_BYTES + n;
    }
    consume(&c->in, at);
    flush(c);
}

static void build_request(struct load_request *request, const char *lease)
{
    struct buf message = BUF_EMPTY;
    if (is_etcd) {
        load_add_number(&message, 1, strtoull(lease, NULL, 10));
        load_grpc(request, "/etcdserverpb.Lease/LeaseKeepAlive", buf_str(&message), NULL);
    } else {
        load_add_text(&message, 1, lease);
        load_add_text(&message, 2, "a");
        load_add_number(&message, 3, TERM_MS);
        load_grpc(request, "/grpc.election_agent.v1.Election/ExtendElectedTerm", buf_str(&message), NULL);
    }
    buf_fini(&message);
}

/* Connects as one input line describes, and sends the first renewals. The connection lives until the program exits. */
static void open_connection(int epoll, char *line)
{
    struct connection *c = mem_zalloc(sizeof *c);
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)strtoul(line, &line, 10)),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    c->fd = socket(AF_INET, SOCK_STREAM, 0);
    c->next_stream = 1;
    require(connect(c->fd, (struct sockaddr *)&address, sizeof address) == 0 &&
                setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0 &&
                epoll_ctl(epoll, EPOLL_CTL_ADD, c->fd, &(struct epoll_event){EPOLLIN, {.ptr = c}}) == 0,
            "cannot connect");
    buf_add_str(&c->out, STR("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"));
    add_control_frame(c, FRAME_SETTINGS, 0, STR("\0\4\x70\0\0\0")); /* SETTINGS_INITIAL_WINDOW_SIZE */
    add_control_frame(c, FRAME_WINDOW, 0, STR("\x70\0\0\0"));
    for (const char *name; (name = strtok_r(line, " \n", &line)) != NULL;) {
        require(c->n_leases < LEASES_MAX, "too many leases on one connection");
        struct lease *lease = &c->leases[c->n_leases++];
        build_request(&lease->request, name);
        add_renewal(c, lease);
    }
    flush(c);
}

/* Returns the renewals per second during the next `ns` nanoseconds. */
static double run(int epoll, int64_t ns)
{
    int64_t start = load_now();
    renewals = 0;
    while (load_now() - start < ns) {
        struct epoll_event events[128];
        int n = epoll_wait(epoll, events, 128, 100);
        for (int i = 0; i < n; i++) {
            receive(events[i].data.ptr);
        }
    }
    return (double)renewals * 1e9 / (double)(load_now() - start);
}

int main(int argc, char **argv)
{
    require(argc == 3, "usage: renew_load agent|etcd SECONDS < connections");
    is_etcd = strcmp(argv[1], "etcd") == 0;
    int epoll = epoll_create1(0);
    char *line = NULL;
    for (size_t size = 0; getline(&line, &size, stdin) > 0;) {
        open_connection(epoll, line);
    }
    free(line);
    (void)run(epoll, WARM_UP_NS);
    double rate = run(epoll, (int64_t)(strtod(argv[2], NULL) * 1e9));
    require(rate > 0, "the server did not respond");
    printf("%.0f\n", rate);
    return 0;
}
