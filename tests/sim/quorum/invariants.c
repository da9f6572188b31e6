/*
 * Checks the quorum's internal invariants between calls. It visits every attempt, lease and node, so only the
 * simulation uses it. The numbers refer to src/store/redis/quorum/DESIGN.md.
 */
#include "invariants.h"

#include "store/redis/quorum/internal.h"

static void check_slot(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    HOLDS(q, I9, s->round <= a->round && (!s->in_flight || node_connected(node)));
    HOLDS(q, I10, !a->won || s->written == WRITE_NONE);
    HOLDS(q, I10, s->written != WRITE_CONFIRMED || !s->had_earlier_lease);
    HOLDS(q, I14, s->refill == REFILL_NONE || a->expected_token != 0);
    HOLDS(q, I15, !s->repair_accepted || s->repair_sent || s->refill != REFILL_NONE);
}

static void check_attempt(const struct quorum *q, const struct attempt *a)
{
    bool over = attempt_phase(a) == PHASE_DONE;
    HOLDS(q, I25, over == (a->request == NULL));
    HOLDS(q, I25, over || wheel_started(&a->timer));
    HOLDS(q, I9, a->link.prev->next == &a->link);
    HOLDS(q, I24, !a->is_coalescable || (a->request != NULL && !a->is_queue_head));
    HOLDS(q, I24, a->waiters.head == NULL || a->is_queue_head);
    HOLDS(q, I1, a->n_tried <= QUORUM_CLAIMS_MAX);
    for (unsigned i = 1; i < a->n_tried; i++) {
        HOLDS(q, I1, a->tried[i].token > a->tried[i - 1].token);
    }
    for (unsigned i = 0; i < q->n; i++) {
        HOLDS(q, I9, a->slots[i].cmd.node == i);
        check_slot(q, a, &a->slots[i]);
    }
}

static void check_attempts(const struct quorum *q)
{
    uint64_t n = 0;
    uint64_t blocked = 0;
    uint64_t undos = 0;
    for (const struct attempt *a = attempt_next(q, NULL); a != NULL; a = attempt_next(q, a)) {
        check_attempt(q, a);
        n++;
        blocked += attempt_phase(a) == PHASE_BLOCKED ? 1 : 0;
        undos += a->undo_counted ? 1 : 0;
    }
    HOLDS(q, I25,
          n == q->n_attempts && blocked == q->n_blocked && q->completed.head == NULL && q->finished == NULL);
    HOLDS(q, I10, undos == q->n_undos && undos <= q->options.undos_max);
}

static void check_node(const struct quorum *q, const struct node *node)
{
    enum quorum_node_state state = node_state(node);
    HOLDS(q, I9, !node->in_flight || node_connected(node));
    HOLDS(q, I21, node->poll_number <= q->poll_number && node->recovering_since_poll <= q->poll_number);
    HOLDS(q, I21, state != QUORUM_NODE_RECOVERING || (node->marker.exists && node->marker.nonce != 0));
    HOLDS(q, I21, state != QUORUM_NODE_READY || (node->marker.exists && node->marker.nonce == 0));
    HOLDS(q, I22, !node->is_resynced || state != QUORUM_NODE_RECOVERING || node->recovering_since.us != 0);
    HOLDS(q, I20,
          state == QUORUM_NODE_READY || !node->has_verified || node->confirmed_ceiling > 0 ||
              node->confirmed_term_ms > 0);
}

static void check_known_leases(const struct quorum *q)
{
    uint64_t n_under_replicated = 0;
    for (struct list *at = q->under_replicated.next; at != &q->under_replicated; at = at->next) {
        const struct known_lease *lease = CONTAINER_OF(at, struct known_lease, link);
        HOLDS(q, I19, lease->missing_nodes != 0 && at->next->prev == at && lease->claim.token != 0);
        n_under_replicated++;
    }
    HOLDS(q, I19,
          n_under_replicated == q->n_under_replicated && q->known_leases.nodes <= q->known_leases_max);
}

void quorum_check(const struct quorum *q)
{
    HOLDS(q, I20, !q->is_verifying || q->verifying_seq <= q->seq);
    HOLDS(q, I23, q->hlc.last < HLC_LIMIT);
    check_attempts(q);
    check_known_leases(q);
    for (unsigned i = 0; i < q->n; i++) {
        check_node(q, &q->nodes[i]);
    }
}
