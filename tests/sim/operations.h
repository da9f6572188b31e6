/* The table of operations in src/core/DESIGN.md as predicates, for the checks of sim and rsim. It shares no code with the product. */
#ifndef EA_SIM_OPERATIONS_H
#define EA_SIM_OPERATIONS_H

#include "core/request.h"

#define SIM_CLIENTS 6
#define SIM_NOBODY  SIM_CLIENTS

struct question {
    uint64_t id;
    unsigned client;
    unsigned incarnation; /* of the client: it crashes and comes back under its name */
    enum election_op op;
    unsigned election;
    unsigned candidate; /* clients are candidates */
    unsigned from;      /* SIM_NOBODY: no condition */
    uint64_t token;
    uint64_t past;
    int32_t term_ms;
    struct mono sent;
};

struct tenure_facts {
    uint64_t token;
    unsigned leader;
    struct mono expires;      /* as decided */
    struct mono told_expires; /* as somebody was promised */
    int32_t longest_ms;
    bool ended;
    bool told; /* to somebody, as a promise */
    bool end_told;
    bool uncovered; /* ended in a way that the promises leave to tokens (docs/guarantees.md) */
};

/* The result of a request while `active` is the lease, or NULL. A lost campaign is EA_HELD. */
static inline enum err operation_result(const struct question *question, const struct tenure_facts *active)
{
    bool is_leader = active != NULL && question->candidate == active->leader;
    bool token_matches = question->token == 0 || (active != NULL && question->token == active->token);
    bool from_matches = question->from == SIM_NOBODY || (active != NULL && question->from == active->leader);
    switch (question->op) {
    case OP_CAMPAIGN:
        return active == NULL || is_leader ? EA_OK : EA_HELD;
    case OP_RENEW:
    case OP_SET_CHECKPOINT:
        return active == NULL ? EA_NOT_FOUND : is_leader && token_matches ? EA_OK : EA_HELD; /* E3, E4 */
    case OP_RESIGN:
        return is_leader && token_matches ? EA_OK : EA_NOT_FOUND; /* E5 */
    case OP_HANDOVER:
        return from_matches && token_matches ? EA_OK : EA_HELD; /* E6 */
    case OP_GET:
        return active != NULL ? EA_OK : EA_NOT_FOUND;
    default:
        return EA_OK;
    }
}

/* E2. `question` is NULL if no request caused the end. */
static inline bool operation_may_end(const struct question *question, const struct tenure_facts *lease,
                                     enum election_action action, struct mono now)
{
    bool succeeds = question != NULL && operation_result(question, lease) == EA_OK;
    switch (action) {
    case ACTION_EXPIRED:
        return !mono_before(now, lease->expires);
    case ACTION_RESIGNED:
        return succeeds &&
               (question->op == OP_RESIGN || (question->op == OP_CAMPAIGN && lease->token <= question->past));
    case ACTION_HANDED_OVER:
        return succeeds && question->op == OP_HANDOVER;
    case ACTION_STEPPED_DOWN:
        return question == NULL && !lease->told;
    default:
        return false;
    }
}

#endif
