/* Scenario 35: two campaigns of one candidate must leave its lease on every node (I8). */
#include "base/mem.h"
#include "stage.h"

#define RACES       1000
#define NO_WAIT_MS  8 /* enough for three round trips, but not for a retry */
#define ONE_WAIT_MS 15

/* Agents 0 and 1 campaign for A with random delays, up to 3 ms apart. */
void s35_twin_campaigns_leave_one_token(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    sim->directed = false;
    for (unsigned race = 0; race < RACES; race++) {
        size_t n_grants = sim->facts[0].n;
        for (unsigned agent = 0; agent < 2; agent++) {
            struct question campaign = stage_question(agent, OP_CAMPAIGN, A);
            agent_question(sim, &campaign);
            stage_run(stage, race % 4);
        }
        stage_run(stage, SHORT_MS);
        EXPECT(stage, sim->facts[0].n == n_grants + 1);
        const struct tenure_key *grant = node_tenure(sim, 0, 0);
        EXPECT(stage, grant != NULL && stage_stands(stage, A, grant->claim.token) == 3);
        struct question resignation = stage_question(0, OP_RESIGN, A);
        agent_question(sim, &resignation);
        stage_run(stage, 20);
    }
}

enum setting { HEALTHY, NODE_IS_DEAD, LED_BEFORE };

/* A campaign finds leases of its candidate without a token, and nobody claims them. */
static const struct {
    enum setting setting;
    unsigned nodes;        /* bit mask of the nodes that have such a lease */
    int32_t left_ms;       /* its remaining time */
    int32_t term_ms;       /* the campaign's term */
    int64_t deadline_ms;   /* the caller's deadline */
    int64_t round_trip_ms; /* added to the usual 2 ms */
    int64_t min_ms;        /* the campaign wins after this time */
    int64_t max_ms;        /* and by this one */
} waits[] = {
    {HEALTHY, 0, 0, LONG_MS, TIMEOUT_MS, 0, 0, NO_WAIT_MS},
    /* The campaign has reserved a majority itself. */
    {HEALTHY, 1, TIMEOUT_MS, LONG_MS, TIMEOUT_MS, 0, 0, NO_WAIT_MS},
    /* Another campaign has reserved a majority, and its agent has crashed. */
    {HEALTHY, 3, TIMEOUT_MS, LONG_MS, TIMEOUT_MS, 0, 50, 180},
    {HEALTHY, 7, TIMEOUT_MS, LONG_MS, TIMEOUT_MS, 0, 50, 180},
    {LED_BEFORE, 7, TIMEOUT_MS, LONG_MS, TIMEOUT_MS, 0, 50, 180},
    /* The lease is too long for a reservation. The campaign waits only if a node is out. */
    {HEALTHY, 7, LONG_MS, LONG_MS, TIMEOUT_MS, 0, 0, NO_WAIT_MS},
    {LED_BEFORE, 7, LONG_MS, LONG_MS, TIMEOUT_MS, 0, 0, NO_WAIT_MS},
    {NODE_IS_DEAD, 3, LONG_MS, LONG_MS, TIMEOUT_MS, 0, 40, SHORT_MS},
    /* Only the first wait fits into the lease, the term or the deadline. */
    {HEALTHY, 7, 100, LONG_MS, TIMEOUT_MS, 0, NO_WAIT_MS, ONE_WAIT_MS},
    {HEALTHY, 7, TIMEOUT_MS, 100, TIMEOUT_MS, 0, NO_WAIT_MS, ONE_WAIT_MS},
    {HEALTHY, 7, TIMEOUT_MS, LONG_MS, 100, 0, NO_WAIT_MS, ONE_WAIT_MS},
    /* No wait fits into the lease. */
    {HEALTHY, 7, 15, LONG_MS, TIMEOUT_MS, 0, 0, NO_WAIT_MS},
    {LED_BEFORE, 7, 90, LONG_MS, TIMEOUT_MS, 40, 0, 90},
    /* On distant nodes, the campaign waits only if a retry has time to win. */
    {HEALTHY, 7, TIMEOUT_MS, LONG_MS, TIMEOUT_MS, 95, 450, 650},
    {HEALTHY, 7, TIMEOUT_MS, LONG_MS, TIMEOUT_MS, 130, 0, 400},
    {LED_BEFORE, 7, TIMEOUT_MS, LONG_MS, TIMEOUT_MS, 130, 0, 270},
};

static_assert(ARRAY_LENGTH(waits) == TWIN_WAIT_VARIANTS, "one variant per case");

void s35_campaign_waits_only_for_a_twin(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    unsigned row = stage->variant;
    if (waits[row].setting == NODE_IS_DEAD) {
        node_die(sim, 2);
        stage_run(stage, SHORT_MS);
    } else if (waits[row].setting == LED_BEFORE) { /* agent 0 remembers the lease, and starts with RENEW */
        (void)stage_resign(stage, 1, A, stage_crown(stage, 0, A, LONG_MS));
        stage_run(stage, 20);
    }
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        if ((waits[row].nodes >> node & 1) != 0) {
            (void)node_foreign_step(sim, node, 0, 1, A, waits[row].left_ms);
        }
    }
    sim->distance_us = waits[row].round_trip_ms * US_PER_MS / 2;
    sim->operation_timeout_ms = waits[row].deadline_ms; /* a running agent keeps its own timeout */
    const struct ask *campaign = stage_campaign(stage, 0, A, waits[row].term_ms, 0);
    sim->operation_timeout_ms = TIMEOUT_MS;
    stage_run(stage, waits[row].min_ms);
    EXPECT(stage, !campaign->done);
    stage_run(stage, waits[row].max_ms - waits[row].min_ms);
    EXPECT(stage, stage_elected(campaign));
}
