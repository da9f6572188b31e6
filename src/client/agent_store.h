/* The elections of an agent as a store: what the engine asks goes there over HTTP (agent_client/agent_client.h). */
#pragma once

#include "agent_client/encode.h"
#include "net/tls/tls.h"
#include "store/driver.h"

/* store_options.own; needed during open only. */
struct agent_store_options {
    const char *servers; /* see http_client_options */
    const char *token;   /* NULL: none */
    struct tls_options tls;
    const char *server_name; /* NULL: the host */
    struct str kind;         /* the one election that is asked about; both outlive the store */
    struct str election;
};

/* One lease request and one checkpoint request at a time. Of a tenure that was granted `expires` says until when to believe in it. */
extern const struct store_ops agent_store_ops;

/* Sets the fields for the following lease requests. */
void agent_store_set_fields(struct store *store, struct agent_request_fields fields);

/* The successor that a renewal named, or an empty string. Valid during the request's `done`. */
const char *agent_store_successor(struct store *store);

/* Completes a pending campaign with EA_CANCELLED. The agent releases a lease that it could not deliver. */
void agent_store_cancel_campaign(struct store *store);

/* Asks for the ID of the agent's store. It then appears in store_status(). */
void agent_store_request_id(struct store *store);

/*
 * Asks what blocks the election, which a waiting campaign does not report. Does nothing if called more than once a second. `done`
 * receives store_options.user.
 */
void agent_store_request_block(struct store *store,
                               void (*done)(void *user, enum election_block block, struct mono until));
