/* Scenarios 32 to 34: faults that must not stop elections for a term. */
#include "stage.h"

#define TERM_MS     20000
#define RECOVERY_MS 3000
#define ALL_NODES   7

static void restart_nodes(struct stage *stage, unsigned nodes, enum memory_fate fate)
{
    for (unsigned node = 0; node < stage->sim->n_nodes; node++) {
        if ((nodes >> node & 1) != 0) {
            stage_restart(stage, node, fate);
        }
    }
}

static bool elects(struct stage *stage, uint8_t election)
{
    struct question question = stage_question(1, OP_CAMPAIGN, B);
    question.election = election;
    const struct ask *campaign = stage_put(stage, &question);
    stage_run(stage, TIMEOUT_MS);
    return stage_elected(campaign);
}

/* Node 0 has A's lease. The other nodes have its resignation, or lose their data. */
void s32_only_a_recovering_majority_blocks(struct stage *stage)
{
    static const struct {
        unsigned restarted; /* a bit mask */
        enum memory_fate fate;
        bool is_last_node_down;
        bool is_blocked;
    } cases[DISPUTE_VARIANTS] = {
        {ALL_NODES, MEMORY_KEPT, false, true}, {3, MEMORY_KEPT, false, true},  {6, MEMORY_KEPT, false, true},
        {6, MEMORY_EMPTY, false, true},        {2, MEMORY_KEPT, false, false}, {1, MEMORY_KEPT, false, false},
        {3, MEMORY_KEPT, true, false},
    };
    struct qsim *sim = stage->sim;
    unsigned row = stage->variant;
    int64_t ends_at = sim->now + TERM_MS * US_PER_MS;
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    stage_hold(stage, 0, 0);
    (void)stage_resign(stage, 0, A, token);
    stage_run(stage, 20);
    agent_crash(sim, 0);
    if (cases[row].is_last_node_down) {
        node_die(sim, 2);
    }
    restart_nodes(stage, cases[row].restarted, cases[row].fate);
    stage_run(stage, RECOVERY_MS);
    EXPECT(stage, elects(stage, 1) == !cases[row].is_last_node_down);
    EXPECT(stage, stage_stands(stage, DISPUTED, token + 1) == (cases[row].is_blocked ? 3 : 0));
    if (cases[row].is_blocked) {
        qsim_until(sim, ends_at - 100 * US_PER_MS);
        EXPECT(stage, !elects(stage, 0));
        EXPECT(stage, elects(stage, 0));
    }
}

/* All nodes restart, and node 2 has an earlier grant in place of A's. Only agent 1 recovers them. */
static uint64_t dispute_a_valid_lease(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    agent_crash(stage->sim, 0);
    agent_crash(stage->sim, 2);
    struct keys *keys = &stage->sim->nodes[2].memory.keys[0];
    keys->fence = keys->grant.claim.token = token - 1;
    restart_nodes(stage, ALL_NODES, MEMORY_KEPT);
    return token;
}

void s32_renewal_prevents_a_block(struct stage *stage)
{
    uint64_t token = dispute_a_valid_lease(stage);
    stage_run(stage, 2 * TIMEOUT_MS - 50);
    const struct ask *renewal = stage_extend(stage, 1, A, TERM_MS, token);
    stage_run(stage, TIMEOUT_MS);
    EXPECT(stage, stage_said(renewal, EA_OK) && stage_stands(stage, A, token) == 3 && elects(stage, 1));
}

static bool is_sending_block(const struct qsim *sim)
{
    for (const struct flight *flight = sim->agents[1].conns[0]->out; flight != NULL; flight = flight->next) {
        if (flight->candidate == DISPUTED) {
            return true;
        }
    }
    return false;
}

/* The leader renews through another agent between the read and the write of the block. */
void s32_block_outlasts_a_late_renewal(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    uint64_t token = dispute_a_valid_lease(stage);
    stage_run(stage, TIMEOUT_MS);
    agent_boot(sim, 2);
    for (unsigned i = 0; i < 2 * RECOVERY_MS && !is_sending_block(sim); i++) {
        qsim_until(sim, sim->now + US_PER_MS / 2);
    }
    stage_hold_all(stage, 1);
    int64_t ends_at = sim->now + TERM_MS * US_PER_MS;
    const struct ask *renewal = stage_extend(stage, 2, A, TERM_MS, token);
    stage_run(stage, 20);
    stage_release(stage, 1);
    qsim_until(sim, ends_at);
    EXPECT(stage, stage_said(renewal, EA_OK) && stage_stands(stage, DISPUTED, token + 1) == 3);
}

/* Node 2 has the fence of a failed handover, or in variant 1 the lease of C without its grant. */
void s32_node_rejects_a_copy(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    struct keys *keys = &stage->sim->nodes[2].memory.keys[0];
    if (stage->variant == 0) {
        keys->fence++;
    } else {
        keys->lease = C;
    }
    restart_nodes(stage, ALL_NODES, MEMORY_KEPT);
    stage_run(stage, RECOVERY_MS);
    EXPECT(stage, elects(stage, 1));
    EXPECT(stage, stage_stands(stage, stage->variant == 0 ? A : DISPUTED, token + stage->variant) == 3);
}

/* Everything restarts. In variant 1, only the full node keeps its data, so the deployment is not new. */
void s33_full_node_counts_as_down(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    (void)stage_crown(stage, 0, A, TERM_MS);
    for (unsigned agent = 0; agent < sim->n_agents; agent++) {
        agent_crash(sim, agent);
    }
    restart_nodes(stage, 3, stage->variant == 0 ? MEMORY_KEPT : MEMORY_EMPTY);
    stage_restart(stage, 2, MEMORY_KEPT);
    sim->nodes[2].is_full = true;
    agent_boot(sim, 1);
    stage_run(stage, TERM_MS - LONG_MS);
    EXPECT(stage, !elects(stage, 0));
    stage_run(stage, RECOVERY_MS);
    EXPECT(stage, elects(stage, 0));
}

/* Two campaigns of A race with random delays. The third node is dead, or in variant 1 full. */
void s34_twin_campaigns_beside_a_dead_node(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    if (stage->variant == 0) {
        node_die(sim, 2);
    } else {
        sim->nodes[2].is_full = true;
    }
    stage_run(stage, RECOVERY_MS);
    sim->directed = false;
    for (unsigned trial = 0; trial < 300; trial++) {
        size_t n_grants = sim->facts[0].n;
        for (unsigned agent = 0; agent < 2; agent++) {
            struct question campaign = stage_question(agent, OP_CAMPAIGN, A);
            agent_question(sim, &campaign);
        }
        stage_run(stage, TIMEOUT_MS);
        EXPECT(stage, sim->facts[0].n == n_grants + 1);
        struct question resignation = stage_question(0, OP_RESIGN, A);
        agent_question(sim, &resignation);
        stage_run(stage, 20);
    }
}
