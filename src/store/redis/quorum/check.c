/* What must hold of a quorum between two calls, for tests: it walks through everything. The numbers are those of DESIGN.md. */
#include "store/redis/quorum/internal.h"

static void check_slot(const struct quorum *q, const struct attempt *a, const struct slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    HOLDS(q, I9, s->round <= a->round && (!s->out || node_connected(node)));
    HOLDS(q, I10, !a->won || s->held == HELD_NONE);
    HOLDS(q, I10, s->held != HELD_SURE || !s->had_tenure);
    HOLDS(q, I14, s->refill == REFILL_NOT || a->known != 0);
    HOLDS(q, I15, !s->mended || s->repaired || s->refill != REFILL_NOT);
}

static void check_attempt(const struct quorum *q, const struct attempt *a)
{
    bool over = attempt_phase(a) == PHASE_OVER;
    HOLDS(q, I25, over == (a->request == NULL));
    HOLDS(q, I25, over || wheel_started(&a->timer));
    HOLDS(q, I9, a->prev == NULL ? q->attempts == a : a->prev->next == a);
    HOLDS(q, I24, !a->joinable || (a->request != NULL && !a->head));
    HOLDS(q, I24, a->waiters == NULL || a->head);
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
    for (const struct attempt *a = q->attempts; a != NULL; a = a->next) {
        check_attempt(q, a);
        n++;
        blocked += attempt_phase(a) == PHASE_BLOCKED ? 1 : 0;
        undos += a->undo_counted ? 1 : 0;
    }
    HOLDS(q, I25, n == q->n_attempts && blocked == q->n_blocked && q->answered == NULL && q->dead == NULL);
    HOLDS(q, I10, undos == q->n_undos && undos <= q->options.undos_max);
}

static void check_node(const struct quorum *q, const struct node *node)
{
    enum quorum_node_state state = node_state(node);
    HOLDS(q, I9, !node->out || node_connected(node));
    HOLDS(q, I21, node->census <= q->census && node->since_census <= q->census);
    HOLDS(q, I21, state != QUORUM_NODE_RECOVERING || (node->marker.there && node->marker.nonce != 0));
    HOLDS(q, I21, state != QUORUM_NODE_READY || (node->marker.there && node->marker.nonce == 0));
    HOLDS(q, I22, !node->whole || state != QUORUM_NODE_RECOVERING || node->since.us != 0);
    HOLDS(q, I20,
          state == QUORUM_NODE_READY || !node->attests || node->sure_ceiling > 0 || node->sure_term_ms > 0);
}

static void check_running(const struct quorum *q)
{
    uint64_t thin = 0;
    const struct running *last = NULL;
    for (const struct running *r = q->thin; r != NULL; r = r->thin_next) {
        HOLDS(q, I19, r->lacking != 0 && r->thin_prev == last && r->claim.token != 0);
        last = r;
        thin++;
    }
    HOLDS(q, I19, thin == q->n_thin && last == q->thin_last && q->running.nodes <= q->running_max);
}

void quorum_check(const struct quorum *q)
{
    HOLDS(q, I20, !q->proving || q->proof_seq <= q->seq);
    HOLDS(q, I23, q->hlc.last < HLC_LIMIT);
    check_attempts(q);
    check_running(q);
    for (unsigned i = 0; i < q->n; i++) {
        check_node(q, &q->nodes[i]);
    }
}
