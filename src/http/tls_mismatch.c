/*
 * What a client is told that speaks plain text where TLS is expected, or TLS where plain text is. One of HTTP/2 is answered in HTTP/1.1, too: clients of gRPC
 * then give up at once and say what they got, while a GOAWAY makes them connect again and again until their deadline.
 */
#include <stdatomic.h>
#include <stdio.h>

#include "base/log.h"
#include "http/conn.h"

/* A client of TLS begins with a record that is a handshake, and in it a ClientHello, which up to its random bytes is so long
 * (RFC 8446, 4.1.2 and 5.1). */
#define HELLO_BYTES 43

bool http_reject_tls(struct stream *stream, const uint8_t *bytes, size_t n)
{
    /* Fatal, "protocol version": none is spoken here (RFC 8446, 6.2). */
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

size_t http_answer_plain(const uint8_t *bytes, size_t n, char *out, size_t cap)
{
    static const char body[] =
        "{\"code\":\"INVALID\",\"message\":\"this port requires TLS; use https://\"}\n";
    if (bytes[0] < 'A' || bytes[0] > 'Z') {
        return 0; /* neither a method nor the preface of HTTP/2 */
    }
    int length = snprintf(out, cap,
                          "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json; charset=utf-8\r\n"
                          "content-length: %zu\r\nconnection: close\r\n\r\n%s",
                          sizeof body - 1, body);
    return length > 0 && (size_t)length < cap ? (size_t)length : 0;
}
