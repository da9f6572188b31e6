/*
 * Scenario 29: a recovering node has old or incomplete data, and the agent that granted the valid lease is gone.
 * Scenario 31: a recovering node waits for its checkpoints and options.
 */
#include "stage.h"
#include "store/redis/quorum/internal.h"

#define TERM_MS  20000
#define POLL_MS  250
#define OLD_MS   8000 /* the term of the resigned lease */
#define GRACE_MS 5000

/* The candidate loses until the valid lease expires, and then wins with a higher token. */
static void expect_successor_waits(struct stage *stage, unsigned name, uint64_t token, int64_t granted_at)
{
    const struct ask *campaign = NULL;
    while (stage->sim->now < granted_at + (TERM_MS + GRACE_MS) * US_PER_MS) {
        campaign = stage_campaign(stage, 1, name, LONG_MS, 0);
        stage_run(stage, POLL_MS);
        if (stage_elected(campaign)) {
            break;
        }
    }
    EXPECT(stage, campaign != NULL && stage_elected(campaign) && campaign->result.token > token);
    EXPECT(stage, stage->sim->now >= granted_at + TERM_MS * US_PER_MS);
}

/* Node 0 saves A's lease, and node 2 misses its resignation. The successor is elected on nodes 0 and 1. */
static uint64_t replace_leader_unseen(struct stage *stage, unsigned successor, int64_t *granted_at)
{
    struct qsim *sim = stage->sim;
    uint64_t token = stage_crown(stage, 0, A, OLD_MS);
    sim->nodes[0].snapshot = sim->nodes[0].memory;
    stage_hold(stage, 0, 2);
    (void)stage_resign(stage, 0, A, token);
    stage_run(stage, 20);
    *granted_at = sim->now;
    token = stage_crown(stage, 0, successor, TERM_MS);
    agent_crash(sim, 0);
    return token;
}

void s29_snapshot_has_a_resigned_lease(struct stage *stage)
{
    int64_t granted_at;
    uint64_t token = replace_leader_unseen(stage, B, &granted_at);
    stage_restart(stage, 0, MEMORY_OLD);
    expect_successor_waits(stage, A, token, granted_at);
}

void s29_valid_lease_is_only_on_a_recovering_node(struct stage *stage)
{
    int64_t granted_at;
    uint64_t token = replace_leader_unseen(stage, B, &granted_at);
    stage_restart(stage, 0, MEMORY_OLD);
    stage_restart(stage, 1, MEMORY_KEPT);
    expect_successor_waits(stage, C, token, granted_at);
}

/* The snapshot has the fence of a claim that failed. The valid lease was repaired there after the undo. */
void s29_snapshot_has_a_higher_fence(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    int64_t granted_at = sim->now;
    stage_hold(stage, 0, 2);
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    agent_crash(sim, 0);
    sim->nodes[0].snapshot = sim->nodes[0].memory;
    struct keys *saved = &sim->nodes[0].snapshot.keys[0];
    *saved = (struct keys){.lease = NOBODY, .fence = token + 1, .fence_expires_ms = saved->fence_expires_ms};
    if (stage->variant == 1) { /* node 2 has that fence too, and the only holder restarts with its data */
        sim->nodes[2].memory.keys[0] = *saved;
        stage_restart(stage, 1, MEMORY_KEPT);
    }
    stage_restart(stage, 0, MEMORY_OLD);
    expect_successor_waits(stage, B, token, granted_at);
}

/* A leads again with a new token, which only node 1 still has. In variant 1, the renewal has no token. */
void s29_renewal_finds_an_older_token(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    int64_t granted_at;
    uint64_t token = replace_leader_unseen(stage, A, &granted_at);
    stage_restart(stage, 0, MEMORY_OLD);
    stage_run(stage, TIMEOUT_MS / 2);
    sim->nodes[1].slow_us = 5 * US_PER_MS;
    const struct ask *renewal = stage_extend(stage, 1, A, LONG_MS, stage->variant == 0 ? token : 0);
    stage_run(stage, 50);
    EXPECT(stage, stage_said(renewal, EA_UNAVAILABLE));
}

