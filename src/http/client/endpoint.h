/* Parses and formats server addresses, in memory that the caller owns. Performs no I/O; any thread. */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"

#define HTTP_ENDPOINTS_MAX 16
#define HTTP_HOST_BYTES    256

struct http_endpoint {
    char host[HTTP_HOST_BYTES]; /* A host name or IP address, or "unix:/path" if `port` is 0. */
    uint16_t port;
    bool tls;
};

/*
 * Parses a comma-separated list of host:port, http://host:port, https://host:port or unix:/path.
 *
 * `port` is the default port for entries without a scheme. If `port` is 0, such entries must specify a port.
 *
 * Returns EA_CONFIG for an invalid entry. The error message quotes the entry but omits any password in it.
 */
enum err http_endpoints_parse(struct http_endpoint endpoints[HTTP_ENDPOINTS_MAX], unsigned *n,
                              struct str list, uint16_t port, struct error *error);

/* Appends "host:port", "[::1]:port" or "unix:/path". */
void http_endpoint_format(const struct http_endpoint *endpoint, struct buf *out);
