/*
 * Describes each node's part in a failed attempt, for the error message and the log. The descriptions affect no
 * decision. docs/operations/troubleshooting.md explains them.
 */
#include "store/redis/quorum/internal.h"

#define OWN_LEASE   "has this lease"
#define OTHER_LEASE "has another lease"
#define NO_LEASE    "has no lease"

/* Returns false for a command that reverts a write. Its reply does not explain why the attempt failed. */
static bool is_part_of_decision(enum quorum_verb verb)
{
    return verb != QUORUM_UNDO && verb != QUORUM_UNDO_HANDOVER && verb != QUORUM_UNDO_RENEW &&
           verb != QUORUM_TERM;
}

static const char *describe_success(const struct attempt *a, enum quorum_verb verb, uint64_t token)
{
    if (verb == QUORUM_RENEW) {
        return a->expected_token == 0 || token == a->expected_token ? OWN_LEASE : "has another token";
    }
    return verb == QUORUM_RESIGN ? "released the lease" : "accepted";
}

static const char *describe(const struct attempt *a, enum quorum_verb verb, const struct quorum_reply *reply)
{
    switch (reply->result) {
    case QUORUM_OK:
        return describe_success(a, verb, reply->token);
    case QUORUM_NEW:
        return "accepted";
    case QUORUM_NAME:
        return verb == QUORUM_READ                       ? "has a lease"
               : str_eq(reply->name, a->names.candidate) ? OWN_LEASE
                                                         : OTHER_LEASE;
    case QUORUM_OTHER:
        return OTHER_LEASE;
    case QUORUM_NO: /* the reply to CLAIM has no name */
        return verb == QUORUM_CLAIM ? "lost the reservation" : reply->name.n > 0 ? OTHER_LEASE : NO_LEASE;
    case QUORUM_NONE:
    case QUORUM_MISSING:
        return NO_LEASE;
    case QUORUM_UNCOMMITTED:
        return "has this lease without a token";
    case QUORUM_CHANGED:
        return "has another token";
    case QUORUM_LOW:
        return "has seen a higher token";
    case QUORUM_RECOVERING:
        return "may have lost data";
    case QUORUM_FAILED:
        return "returned an error";
    case QUORUM_LOST:
        return "connection lost before the reply";
    default:
        return "command not sent";
    }
}

void attempt_remember_reply(struct attempt *a, struct attempt_slot *s, const struct quorum_reply *reply)
{
    /* A resignation repeats RESIGN to raise the fence, and then finds the lease that it released missing. */
    if (is_part_of_decision(s->cmd.verb) && !s->released) {
        s->reply_text = describe(a, s->cmd.verb, reply);
        s->error_code = reply->result == QUORUM_FAILED ? reply->error_code : NULL;
    }
}

/* Returns a letter that is the same for all nodes that store the same candidate's lease. */
static char holder_letter(const struct attempt *a, const struct attempt_slot *s)
{
    unsigned first = 0;
    while (a->slots[first].name_hash != s->name_hash) {
        first++;
    }
    return (char)('A' + first);
}

void attempt_describe_nodes(const struct quorum *q, const struct attempt *a, struct quorum_node_report *out)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        out[i] = (struct quorum_node_report){
            .state = node_state(&q->nodes[i]),
            .reply = s->reply_text,
            .error_code = s->error_code,
            .is_pending = s->in_flight,
        };
        if (a->ops == &read_ops && s->name_hash != 0) {
            out[i].holder = holder_letter(a, s);
        }
    }
}