/* The two fastest nodes have the resigned lease, but one of them is recovering. */
void s29_old_data_confirms_no_leader(struct stage *stage)
{
    static const struct {
        enum election_op op;
        unsigned name;
    } cases[OLD_LEADER_VARIANTS] = {
        {OP_GET, NOBODY}, {OP_INFO, NOBODY}, {OP_CAMPAIGN, C}, {OP_RENEW, C}, {OP_RENEW, A}};
    int64_t granted_at;
    (void)replace_leader_unseen(stage, B, &granted_at);
    stage_restart(stage, 0, MEMORY_OLD);
    stage_run(stage, TIMEOUT_MS / 2);
    stage->sim->nodes[1].slow_us = 5 * US_PER_MS;
    struct question question = stage_question(1, cases[stage->variant].op, cases[stage->variant].name);
    question.token = question.candidate == A ? stage->sim->nodes[0].snapshot.keys[0].grant.claim.token : 0;
    const struct ask *ask = stage_put(stage, &question);
    stage_run(stage, TIMEOUT_MS);
    EXPECT(stage, stage_said(ask, EA_UNAVAILABLE));
}

/* Only node 1 knows that the lease has ended, and it restarts too. Its floor alone would not stop a renewal. */
void s29_recovering_node_knows_the_resignation(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    bool has_resigned = stage->variant == 0;
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    sim->nodes[0].snapshot = sim->nodes[0].memory;
    stage_hold(stage, 0, 2);
    if (has_resigned) {
        (void)stage_resign(stage, 0, A, token);
        stage_run(stage, 20);
    }
    agent_crash(sim, 0);
    stage_delete_lease(stage, 1, A);
    sim->nodes[1].memory.floor = token + 1;
    stage_restart(stage, 0, MEMORY_OLD);
    stage_restart(stage, 1, MEMORY_KEPT);
    stage_run(stage, TIMEOUT_MS / 2);
    const struct ask *renewal = stage_extend(stage, 1, A, TERM_MS, token);
    stage_run(stage, 20);
    EXPECT(stage, stage_said(renewal, has_resigned ? EA_UNAVAILABLE : EA_OK));
}

/* The lease is on a bare majority, of which one node restarts: empty, or in variant 1 with its data. */
void s29_renewal_settles_an_unverified_lease(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    stage_hold(stage, 0, 2);
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    agent_crash(sim, 0);
    stage_restart(stage, 0, stage->variant == 0 ? MEMORY_EMPTY : MEMORY_KEPT);
    stage_run(stage, GRACE_MS);
    EXPECT(stage, !node_admitted(sim, 0) && stage_stands(stage, A, token) == 1 + stage->variant);
    const struct ask *renewal = stage_extend(stage, 1, A, TERM_MS, token);
    stage_run(stage, LONG_MS);
    EXPECT(stage, stage_said(renewal, EA_OK) && node_admitted(sim, 0) && stage_stands(stage, A, token) == 3);
}

/* A node restarts with its data. Another is down, or in variant 1 has a floor that could hide a resignation. */
void s29_leader_renews_on_a_recovering_node(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    agent_crash(stage->sim, 0);
    if (stage->variant == 0) {
        node_die(stage->sim, 2);
    } else {
        stage_delete_lease(stage, 2, A);
        stage->sim->nodes[2].memory.floor = token + 1;
    }
    stage_restart(stage, 0, MEMORY_KEPT);
    stage_run(stage, GRACE_MS);
    const struct ask *renewal = stage_extend(stage, 1, A, TERM_MS, token);
    stage_run(stage, 20);
    EXPECT(stage, stage_said(renewal, stage->variant == 0 ? EA_OK : EA_UNAVAILABLE));
}

