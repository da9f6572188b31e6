/* Scenario 30: a lease is released or resigned while another request for it is in progress. */
#include "stage.h"

/* The replies to a claim are lost, and the campaign adopts it after another agent has delivered it (I10). */
void s30_adopted_claim_is_not_released(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    const struct ask *abandoned = stage_campaign(stage, 0, A, LONG_MS, 0);
    stage_run_half(stage);
    stage_run(stage, 1);
    stage_hold_answers(stage, 0);
    stage_run(stage, 10);
    uint64_t token = stage_crown(stage, 1, A, LONG_MS);
    sim->swarm.parted_until[0][2] = INT64_MAX;
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        network_cut(sim, 0, node, 0);
    }
    stage_run(stage, TIMEOUT_MS / 2);
    EXPECT(stage,
           stage_elected(abandoned) && abandoned->result.token == token && !abandoned->request.renewed);
    struct question release = stage_question(0, OP_RESIGN, A);
    release.token = token;
    release.version = abandoned->result.version;
    (void)stage_put(stage, &release);
    stage_run(stage, 20);
    EXPECT(stage, stage_stands(stage, A, token) == 3);
}

/*
 * Two campaigns of one candidate choose the same token. The one that loses takes ownership of the other's claim,
 * and then fails (I10). In variant 1, it gets no reply to that RENEW.
 */
void s30_same_token_is_not_undone(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    uint64_t undos = sim->counters->undos;
    (void)stage_campaign(stage, 0, A, LONG_MS, 0);
    stage_run_half(stage);
    stage_run(stage, 1);
    uint64_t token = sim->agents[0].conns[0]->out->copy.token;
    for (unsigned node = 0; node < sim->n_nodes; node++) { /* the other campaign's claims arrive first */
        struct keys *keys = &sim->nodes[node].memory.keys[0];
        keys->lease_expires_ms += LONG_MS;
        keys->fence = token;
        keys->grant = (struct tenure_key){
            .exists = true, .name = A, .claim = {token, {1, 1}}, .expires_ms = keys->lease_expires_ms};
    }
    stage_run(stage, 1);
    sim->nodes[1].failing_until = sim->nodes[2].failing_until = sim->now + 2 * US_PER_MS * TIMEOUT_MS;
    stage_run(stage, 1);
    if (stage->variant == 1) {
        stage_hold_answers(stage, 0);
        stage_run(stage, 10);
        network_cut(sim, 0, 0, 0);
    }
    stage_run(stage, TIMEOUT_MS + SHORT_MS);
    EXPECT(stage, token != 0 && stage_stands(stage, A, token) == 3 && sim->counters->undos == undos);
}

/*
 * Another campaign of A wins on nodes 1 and 2 with the token that this one has claimed on node 0. Node 2 then
 * restarts and receives a copy with this campaign's owner, before the undos arrive (I10).
 */
void s30_copy_of_the_same_token_is_not_undone(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    (void)stage_campaign(stage, 0, A, LONG_MS, 0);
    stage_run_half(stage);
    stage_run(stage, 1);
    uint64_t token = sim->agents[0].conns[0]->out->copy.token;
    for (unsigned node = 1; node < sim->n_nodes; node++) {
        struct keys *keys = &sim->nodes[node].memory.keys[0];
        keys->lease_expires_ms += LONG_MS - TIMEOUT_MS;
        keys->fence = token;
        keys->grant = (struct tenure_key){
            .exists = true, .name = A, .claim = {token, {1, 1}}, .expires_ms = keys->lease_expires_ms};
    }
    stage_hold_answers(stage, 0);
    stage_run(stage, 10);
    agent_pause(sim, 0, (TIMEOUT_MS + 2 * (int64_t)SHORT_MS) * US_PER_MS);
    stage_restart(stage, 2, MEMORY_EMPTY);
    stage_run(stage, TIMEOUT_MS + 2 * (int64_t)SHORT_MS - 100);
    EXPECT(stage, stage_stands(stage, A, token) == 3);
    stage_release(stage, 0);
    stage_run(stage, SHORT_MS);
    EXPECT(stage, stage_lease_on(stage, 0) == NOBODY && stage_stands(stage, A, token) == 2);
}

