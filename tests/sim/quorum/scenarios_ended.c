/*
 * Scenario 26: every way to end a lease, followed by every kind of recovery. The lease must not return. Each
 * combination runs twice on the same nodes and agents, so that state left from the first time matters.
 */
#include "base/mem.h"
#include "stage.h"

#define TERM_MS     60000 /* outlasts every recovery, so that an expiry cannot hide a restored lease */
#define RECOVERY_MS (2 * TERM_MS + 10000)

enum ending {
    RESIGN,
    RESIGN_WITHOUT_TOKEN,
    RELEASE_BY_VERSION,
    HANDOVER,
    HANDOVER_WITHOUT_CONDITION,
    HANDOVER_TO_ITSELF,
    HANDOVER_THEN_RESIGN,
    CAMPAIGN_WITH_PAST,
    EXPIRY,
    ENDINGS
};

enum recovery {
    ALL_RESTART_WITH_DATA,
    ONE_RESTARTS_EMPTY,
    ONE_EVICTS,
    /* Only with three nodes: */
    ONE_RESTARTS_FROM_SNAPSHOT,
    ONE_MISSES_THE_END,
    TWO_RESTART_EMPTY,
    ALL_RESTART_EMPTY,
    RECOVERIES
};

static_assert(ENDED_VARIANTS == 2 * ENDINGS * RECOVERIES, "one variant per agent, ending and recovery");
static_assert(ENDED_SINGLE_VARIANTS == 2 * ENDINGS * ONE_RESTARTS_FROM_SNAPSHOT, "the same for one node");

static const struct ask *complete(struct stage *stage, const struct ask *ask)
{
    for (int64_t ms = 0; !ask->done && ms <= TIMEOUT_MS; ms += 10) {
        stage_run(stage, 10);
    }
    stage_run(stage, 10);
    return ask;
}

/* Returns the successor's lease, whose token is 0 if the election is vacant. */
static struct answer end_lease(struct stage *stage, enum ending ending, unsigned agent,
                               const struct answer *lease)
{
    struct question q = stage_question(agent, OP_RESIGN, L);
    q.token = ending == RESIGN_WITHOUT_TOKEN || ending == HANDOVER_WITHOUT_CONDITION ? 0 : lease->token;
    switch (ending) {
    case EXPIRY:
        stage_run(stage, TERM_MS);
        return (struct answer){0};
    case RELEASE_BY_VERSION:
        q.version = lease->version;
        break;
    case HANDOVER:
    case HANDOVER_WITHOUT_CONDITION:
    case HANDOVER_TO_ITSELF:
    case HANDOVER_THEN_RESIGN:
        q.op = OP_HANDOVER;
        q.candidate = ending == HANDOVER_TO_ITSELF ? L : A;
        q.from = q.token != 0 ? L : NOBODY;
        break;
    case CAMPAIGN_WITH_PAST:
        q = stage_question(agent, OP_CAMPAIGN, L);
        q.past = lease->token;
        break;
    default:
        break;
    }
    q.term_ms = TERM_MS;
    const struct ask *ended = complete(stage, stage_put(stage, &q));
    EXPECT(stage, stage_said(ended, EA_OK) && (q.op == OP_RESIGN || ended->result.token > lease->token));
    if (ending == HANDOVER_THEN_RESIGN) {
        ended = complete(stage, stage_resign(stage, agent, A, ended->result.token));
        EXPECT(stage, stage_said(ended, EA_OK));
    }
    return ended->result;
}

