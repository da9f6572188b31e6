/*
 * Enforces limits.connections and limits.caller_connections. A few spare connections over a limit are
 * accepted for one request, so that probes, renewals and resignations succeed and other requests get an error
 * that names the limit. Further connections are closed.
 *
 * The HTTP server owns each connection's record. Call these functions on the connection's worker thread.
 */
#pragma once

#include "api/call/worker.h"

/*
 * Count a new connection against the limits, and release it when it closes. Acquiring returns false if the
 * connection must be closed without a response.
 */
bool connection_limit_acquire(struct api_worker *worker, uint64_t caller_key, struct http_caller *connection);
void connection_limit_release(const struct api_worker *worker, const struct http_caller *connection);

/*
 * Call once a token or certificate has identified the caller. From then on, the connection counts against
 * that caller instead of its address.
 */
void connection_limit_identify(struct api_worker *worker, struct exchange *ex, uint64_t caller_key);