/* One of five nodes misses a resignation, and another restarts. The remaining three prove the end. */
void s29_ready_node_missed_a_resignation(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    for (unsigned agent = 0; agent < sim->n_agents; agent++) {
        agent_crash(sim, agent);
    }
    sim->n_nodes = 5;
    sim->majority = 3;
    qsim_start(sim);
    stage_run(stage, GRACE_MS);
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    stage_hold(stage, 0, 4);
    (void)stage_resign(stage, 0, A, token);
    stage_run(stage, 20);
    agent_crash(sim, 0);
    stage_restart(stage, 0, MEMORY_EMPTY);
    stage_run(stage, GRACE_MS);
    EXPECT(stage, node_admitted(sim, 0) && stage_stands(stage, A, token) == 1);
}

/* B's failed claim on node 1 has the same token as A's lease on the other nodes, and a newer owner. */
void s29_rival_claim_has_the_same_token(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    agent_crash(sim, 0);
    struct keys *keys = &sim->nodes[1].memory.keys[0];
    keys->lease = keys->grant.name = B;
    keys->grant.claim.owner.clock++;
    stage_restart(stage, 0, MEMORY_EMPTY);
    stage_run(stage, GRACE_MS);
    const struct ask *campaign = stage_campaign(stage, 1, B, LONG_MS, 0);
    stage_run(stage, TIMEOUT_MS);
    EXPECT(stage, !stage_elected(campaign) && stage_stands(stage, B, token) == 1);
}

/* Failed renewals have extended the resigned lease on nodes 0 and 2, so it outlasts the longest term. */
void s29_old_lease_outlasts_the_wait(struct stage *stage)
{
    int64_t granted_at;
    (void)replace_leader_unseen(stage, B, &granted_at);
    stage_restart(stage, 0, MEMORY_OLD);
    stage_run(stage, GRACE_MS);
    for (unsigned node = 0; node <= 2; node += 2) {
        struct keys *keys = &stage->sim->nodes[node].memory.keys[0];
        keys->lease_expires_ms = keys->grant.expires_ms = node_ms(stage->sim, node) + TERM_MS;
    }
    stage_run(stage, TERM_MS - TIMEOUT_MS);
    EXPECT(stage, !node_admitted(stage->sim, 0));
    stage_run(stage, GRACE_MS);
    EXPECT(stage, node_admitted(stage->sim, 0));
}

/* All nodes restart with their data. Node 2 has missed the grant, or has a later fence, or has an earlier grant. */
void s29_all_restart_and_one_lacks_the_lease(struct stage *stage)
{
    enum { MISSED, LATER_FENCE, EARLIER_GRANT };
    struct qsim *sim = stage->sim;
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    agent_crash(sim, 0);
    struct keys *keys = &sim->nodes[2].memory.keys[0];
    keys->fence = keys->grant.claim.token = stage->variant == LATER_FENCE ? token + 1 : token - 1;
    keys->lease = stage->variant == EARLIER_GRANT ? A : NOBODY;
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        stage_restart(stage, node, MEMORY_KEPT);
    }
    stage_run(stage, GRACE_MS);
    bool is_copied = stage->variant == MISSED;
    EXPECT(stage, node_admitted(sim, 2));
    EXPECT(stage,
           (is_copied ? stage_stands(stage, A, token) : stage_stands(stage, DISPUTED, token + 1)) == 3);
}

/* Node 2 restarts. Only node 0 has a lease in election 0, and all nodes but `lacking` have one in election 1. */
static void restart_with_two_elections(struct stage *stage, unsigned lacking)
{
    struct qsim *sim = stage->sim;
    sim->n_elections = 2;
    (void)stage_crown(stage, 0, A, TERM_MS / 2);
    agent_crash(sim, 0);
    agent_crash(sim, 2);
    const struct keys vacant = {.lease = NOBODY};
    for (unsigned node = 0; node < sim->n_nodes; node++) {
        struct keys *keys = sim->nodes[node].memory.keys;
        keys[0].lease_expires_ms = keys[0].grant.expires_ms = node_ms(sim, node) + TERM_MS;
        keys[1] = node == lacking ? vacant : keys[0];
        keys[0] = node == 0 ? keys[0] : vacant;
    }
    stage_restart(stage, 2, MEMORY_KEPT);
}

