/* A command that asks agents, from its first question to its exit code. */
#pragma once

#include "electctl/direct.h"
#include "electctl/output.h"

struct inquiry {
    const struct call *call;
    const char *kind;
    struct request_client agent;
    struct direct *direct; /* used instead of `agent`; may be NULL */
    struct agent_request_fields fields;
    struct response answer;
};

/* `more_ms`: for which the agent may take its time, besides what a question takes. That the address is none, is told by the first
 * question. */
void inquiry_begin(struct inquiry *inquiry, const struct call *call, int64_t more_ms);

/* The same for a command that only reads, and so must not create a store. */
void inquiry_begin_reading(struct inquiry *inquiry, const struct call *call);

/* Begins an inquiry and lists all jobs. On success, inquiry->answer.json is {"jobs": [...]}, as in ListJobs. Prints nothing. */
enum err inquiry_begin_jobs(struct inquiry *inquiry, const struct call *call);

/* Describes the response's `blocked` and `blocked_for`. Returns an empty string if nothing blocks the election. */
#define BLOCK_TEXT_BYTES 200
const char *inquiry_block_text(const struct response *answer, char out[BLOCK_TEXT_BYTES]);

/* Sends a request to the agent and reports a failure. `body` may be NULL. */
enum outcome inquiry_ask(struct inquiry *inquiry, const char *method, const char *path, const char *body);

/* Submits a request for the election that the first argument names, to the agent or the store. Prints nothing. */
enum err inquiry_submit(struct inquiry *inquiry, struct election_request request);

int inquiry_end(struct inquiry *inquiry, enum outcome outcome);
