/* A command that asks agents, from its first question to its exit code. */
#pragma once

#include "electctl/direct.h"
#include "electctl/output.h"

struct ctl_session {
    const struct invocation *invocation;
    const char *kind;
    struct request_client agent;
    struct direct *direct; /* used instead of `agent`; may be NULL */
    struct agent_request_fields fields;
    struct ctl_response response;
};

/* `extra_timeout_ms`: for which the agent may take its time, besides what a question takes. That the address is none, is told by the first
 * question. */
void session_open(struct ctl_session *session, const struct invocation *invocation, int64_t extra_timeout_ms);

/* The same for a command that only reads, and so must not create a store. */
void session_open_read_only(struct ctl_session *session, const struct invocation *invocation);

/* Begins an inquiry and lists all jobs. On success, inquiry->answer.json is {"jobs": [...]}, as in ListJobs. Prints nothing. */
enum err session_open_jobs(struct ctl_session *session, const struct invocation *invocation);

/* Describes the response's `blocked` and `blocked_for`. Returns an empty string if nothing blocks the election. */
#define BLOCK_TEXT_BYTES 200
const char *describe_block(const struct ctl_response *response, char out[BLOCK_TEXT_BYTES]);

/* Sends a request to the agent and reports a failure. `body` may be NULL. */
enum outcome session_send(struct ctl_session *session, const char *method, const char *path,
                          const char *body);

/* Submits a request for the election that the first argument names, to the agent or the store. Prints nothing. */
enum err session_submit(struct ctl_session *session, struct election_request request);

int session_close(struct ctl_session *session, enum outcome outcome);
