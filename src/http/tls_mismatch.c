/*
 * Error responses for clients that send plaintext to a TLS port, or TLS to a plaintext port.
 *
 * Plaintext HTTP/2 clients also get an HTTP/1.1 response. gRPC clients then fail immediately and report what
 * they received, whereas a GOAWAY would make them reconnect until their deadline.
 */
#include <stdatomic.h>
#include <stdio.h>

#include "base/log.h"
#include "http/conn.h"

/*
 * The minimum size of a TLS handshake record with a ClientHello, up to the end of its random bytes (RFC 8446,
 * 4.1.2 and 5.1).
 */
#define HELLO_BYTES 43

bool http_reject_tls(struct stream *stream, const uint8_t *bytes, size_t n)
{
    /* A TLS record with the fatal alert "protocol_version" (RFC 8446, 6.2). */
    static const uint8_t alert[] = {21, 3, 1, 0, 2, 2, 70};
    static atomic_bool logged;
    char client[64];
    if (n < HELLO_BYTES || bytes[0] != 22 || bytes[1] != 3 || bytes[5] != 1 || stream_is_tls(stream)) {
        return false;
    }
    if (!atomic_exchange_explicit(&logged, true, memory_order_relaxed)) {
        (void)stream_peer(stream, client, sizeof client);
        log_warning("http", "client attempted TLS on a plaintext port; further attempts are not logged",
                    LOG_TEXT("client", client));
    }
    stream_write(stream, alert, sizeof alert);
    stream_close(stream);
    return true;
}

size_t http_tls_required_response(const uint8_t *bytes, size_t n, char *out, size_t cap)
{
    static const char body[] =
        "{\"code\":\"INVALID\",\"message\":\"this port requires TLS; use https://\"}\n";
    if (bytes[0] < 'A' || bytes[0] > 'Z') {
        return 0; /* Not HTTP: both a method and the HTTP/2 preface start with an uppercase letter. */
    }
    int length = snprintf(out, cap,
                          "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json; charset=utf-8\r\n"
                          "content-length: %zu\r\nconnection: close\r\n\r\n%s",
                          sizeof body - 1, body);
    return length > 0 && (size_t)length < cap ? (size_t)length : 0;
}