/* Elects L through agent 0. Node 2 has the reservation, and its claim is held back. */
static uint64_t elect_with_late_claim(struct stage *stage)
{
    const struct ask *campaign = stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold(stage, 0, 2);
    stage_run(stage, 10);
    EXPECT(stage, stage_elected(campaign) && stage_stands(stage, L, campaign->result.token) == 2);
    return campaign->result.token;
}

static void expect_no_committed_lease(struct stage *stage)
{
    for (unsigned node = 0; node < stage->sim->n_nodes; node++) {
        EXPECT(stage, node_tenure(stage->sim, node, 0) == NULL);
    }
}

/* The renewal finds the lease resigned on node 0, committed on node 1 and reserved on node 2 (I18). */
void s30_renewal_beside_a_resignation(struct stage *stage)
{
    uint64_t token = elect_with_late_claim(stage);
    stage_hold(stage, 1, 1);
    stage_hold(stage, 1, 2);
    const struct ask *resignation = stage_resign(stage, 1, L, token);
    stage_run(stage, 10);
    const struct ask *renewal = stage_extend(stage, 2, L, LONG_MS, token);
    stage_run(stage, 10);
    EXPECT(stage, stage_said(renewal, EA_OK) && renewal->result.token == token);
    stage_release(stage, 1);
    stage_release(stage, 0);
    EXPECT(stage, stage_said(resignation, EA_OK));
    expect_no_committed_lease(stage);
}

/* A handover has reached only node 1, and is rolled back after the resignation. In variant 1, node 0 is slow. */
void s30_handover_beside_a_resignation(struct stage *stage)
{
    uint64_t token = elect_with_late_claim(stage);
    stage_hold(stage, 2, 0);
    stage_hold(stage, 2, 2);
    const struct ask *handover = stage_handover(stage, 2, L, B, token);
    stage_run(stage, 10);
    if (stage->variant == 1) {
        stage_hold(stage, 1, 0);
    }
    const struct ask *resignation = stage_resign(stage, 1, L, token);
    stage_run(stage, 10);
    stage_release(stage, 1);
    EXPECT(stage, stage_said(resignation, EA_OK));
    stage_release(stage, 2);
    stage_release(stage, 0);
    EXPECT(stage, handover->done && !stage_said(handover, EA_OK));
    expect_no_committed_lease(stage);
}

/* Elects L through agent 0, and returns the request with which that agent would release the grant. */
static struct question elect_for_release(struct stage *stage)
{
    const struct ask *campaign = stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run(stage, 20);
    struct question release = stage_question(0, OP_RESIGN, L);
    release.token = campaign->result.token;
    release.version = campaign->result.version;
    return release;
}

/* Another agent has renewed the lease on nodes 0 and 1. A pending handover hides that on node 0 (I12). */
void s30_handover_hides_a_renewal_from_a_release(struct stage *stage)
{
    struct question question = elect_for_release(stage);
    stage_hold(stage, 1, 2);
    (void)stage_extend(stage, 1, L, LONG_MS, question.token);
    stage_run(stage, 10);
    stage_hold(stage, 2, 1);
    stage_hold(stage, 2, 2);
    (void)stage_handover(stage, 2, L, B, question.token);
    stage_run(stage, 10);
    stage->sim->nodes[1].failing_until = stage->sim->now + 20 * US_PER_MS;
    const struct ask *release = stage_put(stage, &question);
    stage_run(stage, 20);
    EXPECT(stage, stage_said(release, EA_UNAVAILABLE));
}

/* A handover has succeeded without node 2, which replies first to the release of the old lease. */
void s30_release_after_a_handover_finds_no_lease(struct stage *stage)
{
    struct question question = elect_for_release(stage);
    stage_hold(stage, 1, 2);
    const struct ask *handover = stage_handover(stage, 1, L, B, question.token);
    stage_run(stage, 10);
    stage_hold(stage, 0, 0);
    const struct ask *release = stage_put(stage, &question);
    stage_run(stage, 10);
    stage_release(stage, 0);
    EXPECT(stage, stage_said(handover, EA_OK) && stage_said(release, EA_NOT_FOUND));
}

