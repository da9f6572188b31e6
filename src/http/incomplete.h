/*
 * Bounds the memory of requests that have not arrived completely. Timeouts alone cannot, because a client
 * needs no credentials and only a few bytes to start a request. A stream of gRPC messages counts until its
 * first message is complete. An HTTP/2 request counts again if it has to wait for a client that does not read.
 *
 * Each server owns one struct http_incomplete. Internal to http/; use only on the loop's thread.
 */
#pragma once

#include "base/log_limit.h"
#include "http/conn.h"

/* The approximate memory of a request without its headers and body. */
#define HTTP_INCOMPLETE_BASE_BYTES ((size_t)3 * 1024)
/* If a connection already has this many incomplete requests, further ones are bulk requests. */
#define HTTP_INCOMPLETE_BULK 4
/* Until it has this age, an ordinary request is refused only after all bulk requests. */
#define HTTP_INCOMPLETE_GRACE_US 1000000

struct http_incomplete {
    struct list ordinary; /* Both lists hold exchanges, oldest first. */
    struct list bulk;
    size_t bytes;
    struct log_limit log_limit;
};

struct http_incomplete *http_server_incomplete(struct http_server *server);

/* Starts counting a request, or updates its size. `buffered` is the size of its headers and body so far. */
void http_incomplete_track(struct http_conn *conn, struct exchange *ex, size_t buffered);

/* Stops counting a request. Does nothing if it is not counted. */
void http_incomplete_forget(struct exchange *ex);

/* Refuses requests until the rest fit in the limit. Must not be called from a handler or from nghttp2. */
void http_incomplete_enforce(struct http_server *server);
