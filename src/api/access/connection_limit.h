/*
 * Enforces limits.connections and limits.caller_connections. A few connections over a limit are accepted
 * for one request, so that probes, renewals and resignations succeed and other requests get an error that
 * names the limit. Further connections are closed.
 */
#pragma once

#include "api/call/worker.h"

/* See api_enter() and api_leave(). */
bool connection_limit_acquire(struct api_worker *worker, uint64_t caller_key, struct http_caller *connection);
void connection_limit_release(const struct api_worker *worker, const struct http_caller *connection);

/* The caller of this request is known, by a token or a certificate: its connection counts for it from now on, not for an address. */
void connection_limit_identify(struct api_worker *worker, struct exchange *ex, uint64_t caller_key);
