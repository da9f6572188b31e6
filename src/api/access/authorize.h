/*
 * Authentication and authorization of requests. All functions run on the request's worker thread. Each worker
 * holds its own reference to the rules.
 */
#pragma once

#include "api/call/call.h"

/*
 * Authenticates the caller and records it in the exchange. On failure, sends the error response and returns
 * false.
 */
bool authorize_caller(struct api_worker *worker, struct exchange *ex);
/*
 * Checks a request on the admin port. If the main port requires a client certificate and this request has
 * none, sends an error response and returns false. The admin port cannot require a certificate in its TLS
 * handshake, because health probes have none.
 */
bool authorize_admin_port(struct api_worker *worker, struct exchange *ex);
/*
 * Protects against cross-site request forgery. If a browser sent a modifying request (such as POST) from a
 * page of another origin, sends an error response and returns false.
 */
bool authorize_origin(struct api_worker *worker, struct exchange *ex);
/*
 * Protects against DNS rebinding, by which a web page reaches a loopback port under its own host name. If a
 * request that needs no credentials has such a Host header, sends an error response and returns false.
 */
bool authorize_host(struct api_worker *worker, struct exchange *ex);
/*
 * Checks that the caller has the role that the decoded request needs. If not, fails the call and returns
 * false.
 */
bool authorize_call(struct api_call *call);

/* Returns whether the caller may observe this election. "*" stands for all kinds or elections. */
bool authorize_view(const struct api_call *call, struct str kind, struct str election);

/* Returns whether the caller may campaign in this election under some candidate name. */
bool authorize_campaign(const struct api_call *call, struct str kind, struct str election);

/* Like authorize_view(), for an HTTP request that is not a call, such as the metrics page. */
bool authorize_exchange_view(const struct api_worker *worker, const struct exchange *ex, struct str kind,
                             struct str election);

/* Writes the caller's identity for the log: the name of its token or certificate, or "anonymous". */
void authorize_identity(const struct api_call *call, char out[AUTH_SHOWN_BYTES]);

/*
 * Returns the key under which the caller's quotas are counted. It is a hash of the first of these that the
 * caller has: a bearer token, a client certificate, or its address.
 */
uint64_t authorize_caller_key(const struct exchange *ex);

/* Writes the audit record of a completed call. */
void authorize_audit(const struct api_call *call, enum err err);

/*
 * Replaces the worker's rules with `auth`, and takes ownership of `auth`. NULL allows everything. Aborts each
 * long-lived call that the new rules forbid.
 */
void authorize_set_rules(struct api_worker *worker, struct auth *auth, bool bind);
