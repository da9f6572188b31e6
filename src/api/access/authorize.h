/*
 * Authentication and authorization of requests. All functions run on the request's worker thread. Each worker
 * holds its own reference to the rules.
 */
#pragma once

#include "api/call/call.h"

/* Each of the next four checks sends the error response itself before it returns false. */

/* Authenticates the caller and records it in the exchange. */
bool authorize_caller(struct api_worker *worker, struct exchange *ex);
/*
 * Requires a client certificate if the main port does. The admin port cannot require one in its TLS
 * handshake, because probes have none.
 */
bool authorize_admin_port(struct api_worker *worker, struct exchange *ex);
/* Rejects changes requested by a web page of another origin. */
bool authorize_origin(struct api_worker *worker, struct exchange *ex);
/* Checks the caller's role for a decoded request. */
bool authorize_call(struct api_call *call);

/* Returns whether the caller may observe this election. "*" stands for all kinds or elections. */
bool authorize_view(const struct api_call *call, struct str kind, struct str election);

/* Like authorize_view(), for an HTTP request that is not a call, such as the metrics page. */
bool authorize_exchange_view(const struct api_worker *worker, const struct exchange *ex, struct str kind,
                             struct str election);

/* Writes the caller's identity for the log: the name of its token or certificate, or "anonymous". */
void authorize_identity(const struct api_call *call, char out[AUTH_SHOWN_BYTES]);

/*
 * Returns the key of the caller's quotas: a hash of its bearer token, else of its certificate, else of its
 * address.
 */
uint64_t authorize_caller_key(const struct exchange *ex);

/* Writes the audit record of a completed call. */
void authorize_audit(const struct api_call *call, enum err err);

/* Takes ownership of new rules (NULL allows everything) and aborts long-lived calls that they do not allow. */
void authorize_set_rules(struct api_worker *worker, struct auth *auth, bool bind);
