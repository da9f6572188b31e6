/* Scenario 24: one case for each rule of the hold-off. The node has seen terms of LONG_MS when they start. */
#include "stage.h"

#define BLANK_WAIT_MS 10000

#define MINUTE_MS INT64_C(60000)
#define HUGE_MS   300000

static bool wins(struct stage *stage, uint8_t election, unsigned name, int32_t term_ms)
{
    struct question question = stage_question(1, OP_CAMPAIGN, name);
    question.election = election;
    question.term_ms = term_ms;
    const struct ask *ask = stage_put(stage, &question);
    stage_run(stage, 30);
    return stage_elected(ask);
}

static bool renews(struct stage *stage, int32_t term_ms, uint64_t token)
{
    const struct ask *ask = stage_extend(stage, 0, L, term_ms, token);
    stage_run(stage, 30);
    return stage_said(ask, EA_OK);
}

/* No agent remembers anything afterward. */
static void restart_agents(struct stage *stage)
{
    for (unsigned agent = 0; agent < stage->sim->n_agents; agent++) {
        agent_crash(stage->sim, agent);
        agent_boot(stage->sim, agent);
    }
    stage_run(stage, 100);
}

static void lose_grant(struct stage *stage, int32_t term_ms)
{
    replication_sync(stage->sim);
    (void)stage_crown(stage, 0, L, term_ms);
    replication_promote(stage->sim, 0);
    restart_agents(stage);
}

void s24_former_primary_lingers(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, L, LONG_MS);
    replication_sync(stage->sim);
    replication_promote(stage->sim, INT64_C(1300) * US_PER_MS);
    network_cut(stage->sim, 1, 0, 0);
    stage_run(stage, 1200);
    EXPECT(stage, renews(stage, LONG_MS, token));
    agent_crash(stage->sim, 0);
    stage_run(stage, LONG_MS - 200);
    EXPECT(stage, !wins(stage, 0, B, SHORT_MS));
    stage_run(stage, 1400);
    EXPECT(stage, wins(stage, 0, B, SHORT_MS));
}

void s24_resigned_leader_returns(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, A, HUGE_MS);
    replication_sync(stage->sim);
    (void)stage_resign(stage, 0, A, token);
    stage_run(stage, 20);
    (void)stage_crown(stage, 0, B, HUGE_MS);
    replication_promote(stage->sim, 0);
    restart_agents(stage);
    EXPECT(stage, !wins(stage, 0, A, HUGE_MS));
    stage_run(stage, 3 * MINUTE_MS);
    EXPECT(stage, stage_state(stage, 1, 0) == QUORUM_NODE_READY && !wins(stage, 0, A, HUGE_MS));
    const struct ask *handover = stage_handover(stage, 1, A, C, token);
    stage_run(stage, 30);
    EXPECT(stage, stage_said(handover, EA_UNAVAILABLE));
}

/* Its agent arrives only after the node has left recovery. */
void s24_leader_keeps_a_lost_lease(struct stage *stage)
{
    replication_sync(stage->sim);
    uint64_t token = stage_crown(stage, 0, L, HUGE_MS);
    agent_pause(stage->sim, 0, MINUTE_MS * US_PER_MS);
    agent_crash(stage->sim, 2);
    replication_promote(stage->sim, 0);
    stage_run(stage, MINUTE_MS - 1000);
    EXPECT(stage, stage_state(stage, 1, 0) == QUORUM_NODE_READY && !wins(stage, 0, B, HUGE_MS));
    stage_run(stage, 2000);
    EXPECT(stage, renews(stage, HUGE_MS, token));
}

void s24_long_term_delays_one_election(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, L, HUGE_MS);
    replication_sync(stage->sim);
    stage_run(stage, 4 * MINUTE_MS);
    EXPECT(stage, renews(stage, HUGE_MS, token));
    replication_promote(stage->sim, 0);
    restart_agents(stage);
    stage_run(stage, 2 * MINUTE_MS + 2000);
    EXPECT(stage, wins(stage, 1, B, SHORT_MS));
    EXPECT(stage, !wins(stage, 0, B, SHORT_MS));
    stage_run(stage, 8 * MINUTE_MS + 6000);
    EXPECT(stage, wins(stage, 0, B, SHORT_MS));
}

void s24_expired_terms_do_not_count(struct stage *stage)
{
    (void)stage_crown(stage, 0, L, MINUTE_MS);
    stage_run(stage, 3 * MINUTE_MS);
    stage_restart(stage, 0, MEMORY_KEPT);
    stage_run(stage, 3000);
    EXPECT(stage, wins(stage, 0, B, SHORT_MS));
}

void s24_configured_holdoff(struct stage *stage)
{
    stage->sim->holdoff_ms = HUGE_MS;
    lose_grant(stage, HUGE_MS);
    stage_run(stage, 4 * MINUTE_MS);
    EXPECT(stage, !wins(stage, 0, B, SHORT_MS));
    stage_run(stage, 7 * MINUTE_MS);
    EXPECT(stage, wins(stage, 0, B, SHORT_MS));
}

void s24_agents_restart(struct stage *stage)
{
    lose_grant(stage, LONG_MS);
    stage_run(stage, 3000);
    restart_agents(stage);
    EXPECT(stage, !wins(stage, 1, B, SHORT_MS)); /* an election that the replica has never seen */
    stage_run(stage, 1200);
    EXPECT(stage, wins(stage, 0, B, SHORT_MS));
}

