/*
 * The line before an election. Campaigns for one election inside this agent are served in order: the head of the line works,
 * the others wait. If they came before its commands were sent they share its loss, and its success if they are
 * of the same candidate.
 */
#include "store/redis/quorum/internal.h"

static struct attempt *find_head(const struct quorum *q, const struct attempt *a, uint64_t hash)
{
    for (struct map_node *n = map_first(&q->heads, hash); n != NULL; n = map_next(n, hash)) {
        struct attempt *head = CONTAINER_OF(n, struct attempt, node);
        if (str_eq(head->names.election, a->names.election) && str_eq(head->names.kind, a->names.kind)) {
            return head;
        }
    }
    return NULL;
}

static uint64_t line_hash(const struct quorum *q, const struct attempt *a)
{
    return str_hash(a->names.election, a->names.hash ^ q->seed);
}

static void become_head(struct quorum *q, struct attempt *a)
{
    map_add(&q->heads, &a->node, line_hash(q, a));
    a->head = true;
    a->queued = true;
    a->waiter_next = NULL;
    *q->starts_end = a;
    q->starts_end = &a->waiter_next;
}

/* I24: it is in its first round (sets; looks, if it may lead already), or the first of another try, and nothing of that
 * can have reached a node yet. */
static bool takes_company(const struct quorum *q, const struct attempt *head)
{
    enum phase phase = attempt_phase(head);
    bool first = phase == PHASE_QUEUED || phase == PHASE_SET || (phase == PHASE_LOOK && head->hinted);
    return first && attempt_is_unsent(q, head);
}

void campaign_enter(struct quorum *q, struct attempt *a)
{
    struct attempt *head = find_head(q, a, line_hash(q, a));
    if (head == NULL) {
        become_head(q, a);
        return;
    }
    a->queued = true;
    a->joined = takes_company(q, head);
    if (head->waiters == NULL) {
        head->waiters = a;
    } else {
        head->waiters_last->waiter_next = a;
    }
    head->waiters_last = a;
}

void campaign_leave(struct quorum *q, struct attempt *a)
{
    if (!a->head) {
        return;
    }
    a->head = false;
    map_remove(&q->heads, &a->node);
    struct attempt *next = a->waiters;
    struct attempt *last = a->waiters_last;
    a->waiters = NULL;
    while (next != NULL && next->request == NULL) { /* answered while it waited */
        struct attempt *gone = next;
        next = gone->waiter_next;
        gone->queued = false;
        attempt_settle(q, gone);
    }
    if (next != NULL) {
        next->waiters = next->waiter_next;
        next->waiters_last = last;
        become_head(q, next);
    }
}
