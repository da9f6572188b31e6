/*
 * Policies for the start of a TLS connection: verifying the server name, rejecting plaintext clients, and
 * limiting the handshakes per loop iteration.
 */
#include <arpa/inet.h>
#include <string.h>

#include <openssl/x509v3.h>

#include "base/log.h"
#include "base/mem.h"
#include "net/loop_private.h"
#include "net/tls/internal.h"

/*
 * The maximum number of times per loop iteration that a server advances a TLS handshake. One such step takes
 * about 1 ms with an RSA 2048 key.
 */
#define STEPS_PER_ITERATION 4

#define RECORD_HANDSHAKE 22 /* The first byte that a TLS client sends (RFC 8446, 5.1). */
#define PLAIN_BYTES      512

bool tls_reject_plaintext(struct tls *t)
{
    char response[PLAIN_BYTES];

    if (t->input_seen || !t->context->server) {
        return false;
    }
    t->input_seen = true;
    if (t->in[0] == RECORD_HANDSHAKE) {
        return false;
    }
    if (t->context->plaintext_response != NULL) {
        stream_write(t->inner, response,
                     t->context->plaintext_response(t->in, t->in_n, response, sizeof response));
    }
    return true;
}

void tls_report_rejection(struct tls *t)
{
    char peer[INET6_ADDRSTRLEN + sizeof "[]:65535"];
    uint64_t suppressed;

    t->rejected = true;
    if (log_limit_allow(&t->context->failures, loop_now(t->stream.loop), &suppressed)) {
        (void)stream_peer(t->inner, peer, sizeof peer);
        log_warning("tls", "TLS handshake failed; connection closed", LOG_TEXT("peer", peer),
                    LOG_TEXT("why", t->failure), LOG_UINT("suppressed", suppressed));
    }
}

bool tls_postpone_handshake(struct tls *t)
{
    struct loop *loop = t->stream.loop;
    struct loop_handshake_budget *budget = loop_handshake_budget(loop);
    bool was_postponed = t->postponed != NULL;

    if (sm_now(&t->sm) != TLS_HANDSHAKE || !t->context->server) {
        return false;
    }
    if (budget->steps == 0) {
        budget->end = loop_time_budget(loop);
    }
    if ((budget->steps == 0 ||
         (budget->steps < STEPS_PER_ITERATION && !loop_time_budget_is_spent(loop, budget->end))) &&
        (was_postponed || budget->waiting == 0)) {
        budget->steps++;
        return false;
    }
    if (!was_postponed) {
        t->postponed = mem_dup(t->in, t->in_n);
        t->in = t->postponed;
        budget->waiting++;
    }
    return true;
}

void tls_free_postponed_input(struct tls *t)
{
    if (t->postponed != NULL) {
        loop_handshake_budget(t->stream.loop)->waiting--;
        mem_free(t->postponed);
        t->postponed = NULL;
    }
}

bool tls_expect_name(SSL *ssl, struct str server_name)
{
    char name[256];
    struct in6_addr address;

    if (server_name.n == 0 || server_name.n >= sizeof name ||
        memchr(server_name.p, '\0', server_name.n) != NULL) {
        return false;
    }
    memcpy(name, server_name.p, server_name.n);
    name[server_name.n] = '\0';
    if (inet_pton(AF_INET, name, &address) == 1 || inet_pton(AF_INET6, name, &address) == 1) {
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), name) == 1;
    }
    return SSL_set_tlsext_host_name(ssl, name) == 1 && SSL_set1_host(ssl, name) == 1;
}

SSL *tls_client_new(struct tls_context *context, struct str server_name)
{
    SSL *ssl = SSL_new(context->ctx);
    if (ssl != NULL && !tls_expect_name(ssl, server_name)) {
        SSL_free(ssl);
        return NULL;
    }
    return ssl;
}