/* After a restart, the server no longer reports that it was promoted. */
void s24_second_loss(struct stage *stage)
{
    lose_grant(stage, LONG_MS);
    stage_restart(stage, 0, MEMORY_KEPT);
    stage_run(stage, 3000);
    EXPECT(stage, !wins(stage, 0, B, LONG_MS));
    stage_run(stage, 1500);
    EXPECT(stage, wins(stage, 0, B, LONG_MS));
}

/* The stored lease expires between the two losses, but the renewal that the first one lost is still valid. */
void s24_second_loss_in_a_long_term(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, L, HUGE_MS);
    replication_sync(stage->sim);
    stage_run(stage, 4 * MINUTE_MS);
    EXPECT(stage, renews(stage, HUGE_MS, token));
    replication_promote(stage->sim, 0);
    restart_agents(stage);
    stage_run(stage, 2 * MINUTE_MS + 10000);
    stage_restart(stage, 0, MEMORY_KEPT);
    stage_run(stage, 2 * MINUTE_MS + 10000);
    EXPECT(stage, wins(stage, 1, B, SHORT_MS));
    EXPECT(stage, !wins(stage, 0, B, SHORT_MS));
    stage_run(stage, 8 * MINUTE_MS + 6000);
    EXPECT(stage, wins(stage, 0, B, SHORT_MS));
}

/* The node is a cluster slot, and the replica has received nothing since before the slot's first use. */
static void promote_blank_replica(struct stage *stage)
{
    stage->sim->cluster = true;
    stage->sim->nodes[0].last_moments = stage->sim->nodes[0].snapshot;
    replication_promote(stage->sim, 0);
}

static void expect_blank_slot_waits(struct stage *stage, int32_t term_ms, int64_t wait_ms)
{
    (void)stage_crown(stage, 0, L, term_ms);
    promote_blank_replica(stage);
    restart_agents(stage);
    EXPECT(stage, !wins(stage, 0, B, term_ms));
    stage_run(stage, wait_ms - 500);
    restart_agents(stage);
    EXPECT(stage, !wins(stage, 0, B, term_ms));
    stage_run(stage, 700);
    EXPECT(stage, wins(stage, 0, B, term_ms));
}

void s24_first_grant_of_a_slot_is_lost(struct stage *stage)
{
    expect_blank_slot_waits(stage, BLANK_WAIT_MS, 2 * (int64_t)BLANK_WAIT_MS);
}

/* Two short terms do not let the clock pass the tokens of the former primary. */
void s24_blank_slot_has_a_minimum_wait(struct stage *stage)
{
    expect_blank_slot_waits(stage, LONG_MS, BLANK_WAIT_MS);
}

void s24_slot_is_first_used_much_later(struct stage *stage)
{
    promote_blank_replica(stage);
    stage->sim->nodes[0].loss_ms =
        node_ms(stage->sim, 0); /* an agent that uses other slots saw the failover */
    for (unsigned agent = 0; agent < stage->sim->n_agents; agent++) {
        agent_crash(stage->sim, agent);
    }
    stage_run(stage, BLANK_WAIT_MS + 200);
    restart_agents(stage);
    EXPECT(stage, wins(stage, 0, B, LONG_MS));
}

void s24_eviction(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, L, LONG_MS);
    node_evict(stage->sim, 0, 0, 7);
    EXPECT(stage, !wins(stage, 0, B, LONG_MS));
    stage_run(stage, 1200);
    for (unsigned i = 0; i < 20; i++) {
        EXPECT(stage, renews(stage, LONG_MS, token));
        node_evict(stage->sim, 0, 2, 7);
        EXPECT(stage, !wins(stage, 1, B, SHORT_MS));
        stage_run(stage, 300);
    }
    stage_run(stage, 4000);
    EXPECT(stage, wins(stage, 1, B, SHORT_MS));
}

void s24_unnoticed_holdoff(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, L, LONG_MS);
    (void)stage_handover(stage, 2, L, B, token);
    stage_run(stage, 20);
    node_evict(stage->sim, 0, 0, 7);
    (void)stage_campaign(stage, 0, A, LONG_MS, 0); /* agent 0 notices, and restores the outdated lease */
    stage_run(stage, 30);
    EXPECT(stage, stage_stands(stage, L, token) == 1 && stage_state(stage, 1, 0) == QUORUM_NODE_READY);
    EXPECT(stage, !wins(stage, 0, L, LONG_MS));
}

/* The replica has the leader's previous grant, and each agent crashes before it can undo its renewal. */
void s24_failed_renewals_keep_no_grant(struct stage *stage)
{
    uint64_t previous = stage_crown(stage, 0, L, LONG_MS);
    replication_sync(stage->sim);
    (void)stage_resign(stage, 0, L, previous);
    stage_run(stage, 20);
    uint64_t token = stage_crown(stage, 0, L, LONG_MS);
    replication_promote(stage->sim, 0);
    restart_agents(stage);
    EXPECT(stage, stage_stands(stage, L, previous) == 1);
    for (unsigned i = 0; i < 4; i++) {
        (void)stage_extend(stage, 0, L, LONG_MS, token);
        stage_run_half(stage);
        restart_agents(stage);
        stage_run(stage, LONG_MS / 2);
    }
    EXPECT(stage, stage_crown(stage, 1, L, LONG_MS) > token);
}
