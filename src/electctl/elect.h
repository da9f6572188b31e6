/* A command that asks agents, from its first question to its exit code. */
#ifndef EA_ELECTCTL_ELECT_H
#define EA_ELECTCTL_ELECT_H

#include "electctl/output.h"

struct inquiry {
    const struct call *call;
    const char *kind;
    struct request_client agent;
    struct direct *direct; /* used instead of `agent`; may be NULL */
    struct remote_fields fields;
    struct response answer;
};

/* `more_ms`: for which the agent may take its time, besides what a question takes. That the address is none, is told by the first
 * question. */
void inquiry_begin(struct inquiry *inquiry, const struct call *call, int64_t more_ms);

/* Sends a request to the agent and reports a failure. `body` may be NULL. */
enum outcome inquiry_ask(struct inquiry *inquiry, const char *method, const char *path, const char *body);

/* Submits a request for the election that the first argument names, to the agent or the store. Prints nothing. */
enum err inquiry_submit(struct inquiry *inquiry, struct election_request request);

int inquiry_end(struct inquiry *inquiry, enum outcome outcome);

#endif