/* The scan finds the unverified lease on node 0 before it reaches the old grant on node 2. */
void s29_old_lease_is_on_a_later_page(struct stage *stage)
{
    restart_with_two_elections(stage, 0);
    stage_run(stage, TERM_MS - TIMEOUT_MS);
    EXPECT(stage, !node_admitted(stage->sim, 2));
    stage_run(stage, GRACE_MS);
    EXPECT(stage, node_admitted(stage->sim, 2));
}

/* While the unverified lease remains, the other one is copied only once, whichever the scan finds first. */
void s29_waiting_node_is_fully_scanned_once(struct stage *stage)
{
    restart_with_two_elections(stage, 2);
    for (unsigned node = 0; stage->variant == 1 && node < stage->sim->n_nodes; node++) {
        struct keys *keys = stage->sim->nodes[node].memory.keys;
        struct keys first = keys[0];
        keys[0] = keys[1];
        keys[1] = first;
    }
    stage_run(stage, OLD_MS);
    struct quorum_status status;
    quorum_status(stage->sim->agents[1].quorum, &status);
    EXPECT(stage, !node_admitted(stage->sim, 2) && status.repairs == 1);
}

/* Nodes 0 and 1 resume without node 2. Failed renewals have extended a grant on node 0, or in variant 1 on both. */
void s29_two_nodes_wait_for_a_minority_grant(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    (void)stage_crown(stage, 0, A, LONG_MS);
    for (unsigned node = 0; node <= stage->variant; node++) {
        struct keys *keys = &sim->nodes[node].memory.keys[0];
        keys->lease_expires_ms = keys->grant.expires_ms = node_ms(sim, node) + TERM_MS;
    }
    if (stage->variant == 0) {
        stage_delete_lease(stage, 1, A);
    }
    node_die(sim, 2);
    stage_restart(stage, 0, MEMORY_KEPT);
    stage_restart(stage, 1, MEMORY_KEPT);
    stage_run(stage, TERM_MS - TIMEOUT_MS);
    EXPECT(stage, node_admitted(sim, 0) == (stage->variant == 1));
    stage_run(stage, GRACE_MS);
    EXPECT(stage, node_admitted(sim, 0) && node_admitted(sim, 1));
}

/* Nodes 0 and 2 agree on a resigned lease, which failed renewals have extended. Node 1 returns after the wait. */
void s29_two_nodes_do_not_confirm_an_old_grant(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    int64_t granted_at;
    (void)replace_leader_unseen(stage, B, &granted_at);
    for (unsigned agent = 1; agent < sim->n_agents; agent++) {
        sim->swarm.parted_until[agent][1] = sim->now + (TERM_MS + GRACE_MS) * US_PER_MS;
        network_cut(sim, agent, 1, 0);
    }
    stage_restart(stage, 0, MEMORY_OLD);
    for (unsigned node = 0; node <= 2; node += 2) {
        struct keys *keys = &sim->nodes[node].memory.keys[0];
        keys->lease_expires_ms = keys->grant.expires_ms = node_ms(sim, node) + 2 * (int64_t)TERM_MS;
    }
    stage_run(stage, TERM_MS + GRACE_MS - 100);
    for (unsigned agent = 1; agent < sim->n_agents; agent++) {
        EXPECT(stage, sim->agents[agent].quorum->nodes[0].wait_cause ==
                          DELAY_NONE); /* a full scan must come first */
    }
    stage_run(stage, OLD_MS);
    EXPECT(stage, stage_state(stage, 1, 1) == QUORUM_NODE_READY && !node_admitted(sim, 0));
}

/* Only node 2 had a ceiling that is far ahead of the agents' clocks. They read it before that node stopped. */
void s29_floor_covers_an_unreachable_ceiling(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    sim->nodes[2].memory.ceiling += TERM_MS * US_PER_MS;
    uint64_t ceiling = sim->nodes[2].memory.ceiling;
    stage_run(stage, LONG_MS);
    node_die(sim, 2);
    stage_restart(stage, 0, MEMORY_EMPTY);
    stage_restart(stage, 1, MEMORY_EMPTY);
    stage_run(stage, GRACE_MS);
    EXPECT(stage, node_admitted(sim, 0) && sim->nodes[0].memory.floor >= ceiling);
}

