/*
 * Blocking requests to a store, for commands that run with --store instead of an agent. The results have the
 * JSON shape of the agent's responses. Runs on the main thread; direct_close() frees the handle.
 */
#pragma once

#include "core/peer_message.h"
#include "electctl/request.h"
#include "election.h"
#include "store/store.h"

struct direct;

/* How a command uses the store. Only DIRECT_WRITE initializes a store that is still empty. */
enum direct_access {
    DIRECT_WRITE,
    DIRECT_CHANGE,     /* writes one election of an existing store */
    DIRECT_CHANGE_ALL, /* writes any number of elections */
    DIRECT_READ,
    DIRECT_READ_ALL /* reads any number of elections; DIRECT_READ reads only one */
};

/*
 * Opens the store and waits up to 5 seconds for it to become available. An unavailable store is not an error
 * here. Instead, each later request fails with the cause.
 */
enum err direct_open(struct direct **out, const struct invocation *invocation,
                     const struct election_config *config, enum direct_access access, struct error *error);
void direct_close(struct direct *direct);

/* True if a request has found data. If none has, it scans a Redis store that has no ID. */
bool direct_has_data(struct direct *direct);
/* True if nothing is stored at this URL and key prefix. It can scan, like direct_has_data(). */
bool direct_is_missing(struct direct *direct);
/* Explains a missing store on standard error, at most once. It never scans. */
void direct_warn_if_missing(struct direct *direct);

/* Waits briefly for the store's ID. Returns false if the store is unavailable. The ID is empty if the store has none yet. */
bool direct_store_id(struct direct *direct, char out[STORE_ID_BYTES]);

/* Copies the IDs of the servers in use (see struct store_metrics). The caller zeroes `out`. */
void direct_server_ids(struct direct *direct, uint64_t out[STORE_SERVERS_MAX]);

/*
 * Executes an election request directly on the store. This is the counterpart of request_election(), which
 * sends the request to an agent. All members of `fields` except drain_ms are ignored.
 */
void direct_election(struct direct *direct, const struct election_request *request,
                     const struct agent_request_fields *fields, struct ctl_response *response);

/* The response is {"standby": [NAME, ...]}, with the agent names whose stored state is standby. */
void direct_list_standby(struct direct *direct, struct ctl_response *response);
/* Stores "active" or "standby" for the agents with this name. */
void direct_set_standby(struct direct *direct, const char *name, const char *state,
                        struct ctl_response *response);

/* The callbacks of struct store_options. They run during requests and direct_wait(). */
struct direct_observer {
    void (*on_event)(struct direct_observer *observer, const struct election_event *event);
    void (*on_lagged)(struct direct_observer *observer, struct str kind, struct str election);
};

/* Sets the observer, or removes it if NULL. Returns the previous one. */
struct direct_observer *direct_observe(struct direct *direct, struct direct_observer *observer);
/* Lets the store work for `ms`, and returns whether it is available. */
bool direct_wait(struct direct *direct, int64_t ms);

/* --- for concurrent requests, which make progress while any blocking function runs --- */

struct loop *direct_loop(struct direct *direct);
/* Like store_submit(). The request must be valid. */
void direct_submit(struct direct *direct, struct election_request *request);
/* Replaces `response` with the result. Call it from the request's `done`. */
void direct_convert_result(struct direct *direct, const struct election_request *request,
                           struct ctl_response *response);
/* Drops the message if the store is known to be unavailable. */
void direct_publish(struct direct *direct, const struct peer_message *message);
