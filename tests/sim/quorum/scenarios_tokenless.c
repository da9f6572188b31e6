/*
 * Scenario 27: a valid lease has no token in common on its nodes. Evictions, foreign renewals and
 * failed campaigns leave such states.
 */
#include "base/mem.h"
#include "stage.h"

#define TERM_MS     20000
#define RECOVERY_MS 5000

enum copy { ABSENT, NO_TOKEN, TOKEN, HIGHER_TOKEN };

static const struct tokenless_case {
    enum copy copies[3]; /* the first node restarts */
    enum memory_fate fate;
    bool waits; /* the node rejoins only when the lease has expired */
} cases[] = {
    {{TOKEN, HIGHER_TOKEN, ABSENT}, MEMORY_KEPT, true}, {{HIGHER_TOKEN, TOKEN, ABSENT}, MEMORY_KEPT, true},
    {{TOKEN, NO_TOKEN, ABSENT}, MEMORY_KEPT, true},     {{TOKEN, HIGHER_TOKEN, ABSENT}, MEMORY_EMPTY, true},
    {{TOKEN, TOKEN, ABSENT}, MEMORY_KEPT, true},        {{HIGHER_TOKEN, TOKEN, TOKEN}, MEMORY_KEPT, true},
    {{ABSENT, TOKEN, TOKEN}, MEMORY_KEPT, false},       {{NO_TOKEN, NO_TOKEN, NO_TOKEN}, MEMORY_EMPTY, false},
};

static_assert(ARRAY_LENGTH(cases) == TOKENLESS_VARIANTS, "one variant per case");

static void change_copy(struct keys *keys, enum copy copy)
{
    keys->grant.exists = copy != ABSENT;
    keys->grant.claimed = copy == HIGHER_TOKEN;
    if (copy == ABSENT) {
        keys->lease = NOBODY;
    } else if (copy == NO_TOKEN) {
        keys->lease_expires_ms++; /* a foreign renewal */
    } else if (copy == HIGHER_TOKEN) {
        keys->grant.old_fence = keys->fence;
        keys->fence = ++keys->grant.claim.token;
    }
}

/* Counts the nodes that would accept another candidate. A foreign agent also uses a recovering node. */
static unsigned count_free(struct stage *stage, bool include_recovering)
{
    unsigned n = 0;
    for (unsigned node = 0; node < stage->sim->n_nodes; node++) {
        n += stage_lease_on(stage, node) != L && (include_recovering || node_admitted(stage->sim, node)) ? 1
                                                                                                         : 0;
    }
    return n;
}

void s27_lease_without_a_common_token(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    const struct tokenless_case *c = &cases[stage->variant];
    for (unsigned round = 0; round < 2; round++) {
        NOTE(sim, "case %u, node %u", stage->variant, round);
        (void)stage_crown(stage, round, L, TERM_MS);
        agent_crash(sim, round); /* it would restore the lease from its own record */
        for (unsigned i = 0; i < sim->n_nodes; i++) {
            change_copy(&sim->nodes[(round + i) % sim->n_nodes].memory.keys[0], c->copies[i]);
        }
        stage_restart(stage, round, c->fate);
        for (int64_t ms = 0; ms < RECOVERY_MS; ms++) {
            stage_run(stage, 1);
            EXPECT(stage, count_free(stage, c->fate == MEMORY_KEPT) < sim->majority);
        }
        EXPECT(stage, node_admitted(sim, round) == !c->waits);
        stage_run(stage, TERM_MS);
        EXPECT(stage, node_admitted(sim, round));
    }
    (void)stage_crown(stage, 2, B, TERM_MS);
}

/* Another candidate occupies one node. A second node restarts empty, or with the leader's previous lease. */
void s27_leader_keeps_renewing(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    uint64_t token = stage_crown(stage, 0, L, TERM_MS);
    sim->nodes[0].snapshot = sim->nodes[0].memory;
    (void)stage_resign(stage, 0, L, token);
    stage_run(stage, 20);
    stage_set_foreign(stage, 2);
    token = stage_crown(stage, 0, L, LONG_MS);
    stage_restart(stage, 0, stage->variant == 0 ? MEMORY_EMPTY : MEMORY_OLD);
    for (int64_t ms = 0; ms < RECOVERY_MS; ms += LONG_MS / 3) {
        stage_run(stage, LONG_MS / 3);
        const struct ask *renewal = stage_extend(stage, 0, L, LONG_MS, token);
        stage_run(stage, 20);
        EXPECT(stage, stage_said(renewal, EA_OK));
    }
    EXPECT(stage, node_admitted(sim, 0));
}

/* A missing grant key on a node that has evicted keys proves nothing (I4). */
void s27_evicted_token_is_not_replaced(struct stage *stage)
{
    enum { GRANT_KEY = 2 };
    stage_set_foreign(stage, 1);
    uint64_t token = stage_crown(stage, 0, L, TERM_MS);
    node_evict(stage->sim, 2, 0, GRANT_KEY);
    (void)stage_extend(stage, 0, L, TERM_MS, token);
    stage_run(stage, RECOVERY_MS);
    const struct ask *renewal = stage_extend(stage, 0, L, TERM_MS, token);
    stage_run(stage, 20);
    EXPECT(stage, stage_said(renewal, EA_OK) && renewal->result.token == token);
}

