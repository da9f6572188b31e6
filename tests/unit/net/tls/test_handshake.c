/* The order in which a server with many waiting clients performs their handshakes. */
#include "../support.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <openssl/ssl.h>

#include "net/socket.h"

#define CLIENTS 40

struct fixture {
    struct certificates certificates;
    struct clock_fake clock;
    struct loop *loop;
    struct tls_context *server;
    SSL_CTX *client_context;
    struct end ends[CLIENTS];
    SSL *clients[CLIENTS];
};

static int setup(void **state)
{
    struct fixture *f = mem_zalloc(sizeof *f);
    certificates_make(&f->certificates);
    f->loop = loop_make(&f->clock);
    const struct tls_options options = {.server = true,
                                        .cert_file = f->certificates.server,
                                        .key_file = f->certificates.server_key,
                                        .ca_file = f->certificates.ca};
    assert_int_equal(tls_context_new(&f->server, &options, NULL), EA_OK);
    f->client_context = SSL_CTX_new(TLS_client_method());
    assert_int_equal(SSL_CTX_use_certificate_chain_file(f->client_context, f->certificates.client), 1);
    assert_int_equal(
        SSL_CTX_use_PrivateKey_file(f->client_context, f->certificates.client_key, SSL_FILETYPE_PEM), 1);
    *state = f;
    return 0;
}

static void leave(struct fixture *f, size_t i)
{
    SSL_free(f->clients[i]);
    f->clients[i] = NULL;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < CLIENTS; i++) {
        if (f->ends[i].stream != NULL) {
            end_abort(&f->ends[i]);
        }
        leave(f, i);
    }
    loop_free(f->loop);
    for (size_t i = 0; i < CLIENTS; i++) {
        buf_fini(&f->ends[i].got);
    }
    SSL_CTX_free(f->client_context);
    tls_context_release(f->server);
    certificates_remove(&f->certificates);
    mem_free(f);
    return 0;
}

/* Connects the clients from `first` up to `end`, and sends their first messages. */
static void connect_clients(struct fixture *f, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        struct stream *stream;
        int fds[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
        assert_int_equal(socket_stream_new(&stream, f->loop, fds[1], NULL), EA_OK);
        end_start(&f->ends[i], tls_stream(stream, f->server, STR("")));
        BIO *bio = BIO_new_socket(fds[0], BIO_CLOSE);
        f->clients[i] = SSL_new(f->client_context);
        SSL_set_bio(f->clients[i], bio, bio);
        assert_int_equal(SSL_connect(f->clients[i]), -1);
    }
}

static size_t count_replies(const struct fixture *f, size_t first, size_t end)
{
    size_t n = 0;
    for (size_t i = first; i < end; i++) {
        n += poll(&(struct pollfd){.fd = SSL_get_fd(f->clients[i]), .events = POLLIN}, 1, 0) > 0;
    }
    return n;
}

static void the_newest_handshake_starts_first(void **state)
{
    struct fixture *f = *state;
    connect_clients(f, 0, CLIENTS - 1);
    (void)loop_step(f->loop);
    connect_clients(f, CLIENTS - 1, CLIENTS);
    (void)loop_step(f->loop);
    assert_int_equal(count_replies(f, CLIENTS - 1, CLIENTS), 1);
    assert_in_range(count_replies(f, 0, CLIENTS), 2, 8);
    STEP_UNTIL(f->loop, count_replies(f, 0, CLIENTS) == CLIENTS);
    assert_int_equal(loop_abandoned_handshakes(f->loop), 0);
}

static void a_started_handshake_finishes_before_newer_ones_start(void **state)
{
    struct fixture *f = *state;
    connect_clients(f, 0, 1);
    (void)loop_step(f->loop);
    assert_int_equal(SSL_connect(f->clients[0]), 1);
    assert_int_equal(SSL_write(f->clients[0], "request", 7), 7);
    connect_clients(f, 1, CLIENTS);
    (void)loop_step(f->loop);
    assert_int_equal(f->ends[0].got.n, 7);
    assert_true(tls_stream_names(f->ends[0].stream).n > 0);
}

static void clients_that_have_left_cost_no_handshake(void **state)
{
    struct fixture *f = *state;
    connect_clients(f, 0, CLIENTS);
    for (size_t i = 1; i < CLIENTS; i++) {
        leave(f, i);
    }
    (void)loop_step(f->loop);
    assert_int_equal(count_replies(f, 0, 1), 1);
    assert_int_equal(loop_abandoned_handshakes(f->loop), CLIENTS - 1);
}

static void a_waiting_connection_is_closed_when_its_client_leaves(void **state)
{
    struct fixture *f = *state;
    connect_clients(f, 0, CLIENTS);
    (void)loop_step(f->loop);
    leave(f, 0);
    STEP_UNTIL(f->loop, f->ends[0].closes == 1);
    assert_in_range(count_replies(f, 1, CLIENTS), 1, CLIENTS - 5);
    assert_int_equal(loop_abandoned_handshakes(f->loop), 1);
}

static void a_client_that_leaves_an_idle_server_is_not_counted(void **state)
{
    struct fixture *f = *state;
    connect_clients(f, 0, 1);
    leave(f, 0);
    STEP_UNTIL(f->loop, f->ends[0].closes == 1);
    assert_int_equal(loop_abandoned_handshakes(f->loop), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        T(the_newest_handshake_starts_first),
        T(a_started_handshake_finishes_before_newer_ones_start),
        T(clients_that_have_left_cost_no_handshake),
        T(a_waiting_connection_is_closed_when_its_client_leaves),
        T(a_client_that_leaves_an_idle_server_is_not_counted),
#undef T
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
