/* Blocking requests to a store, without an agent. The results have the JSON shape of the agent's responses. */
#pragma once

#include "electctl/request.h"
#include "election.h"
#include "store/store.h"

struct direct;

/* Reading never creates a store. */
enum direct_access {
    DIRECT_WRITE,
    DIRECT_READ,
    DIRECT_READ_ALL /* also other elections than the configured one */
};

/* Waits up to 5 seconds for the store. If it is still unavailable then, each request reports the cause. */
enum err direct_open(struct direct **out, const struct invocation *invocation,
                     const struct election_config *config, enum direct_access access,
                     struct error *error) EA_MUST_CHECK;
void direct_close(struct direct *direct);

/* Waits briefly for the store's ID. Returns false if the store is unavailable. The ID is empty if the store has none yet. */
bool direct_store_id(struct direct *direct, char out[STORE_ID_BYTES]);

/* Like request_election(). Of the fields, only drain_ms applies. OP_LIST_CHECKPOINTS returns jobs, with a cursor as page token. */
void direct_election(struct direct *direct, const struct election_request *request,
                     const struct agent_request_fields *fields, struct ctl_response *response);
