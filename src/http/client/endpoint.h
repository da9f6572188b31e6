/* Where servers are, as people write it. Deciding code. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"

#define HTTP_ENDPOINTS_MAX 16
#define HTTP_HOST_BYTES    256

struct http_endpoint {
    char host[HTTP_HOST_BYTES]; /* or "unix:/path", with port 0 */
    uint16_t port;
    bool tls;
};

/* host:port, http://host:port, https://host:port or unix:/path, separated by commas. `port` is that of a host without scheme
 * and port; 0: it must say one. EA_CONFIG: which is none, and why, without what may be a secret. */
enum err http_endpoints_parse(struct http_endpoint endpoints[HTTP_ENDPOINTS_MAX], unsigned *n,
                              struct str list, uint16_t port, struct error *error) EA_MUST_CHECK;

/* Adds "host:port", "[::1]:port" or "unix:/path". */
void http_endpoint_format(const struct http_endpoint *endpoint, struct buf *out);
