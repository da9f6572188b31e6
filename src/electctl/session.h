/*
 * A command's connection to the agents or, with --store, to the store. The command owns the struct, uses it
 * on the main thread, and ends it with session_close(). Each request replaces `response`.
 */
#pragma once

#include "electctl/direct/watch.h"
#include "electctl/output.h"

struct ctl_session {
    const struct invocation *invocation;
    const char *kind;
    struct request_client agent;
    struct direct *direct; /* if not NULL, requests go to the store instead of `agent` */
    enum direct_access access;
    struct agent_request_fields fields;
    struct ctl_response response;
};

/*
 * Opens a session. `extra_timeout_ms` is added to the timeout, for requests that wait at the agent. A failure
 * to open is reported by the first request.
 */
void session_open(struct ctl_session *session, const struct invocation *invocation, int64_t extra_timeout_ms);

/* Like session_open(), with the given access to a store. */
void session_open_for(struct ctl_session *session, const struct invocation *invocation,
                      int64_t extra_timeout_ms, enum direct_access access);

/* Like session_open(), for a command that only reads and so must not initialize an empty store. */
void session_open_read_only(struct ctl_session *session, const struct invocation *invocation);

/*
 * Lists all jobs, which needs DIRECT_READ_ALL or DIRECT_CHANGE_ALL. On success, session->response.json is
 * {"jobs": [...]}, as in ListJobs. Prints nothing.
 */
enum err session_list_jobs(struct ctl_session *session);

/*
 * Explains why no leader can be elected, from the response's `blocked` field or its disputed lease. Returns
 * an empty string if nothing blocks the election.
 */
#define BLOCK_TEXT_BYTES 200
const char *describe_block(const struct ctl_response *response, char out[BLOCK_TEXT_BYTES]);

/*
 * Reads a page of OP_LIST, or on a store also of OP_KINDS. `prefix` narrows the permission that an agent requires,
 * and the page can also contain other names. request->after must not point into the last response. Prints nothing.
 */
void session_read_page(struct ctl_session *session, const struct election_request *request,
                       struct str prefix);

/* These two require a session that has opened successfully. session_wait() runs its loop for `ms`. */
struct loop *session_loop(const struct ctl_session *session);
void session_wait(struct ctl_session *session, int64_t ms);

/* Sends an HTTP request to the agent, and prints the error if it fails. `body` may be NULL. */
enum outcome session_send(struct ctl_session *session, const char *method, const char *path,
                          const char *body);

/*
 * Submits a request to the agent or the store, by default for the election named by the command's first
 * argument. Prints nothing.
 */
enum err session_submit(struct ctl_session *session, struct election_request request);

/*
 * Like output_failure(), for a request that electctl made under a candidate name of its own. If
 * auth.bind_candidate has rejected that name, the message states the required role.
 */
enum outcome session_fail_as(const struct ctl_session *session, const char *candidate);

/* Runs direct_watch() in a session of its own, and prints the error if it fails. */
enum outcome session_watch_store(const struct invocation *invocation, struct election_name topic,
                                 direct_emit *emit, void *user);

int session_close(struct ctl_session *session, enum outcome outcome);