/* Node 0 has stored no term, node 1 loses its data, and node 2 stays down. All agents restart. */
void s29_only_the_missing_node_has_the_term(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    int64_t granted_at = sim->now;
    stage_hold(stage, 0, 0);
    (void)stage_crown(stage, 0, A, TERM_MS);
    for (unsigned agent = 0; agent < sim->n_agents; agent++) {
        agent_crash(sim, agent);
    }
    sim->nodes[0].memory.max_term_ms = 0;
    sim->max_term_ms = 10 * (int64_t)TERM_MS;
    stage_restart(stage, 0, MEMORY_KEPT);
    stage_restart(stage, 1, MEMORY_EMPTY);
    node_die(sim, 2);
    agent_boot(sim, 1);
    const struct ask *campaign = NULL;
    do {
        stage_run(stage, LONG_MS);
        campaign = stage_campaign(stage, 1, B, TERM_MS, 0);
        stage_run(stage, TIMEOUT_MS);
    } while (!stage_elected(campaign) && sim->now < granted_at + (TERM_MS + GRACE_MS) * US_PER_MS);
    EXPECT(stage, stage_elected(campaign) && sim->now >= granted_at + TERM_MS * US_PER_MS);
}

/* In cluster mode, a ready node's slot moves to another server while the resync is scanning it. */
void s29_slot_moves_during_the_scan(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    agent_crash(sim, 1);
    agent_crash(sim, 2);
    struct quorum *quorum = sim->agents[0].quorum;
    const struct node *moved = &quorum->nodes[1];
    stage_restart(stage, 0, MEMORY_EMPTY);
    for (unsigned ms = 0; ms < GRACE_MS && moved->cmd.verb != QUORUM_NODE_SCAN; ms++) {
        stage_run(stage, 1);
    }
    EXPECT(stage, moved->cmd.verb == QUORUM_NODE_SCAN && moved->in_flight);
    struct quorum_hello hello = moved->hello;
    quorum_node_moved(quorum, quorum->now, moved->index, &hello);
    stage_run(stage, GRACE_MS);
    EXPECT(stage, node_admitted(sim, 0));
}

/* A leader resigns while a node is down. Both other nodes confirm that, so the node need not wait. */
void s29_node_missed_a_resignation(struct stage *stage)
{
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    node_die(stage->sim, 0);
    (void)stage_resign(stage, 0, A, token);
    stage_run(stage, 20);
    node_boot(stage->sim, 0, MEMORY_KEPT);
    stage_run(stage, GRACE_MS);
    EXPECT(stage, node_admitted(stage->sim, 0) && stage_stands(stage, A, token) == 0);
}

/* Node 0 returns with an earlier lease, node 1 has the valid one, and node 2 has none. */
void s29_old_lease_does_not_prove_a_vacancy(struct stage *stage)
{
    int64_t granted_at;
    (void)replace_leader_unseen(stage, B, &granted_at);
    stage_delete_lease(stage, 2, A);
    stage_restart(stage, 0, MEMORY_OLD);
    stage_run(stage, TIMEOUT_MS / 2);
    struct question read = stage_question(1, OP_GET, NOBODY);
    const struct ask *ask = stage_put(stage, &read);
    stage_run(stage, 20);
    EXPECT(stage, stage_said(ask, EA_UNAVAILABLE));
}

static bool is_awaited(const struct qsim *sim, unsigned node, enum quorum_verb verb)
{
    const struct flight *flight = sim->agents[0].conns[node]->out;
    return flight != NULL && flight->copy.verb == verb;
}

/* The only node that still has the lease lists it, but fails the read that follows. */
void s29_holder_fails_during_the_resync(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    agent_crash(sim, 1);
    agent_crash(sim, 2);
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    stage_delete_lease(stage, 1, A);
    sim->nodes[1].memory.keys[0].grant.exists = false;
    sim->nodes[1].memory.keys[0].fence = token + 1; /* left by a failed handover */
    node_flush(sim, 0);
    bool has_listed = false;
    for (int64_t ms = 0; ms < GRACE_MS; ms++) {
        stage_run(stage, 1);
        if (has_listed && is_awaited(sim, 2, QUORUM_READ)) {
            sim->nodes[2].failing_until = sim->now + 2 * US_PER_MS;
        }
        has_listed = has_listed || is_awaited(sim, 2, QUORUM_NODE_SCAN);
    }
    EXPECT(stage, has_listed && !node_admitted(sim, 0));
}

