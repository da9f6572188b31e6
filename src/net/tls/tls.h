/* TLS contexts (OpenSSL 3): certificates, verification, ALPN. A context may be shared by loops; a reload
 * makes a new one. */
#pragma once

#include "base/error.h"
#include "net/stream.h"

struct tls_context;

struct tls_options {
    bool server;
    const char *cert_file; /* PEM chain; required for a server */
    const char *key_file;
    const char *ca_file; /* server: clients must show a certificate signed by it. Client: trust it instead of
                            the system's. */
    bool ca_optional;    /* server: clients may come without a certificate */
    bool skip_verify;    /* client: accept any certificate; only for requests that carry no secret */
    const char *alpn[3]; /* in order of preference, NULL-terminated */
    /* Server: what a client is sent whose first bytes are no TLS, in its own protocol; returns the length, 0 for nothing.
     * NULL: nothing. */
    size_t (*plain)(const uint8_t *bytes, size_t n, char *out, size_t cap);
};

/* EA_CONFIG with an error that names the file. TLS 1.2 and up. */
enum err tls_context_new(struct tls_context **out, const struct tls_options *options,
                         struct error *error) EA_MUST_CHECK;

/* When the first of our certificates ends, in seconds since 1970; 0 if there is none. */
int64_t tls_context_expiry(const struct tls_context *context);

/* Whether our own (leaf) certificate has expired. */
bool tls_context_is_expired(const struct tls_context *context);

/* Counted: streams hold their context. Any thread. */
void tls_context_hold(struct tls_context *context);
void tls_context_release(struct tls_context *context);

/* A stream that speaks TLS over `inner`, which it owns from now on (inner must not have been started).
 * `server_name` for clients: sent and verified; empty for servers. */
struct stream *tls_stream(struct stream *inner, struct tls_context *context, struct str server_name);

/* An OpenSSL client that verifies `server_name`, for a caller that does its own I/O. NULL on failure. Free it with SSL_free(). */
struct ssl_st *tls_client_new(struct tls_context *context, struct str server_name);

/* Why the TLS of this stream failed ("self-signed certificate"), for the log; empty if it did not. Also valid
 * in on_closed, where the code is EA_UNAUTHENTICATED if the peer's certificate was refused, EA_PROTOCOL for
 * other failures, EA_CLOSED if the connection ended without saying so. */
const char *tls_stream_failure(const struct stream *stream);

/* Whether this is a server-side TLS stream whose handshake failed, other than by a disconnect. Valid in on_closed. */
bool tls_stream_was_rejected(const struct stream *stream);

/* The names in the certificate that the peer showed and that was verified, each ended by a newline: the subject's alternative
 * names (DNS, URI, email, IP), or its common name if it has none. Empty: no certificate, no TLS, or no handshake yet. The stream's. */
struct str tls_stream_names(struct stream *stream);