/* Node 1 evicts the valid lease and accepts a rival's reservation. Node 2 has the leader's earlier grant (I4). */
void s27_reservation_does_not_hide_an_eviction(struct stage *stage)
{
    enum { LEASE_KEY = 1 };
    uint64_t token = stage_crown(stage, 0, L, LONG_MS);
    struct keys *earlier = &stage->sim->nodes[2].memory.keys[0];
    earlier->fence = earlier->grant.claim.token = token - 1;
    node_evict(stage->sim, 1, 0, LEASE_KEY);
    stage_set_lease(stage, 1, B);
    (void)stage_campaign(stage, 1, L, LONG_MS, 0);
    stage_run(stage, 20);
    EXPECT(stage, stage_stands(stage, L, token) > 0);
}

/* The claim reaches only a node on which the campaign has set nothing, and the campaign times out (I10). */
void s27_failed_claim_spares_an_earlier_lease(struct stage *stage)
{
    stage_set_lease(stage, 0, L);
    stage->sim->nodes[0].memory.keys[0].lease_expires_ms += TERM_MS; /* a foreign renewal */
    stage_hold(stage, 0, 0);
    const struct ask *campaign = stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold_all(stage, 0);
    stage_run(stage, 10);
    network_release(stage->sim, 0, 0);
    stage_run(stage, LONG_MS);
    EXPECT(stage, stage_said(campaign, EA_UNAVAILABLE) && stage_lease_on(stage, 0) == L);
}

/* The claim commits an earlier lease on one node and fails elsewhere. A later SET on that node gets no reply (I10). */
void s27_lost_reservation_spares_an_earlier_lease(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    stage_set_lease(stage, 0, L);
    sim->nodes[0].memory.keys[0].lease_expires_ms += TERM_MS; /* a foreign renewal */
    const struct ask *campaign = stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_run(stage, 3);
    sim->nodes[1].failing_until = sim->nodes[2].failing_until = sim->now + TERM_MS * US_PER_MS;
    stage_run(stage, 3);
    EXPECT(stage, node_tenure(sim, 0, 0) != NULL);
    stage_hold_answers(stage, 0);
    stage_run(stage, TIMEOUT_MS);
    network_cut(sim, 0, 0, 0);
    stage_run(stage, TIMEOUT_MS);
    EXPECT(stage, stage_said(campaign, EA_UNAVAILABLE) && stage_lease_on(stage, 0) == L);
}

/* A foreign agent renews a claim that has reached one node, and the campaign's undo arrives afterward (I10). */
void s27_undo_spares_a_foreign_renewal(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    (void)stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold(stage, 0, 1);
    stage_hold(stage, 0, 2);
    stage_run(stage, 10);
    EXPECT(stage, node_tenure(sim, 0, 0) != NULL && node_foreign_step(sim, 0, 0, 2, L, TERM_MS));
    stage_run(stage, TIMEOUT_MS + 20);
    EXPECT(stage, stage_lease_on(stage, 0) == L);
}

/* Another agent commits a reservation, a foreign one renews it, and the undo arrives after the grant expired (I10). */
void s27_late_undo_spares_a_lease_without_a_grant(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    stage_hold(stage, 0, 1);
    stage_hold(stage, 0, 2);
    (void)stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run(stage, 10);
    (void)stage_crown(stage, 1, L, LONG_MS);
    stage_run(stage, TIMEOUT_MS - 100);
    stage_hold(stage, 0, 0);
    stage_run(stage, 200);
    sim->nodes[0].memory.keys[0].grant.exists = false;
    EXPECT(stage, node_foreign_step(sim, 0, 0, 2, L, TIMEOUT_MS));
    uint64_t undos = sim->counters->undos;
    network_release(sim, 0, 0);
    stage_run(stage, 20);
    EXPECT(stage, sim->counters->undos > undos && stage_lease_on(stage, 0) == L);
}

/* The campaign finds that a foreign agent has renewed its claim on node 0, claims again, and fails (I10). */
void s27_second_claim_spares_a_foreign_renewal(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    const struct ask *campaign = stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_run(stage, 1);
    uint64_t token = sim->agents[0].conns[0]->out->copy.token;
    for (unsigned node = 1; node < sim->n_nodes; node++) { /* another campaign's claims arrive first */
        struct keys *keys = &sim->nodes[node].memory.keys[0];
        keys->grant = (struct tenure_key){
            .exists = true, .name = L, .claim = {token - 1, {1, 1}}, .expires_ms = keys->lease_expires_ms};
    }
    stage_run(stage, 1);
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        EXPECT(stage, node_foreign_step(sim, node, 0, 2, L, TERM_MS));
    }
    stage_run(stage, 2);
    stage_hold(stage, 0, 1);
    stage_hold(stage, 0, 2);
    stage_run(stage, TIMEOUT_MS + 20);
    EXPECT(stage, stage_said(campaign, EA_UNAVAILABLE) && node_tenure(sim, 0, 0) != NULL);
}

/* A claim reaches node 0 after another agent has committed the lease and a foreign one has renewed it (I10). */
void s27_late_claim_spares_a_foreign_renewal(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    sim->agents[0].wall.offset_us += 400 * US_PER_MS; /* so that the late claim has the higher token */
    const struct ask *campaign = stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold_all(stage, 0);
    const struct ask *twin = stage_campaign(stage, 1, L, LONG_MS, 0);
    stage_run(stage, SHORT_MS);
    EXPECT(stage, stage_elected(twin));
    EXPECT(stage, node_foreign_step(sim, 0, 0, 2, L, TERM_MS));
    network_release(sim, 0, 0);
    stage_run(stage, TIMEOUT_MS + 20);
    EXPECT(stage, stage_said(campaign, EA_UNAVAILABLE) && node_tenure(sim, 0, 0) != NULL);
}
