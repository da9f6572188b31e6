/*
 * Runs the campaigns for one election in order, within one worker thread. Only the first campaign in the
 * queue (the head) sends commands.
 *
 * A campaign that arrived before the head sent any command can reuse the head's result. If the head loses,
 * that campaign loses too. If the head wins, that campaign wins too, provided that both have the same
 * candidate.
 */
#include "store/redis/quorum/internal.h"

static struct attempt *find_head(const struct quorum *q, const struct attempt *a, uint64_t hash)
{
    for (struct map_node *n = map_first(&q->queue_heads, hash); n != NULL; n = map_next(n, hash)) {
        struct attempt *head = CONTAINER_OF(n, struct attempt, map_node);
        if (str_eq(head->names.election, a->names.election) && str_eq(head->names.kind, a->names.kind)) {
            return head;
        }
    }
    return NULL;
}

static uint64_t queue_hash(const struct quorum *q, const struct attempt *a)
{
    return str_hash(a->names.election, a->names.hash ^ q->seed);
}

static void become_head(struct quorum *q, struct attempt *a)
{
    map_add(&q->queue_heads, &a->map_node, queue_hash(q, a));
    a->is_queue_head = true;
    a->is_queued = true;
    QUEUE_PUSH(&q->startable, a, queue_next);
}

/*
 * Returns true if a new campaign may reuse the result of `head`, the first campaign in the queue (I24). That
 * result must not predate the new campaign, so `head` must not yet have sent any command of its first round.
 */
static bool can_share_result(const struct quorum *q, const struct attempt *head)
{
    enum phase phase = attempt_phase(head);
    bool first =
        phase == PHASE_QUEUED || phase == PHASE_SET || (phase == PHASE_RENEW && head->started_with_renew);
    return first && attempt_is_unsent(q, head);
}

void campaign_queue_enter(struct quorum *q, struct attempt *a)
{
    struct attempt *head = find_head(q, a, queue_hash(q, a));
    if (head == NULL) {
        become_head(q, a);
        return;
    }
    a->is_queued = true;
    a->shares_result = can_share_result(q, head);
    QUEUE_PUSH(&head->waiters, a, queue_next);
}

void campaign_queue_leave(struct quorum *q, struct attempt *a)
{
    if (!a->is_queue_head) {
        return;
    }
    a->is_queue_head = false;
    map_remove(&q->queue_heads, &a->map_node);
    struct attempt *next = a->waiters.head;
    struct attempt *last = a->waiters.tail;
    a->waiters.head = NULL;
    /* skip campaigns that completed while they were waiting */
    while (next != NULL && next->request == NULL) {
        struct attempt *completed = next;
        next = completed->queue_next;
        completed->is_queued = false;
        attempt_release_if_done(q, completed);
    }
    if (next != NULL) {
        next->waiters.head = next->queue_next;
        next->waiters.tail = last;
        become_head(q, next);
    }
}
