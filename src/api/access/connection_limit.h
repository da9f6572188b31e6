/*
 * Enforces limits.connections and limits.caller_connections. When a limit is reached, the agent still accepts
 * a few spare connections, each for one request. Probes, renewals and resignations succeed on a spare
 * connection. Other requests get an error that names the limit. When the spare connections are used up, new
 * connections are closed.
 *
 * The HTTP server owns each connection's struct http_caller. Call these functions on the connection's worker
 * thread.
 */
#pragma once

#include "api/call/worker.h"

/*
 * Counts a new connection against the limits. Returns false if the connection must be closed without a
 * response. If the result is true, call connection_limit_release() when the connection closes.
 */
bool connection_limit_acquire(struct api_worker *worker, uint64_t caller_key, struct http_caller *connection);
void connection_limit_release(const struct api_worker *worker, const struct http_caller *connection);

/*
 * Call once a token or certificate has identified the caller. From then on, the connection counts against
 * that caller instead of its address.
 */
void connection_limit_identify(struct api_worker *worker, struct exchange *ex, uint64_t caller_key);