/* A foreign agent renews the lease, in variant 1 after agent 1. Agent 0 restores and releases it (I10). */
void s30_repair_does_not_hide_a_renewal_from_a_release(struct stage *stage)
{
    struct question release = elect_for_release(stage);
    if (stage->variant == 1) {
        (void)stage_extend(stage, 1, L, LONG_MS, release.token);
    }
    stage_run(stage, 20);
    agent_crash(stage->sim, 1);
    for (unsigned node = 0; node < stage->sim->n_nodes; node++) {
        EXPECT(stage, node_foreign_step(stage->sim, node, 0, 2, L, LONG_MS));
    }
    stage_restart(stage, 2, MEMORY_KEPT);
    stage_run(stage, TIMEOUT_MS);
    (void)stage_put(stage, &release);
    stage_run(stage, 20);
    EXPECT(stage, stage_stands(stage, L, release.token) == 3);
}

/* A renewal without a token finds a campaign's reservations, and only later its claim on node 2 (I8). */
void s30_late_renewal_spares_a_new_token(struct stage *stage)
{
    const struct ask *campaign = stage_campaign(stage, 0, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold(stage, 0, 0);
    stage_hold(stage, 0, 1);
    stage_run(stage, 10);
    stage_hold(stage, 1, 2);
    (void)stage_extend(stage, 1, L, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold(stage, 1, 1);
    network_release(stage->sim, 0, 1);
    stage_run(stage, 10);
    stage_release(stage, 1);
    EXPECT(stage, stage_elected(campaign) && stage_stands(stage, L, campaign->result.token) >= 2);
}

/* A resignation counts node 2 for B's later claim, which is then undone (I12). Variant 1 sends no token. */
void s30_undo_of_a_later_claim_keeps_the_resignation(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    stage_hold(stage, 0, 2);
    uint64_t token = stage_crown(stage, 0, L, LONG_MS);
    agent_crash(sim, 0);
    stage_delete_lease(stage, 1, L);
    (void)stage_campaign(stage, 2, B, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold(stage, 2, 1);
    stage_run(stage, 10);
    EXPECT(stage, node_tenure(sim, 2, 0) != NULL && stage_lease_on(stage, 2) == B);
    stage_hold(stage, 1, 1);
    const struct ask *resignation = stage_resign(stage, 1, L, stage->variant == 0 ? token : 0);
    stage_run(stage, TIMEOUT_MS + 20);
    EXPECT(stage, stage_said(resignation, EA_OK) && node_tenure(sim, 2, 0) == NULL);
    EXPECT(stage, sim->nodes[2].memory.keys[0].fence > token);
}

/* A slot migration shifts the expiries of the lease keys, in a deployment without foreign agents (I18). */
void s30_renewal_keeps_a_separated_token(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    agent_crash(sim, 0);
    sim->flat_layout = true;
    agent_boot(sim, 0);
    stage_run(stage, 500);
    uint64_t token = stage_crown(stage, 1, L, LONG_MS);
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        sim->nodes[node].memory.keys[0].lease_expires_ms++;
    }
    const struct ask *invented = stage_extend(stage, 0, L, LONG_MS, token + 1000);
    stage_run(stage, 20);
    EXPECT(stage, invented->done && !stage_said(invented, EA_OK));
    const struct ask *renewal = stage_extend(stage, 0, L, LONG_MS, token);
    stage_run(stage, 20);
    EXPECT(stage, stage_said(renewal, EA_OK) && stage_stands(stage, L, token) == sim->n_nodes);
}

/* A's claim has reached node 2, and can still reach node 0 once B's lease there has ended (I8). */
void s30_claim_can_follow_a_late_resignation(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, B, LONG_MS);
    stage_hold(stage, 0, 0);
    (void)stage_resign(stage, 0, B, token);
    stage_run(stage, 10);
    const struct ask *first = stage_campaign(stage, 0, A, LONG_MS, 0);
    stage_run_half(stage);
    stage_hold(stage, 0, 1);
    stage_run(stage, 10);
    const struct ask *second = stage_campaign(stage, 1, A, LONG_MS, 0);
    stage_run(stage, 20);
    network_release(stage->sim, 0, 0);
    stage_run(stage, TIMEOUT_MS);
    EXPECT(stage,
           stage_elected(first) && (!stage_elected(second) || second->result.token == first->result.token));
}
