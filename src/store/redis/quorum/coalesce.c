/*
 * Serves several identical reads or renewals with one attempt. A new request can join an attempt only before
 * the attempt has sent any command. Redis therefore executes the commands after all of the requests arrived,
 * so the result is current for each of them. Joined renewals share one RENEW round and one operation ID (I3).
 */
#include "store/redis/quorum/internal.h"

/* The maximum difference between the deadlines of requests that are coalesced. */
#define DEADLINE_DIFFERENCE_MAX_US 100000

static uint64_t coalesce_hash(const struct quorum *q, const struct election_request *request)
{
    return str_hash(request->election, str_hash(request->kind, q->seed)) + (uint64_t)request->op;
}

/*
 * Returns true if the attempt is in its first round and has sent no command yet. A new request must not join
 * in a later round, because the result could then depend on a write from before the request arrived.
 */
static bool can_share_result(const struct quorum *q, const struct attempt *a)
{
    return a->round <= 1 && attempt_is_unsent(q, a);
}

static bool is_equal(const struct election_request *a, const struct election_request *b)
{
    bool same = a->op == b->op && str_eq(a->election, b->election) && str_eq(a->kind, b->kind);
    bool same_renewal = str_eq(a->candidate, b->candidate) && a->term_ms == b->term_ms &&
                        a->token == b->token && str_eq(a->metadata, b->metadata);
    return same && (a->op != OP_RENEW || same_renewal);
}

void coalesce_open(struct quorum *q, struct attempt *a)
{
    a->is_coalescable = true;
    map_add(&q->coalescable, &a->map_node, coalesce_hash(q, a->request));
}

void coalesce_close(struct quorum *q, struct attempt *a)
{
    if (a->is_coalescable) {
        a->is_coalescable = false;
        map_remove(&q->coalescable, &a->map_node);
    }
}

bool coalesce_request(struct quorum *q, struct election_request *request)
{
    uint64_t hash = coalesce_hash(q, request);
    for (struct map_node *n = map_first(&q->coalescable, hash); n != NULL; n = map_next(n, hash)) {
        struct attempt *a = CONTAINER_OF(n, struct attempt, map_node);
        if (!is_equal(a->request, request)) {
            continue;
        }
        if (!can_share_result(q, a)) { /* I24: the result could predate this request */
            coalesce_close(q, a);
            return false;
        }
        /*
         * Join only if the attempt's deadline is earlier than this request's deadline, by at most
         * DEADLINE_DIFFERENCE_MAX_US.
         */
        struct mono latest = mono_add_ms(q->now.mono, q->options.operation_timeout_ms);
        int64_t later_us = mono_sub(mono_min(request->deadline, latest), a->deadline) - QUORUM_TIMER_US;
        if (later_us < 0 || later_us > DEADLINE_DIFFERENCE_MAX_US) {
            continue;
        }
        HOLDS(q, I24, attempt_is_unsent(q, a) && (a->term_ms == request->term_ms || a->ops == &read_ops));
        request->next = a->request->next;
        a->request->next = request;
        return true;
    }
    return false;
}