static void lose_data(struct stage *stage, enum recovery recovery, unsigned node)
{
    unsigned n_nodes = stage->sim->n_nodes;
    switch (recovery) {
    case ONE_EVICTS:
        node_evict(stage->sim, node, 0, 15);
        break;
    case ONE_RESTARTS_FROM_SNAPSHOT:
        stage_restart(stage, node, MEMORY_OLD);
        break;
    case ONE_MISSES_THE_END:
        node_boot(stage->sim, node, MEMORY_KEPT);
        break;
    default: {
        unsigned n = recovery == ONE_RESTARTS_EMPTY ? 1 : recovery == TWO_RESTART_EMPTY ? 2 : n_nodes;
        for (unsigned i = 0; i < n; i++) {
            stage_restart(stage, (node + i) % n_nodes,
                          recovery == ALL_RESTART_WITH_DATA ? MEMORY_KEPT : MEMORY_EMPTY);
        }
    }
    }
}

static bool has_recovered(struct stage *stage)
{
    bool ready = true;
    for (unsigned node = 0; node < stage->sim->n_nodes; node++) {
        ready = ready && node_admitted(stage->sim, node);
        for (unsigned agent = 0; agent < stage->sim->n_agents; agent++) {
            ready = ready && stage_state(stage, agent, node) == QUORUM_NODE_READY;
        }
    }
    return ready;
}

static void expect_no_renewal(struct stage *stage, uint64_t token)
{
    for (unsigned agent = 0; agent < 2; agent++) {
        const struct ask *renewal = complete(stage, stage_extend(stage, agent, L, TERM_MS, token));
        EXPECT(stage, renewal->done && !stage_said(renewal, EA_OK));
    }
}

/* Waits for the recovery. Meanwhile, the successor renews its lease, and the former leader tries to. */
static void recover(struct stage *stage, uint64_t token, const struct answer *successor)
{
    stage_run(stage, 300);
    expect_no_renewal(stage, token);
    for (int64_t ms = 0; ms < RECOVERY_MS && !has_recovered(stage); ms += 100) {
        if (successor->token != 0 && ms % (TERM_MS / 3) == 0) {
            (void)stage_extend(stage, 2, successor->leader, TERM_MS, successor->token);
        }
        stage_run(stage, 100);
        EXPECT(stage, stage_stands(stage, L, token) < stage->sim->majority);
    }
    EXPECT(stage, has_recovered(stage));
    expect_no_renewal(stage, token);
}

void s26_ended_lease_stays_ended(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    unsigned agent = stage->variant % 2; /* agent 0 grants the lease */
    enum ending ending = (enum ending)(stage->variant / 2 % ENDINGS);
    enum recovery recovery = (enum recovery)(stage->variant / 2 / ENDINGS);
    bool loses_all =
        recovery == ALL_RESTART_EMPTY || (sim->n_nodes == 1 && recovery != ALL_RESTART_WITH_DATA);
    if (loses_all && agent != 0) {
        return; /* no node has a record of the end, so agent 0 restores the lease that it remembers (I19) */
    }
    uint64_t last_token = 0;
    for (unsigned round = 0; round < 2; round++) {
        unsigned node = round % sim->n_nodes;
        NOTE(sim, "ending %d at agent %u, recovery %d of node %u", ending, agent, recovery, node);
        const struct ask *won = complete(stage, stage_campaign(stage, 0, L, TERM_MS, 0));
        EXPECT(stage, stage_elected(won) && won->result.token > last_token);
        sim->nodes[node].snapshot = sim->nodes[node].memory;
        if (recovery == ONE_MISSES_THE_END) {
            node_die(sim, node);
            stage_run(stage, 10);
        }
        struct answer successor = end_lease(stage, ending, agent, &won->result);
        lose_data(stage, recovery, node);
        recover(stage, won->result.token, &successor);

        const struct ask *next = complete(stage, stage_campaign(stage, 2, B, TERM_MS, 0));
        EXPECT(stage, stage_said(next, EA_OK) && next->result.token > won->result.token);
        EXPECT(stage, successor.token != 0 ? next->result.token == successor.token : stage_elected(next));
        last_token = next->result.token;
        EXPECT(stage,
               stage_said(complete(stage, stage_resign(stage, 2, next->result.leader, last_token)), EA_OK));
    }
}
