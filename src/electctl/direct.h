/* Blocking requests to a store, without an agent. The results have the JSON shape of the agent's responses. */
#ifndef EA_ELECTCTL_DIRECT_H
#define EA_ELECTCTL_DIRECT_H

#include "electctl/request.h"
#include "election.h"

struct direct;

/* Waits up to 5 seconds for the store. If it is still unavailable then, each request reports the cause. */
enum err direct_open(struct direct **out, const struct call *call, const struct election_config *config,
                     struct error *error) EA_MUST_CHECK;
void direct_close(struct direct *direct);

/* Like request_election(). Of the fields, only drain_ms applies. */
void direct_election(struct direct *direct, const struct election_request *request,
                     const struct remote_fields *fields, struct response *answer);

#endif