/* Every read of node 2 fails for longer than the term. Node 0 has an old grant, or in variant 1 no data. */
void s29_failed_reads_do_not_hide_an_old_grant(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    int64_t granted_at;
    (void)replace_leader_unseen(stage, B, &granted_at);
    stage_restart(stage, 0, stage->variant == 0 ? MEMORY_OLD : MEMORY_EMPTY);
    for (unsigned node = 0; node <= 2; node += 2) { /* as after failed renewals */
        struct keys *keys = &sim->nodes[node].memory.keys[0];
        keys->lease_expires_ms = keys->grant.expires_ms = node_ms(sim, node) + TERM_MS + OLD_MS;
    }
    sim->nodes[2].memory.keys[0].fence = HLC_LIMIT; /* makes its replies invalid */
    stage_run(stage, TERM_MS + GRACE_MS);
    EXPECT(stage, node_admitted(sim, 0) == (stage->variant == 1));
    stage_run(stage, OLD_MS);
    EXPECT(stage, node_admitted(sim, 0));
}

/* A resignation has reached only node 2, so the lease cannot be verified after node 0 is flushed. */
void s29_reservation_replaces_a_lost_lease(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    int64_t granted_at = sim->now;
    uint64_t token = stage_crown(stage, 0, A, TERM_MS);
    agent_crash(sim, 0);
    stage_hold(stage, 2, 0);
    stage_hold(stage, 2, 1);
    (void)stage_resign(stage, 2, A, token);
    stage_run(stage, 20);
    agent_crash(sim, 2);
    node_flush(sim, 0);
    while (!sim->nodes[0].memory.marker.exists) {
        stage_run(stage, 10);
    }
    stage_run(stage, TIMEOUT_MS / 2);
    stage_set_lease(stage, 0, A); /* the delayed first round of a campaign */
    expect_successor_waits(stage, B, token, granted_at);
}

/* In variant 1, a majority restarts. */
void s31_node_waits_for_its_data(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    uint64_t token = stage_crown(stage, 0, L, LONG_MS);
    sim->copies_stall = true;
    for (unsigned node = 0; node <= stage->variant; node++) {
        stage_restart(stage, node, MEMORY_EMPTY);
    }
    for (int64_t ms = 0; ms < INT64_C(5) * LONG_MS; ms += LONG_MS / 2) {
        stage_run(stage, LONG_MS / 2);
        const struct ask *renewal = stage_extend(stage, 0, L, LONG_MS, token);
        stage_run(stage, 20);
        EXPECT(stage, stage_said(renewal, EA_OK) && !node_admitted(sim, 0));
    }
    sim->copies_stall = false;
    stage_run(stage, TIMEOUT_MS);
    EXPECT(stage, node_admitted(sim, 0) && node_admitted(sim, 1));
}

/* The only other node that has a checkpoint stops responding after the recovery has begun. */
void s31_copy_needs_a_recovery_quorum(struct stage *stage)
{
    struct qsim *sim = stage->sim;
    sim->nodes[1].memory.registers[REGISTER_CHECKPOINT] = 1;
    agent_crash(sim, 1);
    agent_crash(sim, 2);
    stage_restart(stage, 0, MEMORY_EMPTY);
    for (unsigned ms = 0; ms < GRACE_MS && !sim->agents[0].quorum->nodes[0].is_resynced; ms++) {
        stage_run(stage, 1);
    }
    sim->nodes[1].stopped_until = sim->now + GRACE_MS * US_PER_MS;
    network_cut(sim, 0, 1, 0);
    stage_run(stage, GRACE_MS + LONG_MS);
    EXPECT(stage, node_admitted(sim, 0) && sim->nodes[0].memory.registers[REGISTER_CHECKPOINT] == 1);
}
