/* Authentication and authorization of requests. All functions run on the lane's thread. */
#pragma once

#include "api/call/call.h"

/* Each of these four checks has sent the error response if it returns false. */

/* Authenticates the caller and records it in the exchange. */
bool authorize_caller(struct api_worker *worker, struct exchange *ex);
/* Requires a client certificate if the main port does. The admin port's handshake cannot, because of probes. */
bool authorize_admin_port(struct api_worker *worker, struct exchange *ex);
/* Rejects changes requested by a web page of another origin. */
bool authorize_origin(struct api_worker *worker, struct exchange *ex);
/* Checks the caller's role for a decoded request. */
bool authorize_call(struct api_call *call);

/* Whether the caller may observe this election. "*" stands for all kinds or elections. */
bool authorize_view(const struct api_call *call, struct str kind, struct str election);

/* The same for a request that is not a call. */
bool authorize_exchange_view(const struct api_worker *worker, const struct exchange *ex, struct str kind,
                             struct str election);

/* The caller for the log: its token or certificate, or "anonymous". */
void authorize_identity(const struct api_call *call, char out[AUTH_SHOWN_BYTES]);

/* The key for the caller's quotas: a hash of its token, else of its certificate, else of its address. */
uint64_t authorize_caller_key(const struct exchange *ex);

/* Writes the audit record of a completed call. */
void authorize_audit(const struct api_call *call, enum err err);

/* Takes ownership of new rules (NULL allows everything) and aborts long-lived calls that they do not allow. */
void authorize_set_rules(struct api_worker *worker, struct auth *auth, bool bind);
