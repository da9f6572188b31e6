/*
 * A store driver that forwards requests to election agents over HTTP, so that libelection's engine works the
 * same way with agents as with a direct store. The engine owns the store and calls it only on the loop's
 * thread.
 */
#pragma once

#include "agent_client/encode.h"
#include "net/tls/tls.h"
#include "store/driver.h"

/*
 * The driver's options, passed as store_options.driver_options. The struct itself only needs to stay valid
 * until the store has been opened.
 */
struct agent_store_options {
    const char *servers; /* agent addresses, in the format of http_client_options */
    const char *token;   /* bearer token; optional */
    struct tls_options tls;
    const char *server_name; /* name to verify in certificates; NULL selects the host name */
    /* `kind` and `election` identify the one election that this store serves. Both must outlive the store. */
    struct str kind;
    struct str election;
};

/*
 * The driver's operations. At most one lease request and one checkpoint request may be in flight. When a
 * lease is granted, its `expires` field is the lease deadline on this process's clock.
 */
extern const struct store_ops agent_store_ops;

/* Sets the agent-only request fields, such as the long-poll time, for all following requests. */
void agent_store_set_fields(struct store *store, struct agent_request_fields fields);

/*
 * An agent's response to a renewal can name a waiting candidate that has a better priority than the leader.
 * Returns that name, or an empty string if the response named none. The result is valid only during the
 * renewal's `done` callback.
 */
const char *agent_store_successor(struct store *store);

/* Returns true if the last lease request has failed, but an agent may have received it. */
bool agent_store_is_outcome_unknown(struct store *store);

/* Returns true if the agent has rejected the last lease request because of overload. */
bool agent_store_is_overloaded(struct store *store);

/* Cancels the pending lease request, which completes with EA_CANCELLED. */
void agent_store_cancel(struct store *store);

/* Requests the ID of the agent's store in the background. The ID then appears in store_status(). */
void agent_store_request_id(struct store *store);

/*
 * Fetches from the agent the reason why no leader can be elected, such as a hold-off. A campaign that is
 * waiting at the agent does not report that reason. Sends at most one request per second; additional calls
 * are ignored. `done` is called with store_options.user.
 */
void agent_store_request_block(struct store *store,
                               void (*done)(void *user, enum election_block block, struct mono until));
