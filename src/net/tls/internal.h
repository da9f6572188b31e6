/* What the files of TLS share. */
#pragma once

#include <stdatomic.h>

#include <openssl/ssl.h>

#include "base/log_limit.h"
#include "base/sm.h"
#include "net/output.h"
#include "net/tls/tls.h"

struct tls_context {
    SSL_CTX *ctx;
    BIO_METHOD *bio; /* of tls.c, made with the context so that there is no global one */
    atomic_uint references;
    int64_t expiry;            /* see tls_context_expiry() */
    struct log_limit failures; /* of handshakes */
    bool server;
    size_t (*plain)(const uint8_t *bytes, size_t n, char *out, size_t cap); /* see tls_options */
    unsigned char alpn[64]; /* as on the wire: a length byte before each name */
    unsigned alpn_n;
};

enum { TLS_NEW, TLS_HANDSHAKE, TLS_OPEN, TLS_CLOSING, TLS_ENDING, TLS_STATES }; /* see tls.c */

struct tls {
    struct stream stream;
    struct stream *inner; /* NULL once it is gone */
    struct tls_context *context;
    SSL *ssl;
    struct output held;         /* ciphertext from earlier, before `in` */
    const uint8_t *in;          /* the rest of what the inner stream just pushed */
    size_t in_n;                /* bytes at `in` */
    uint8_t *postponed;         /* `in` is a copy: this step of the handshake waits for its turn */
    char *names;                /* see tls_stream_names(); NULL: not asked for yet */
    struct output out;          /* plaintext */
    struct loop_task write;     /* in LOOP_STAGE_STREAM */
    struct loop_task read;      /* at a turn's start, after a pause */
    struct loop_task free_task; /* in LOOP_STAGE_FREE */
    struct loop_timer timer;    /* a server's handshake; CLOSING */
    struct sm sm;
    char *failure; /* words, or NULL */
    enum err reason;
    bool paused;
    bool inner_paused;
    bool peer_ended; /* the peer's close_notify was seen */
    bool above_high;
    bool flush_wanted;
    bool rejected;   /* see tls_stream_was_rejected() */
    bool input_seen; /* by the peer */
};

/* tls.c's methods, put into a new table. NULL: out of memory. */
BIO_METHOD *tls_bio_method(void);

/* Takes this thread's OpenSSL errors off the queue; the words of the first, or `fallback`. Static text. */
const char *tls_take_error_text(const char *fallback);

/* See tls_stream_names(); NULL: out of memory, or none. The caller's. */
char *tls_certificate_names(X509 *certificate);

/* --- diagnose.c --- */

enum tls_file { TLS_FILE_CERTIFICATE, TLS_FILE_KEY, TLS_FILE_CA };

/* Why OpenSSL could not load this file, and the fix; NULL if its format looks right. Static text. Allocates nothing. */
const char *tls_diagnose_file(enum tls_file type, const char *path);

/* --- handshake.c --- */

/* Marks a server's handshake as failed, and logs the peer and t->failure. */
void tls_report_rejection(struct tls *t);

/* Whether the client's first bytes, at t->in, are no TLS; it was answered in its own protocol then. */
bool tls_reject_plaintext(struct tls *t);

/* Whether this step of the handshake has to wait for a later turn; what is at t->in is kept. */
bool tls_postpone_handshake(struct tls *t);

/* Such a step is taken, or will not be. */
void tls_free_postponed_input(struct tls *t);

/* Which name the server's certificate must have. False: out of memory, or a name that is none. Then no certificate fits it. */
bool tls_expect_name(SSL *ssl, struct str server_name);
