/*
 * Handovers. A handover replaces the leader's lease with one for the successor in a single round, so the
 * election is never vacant in between.
 *
 *   1. The attempt takes a new token and sends HANDOVER to every ready node. Each node checks the request's
 *      conditions, saves the old lease, and writes the successor's.
 *   2. If a majority accepts, the handover succeeds, and the other nodes are repaired.
 *   3. If a majority reports that a condition failed, the request fails with EA_HELD.
 *   4. If nodes rejected the token as too low, the round is repeated once with a higher token.
 *
 * After any failure, each node that may have accepted gets its saved lease back, so the old leader keeps its
 * majority (I13, scenario 7). The scheduler notifies and drains the old leader before it submits this
 * request.
 */
#include "core/lease.h"
#include "store/redis/quorum/internal.h"

static const char *const reason_no_quorum = "handover rolled back: not accepted by a majority of Redis nodes";
static const char *const reason_timeout =
    "handover rolled back: timed out waiting for a majority of Redis nodes";

/*
 * Chooses the successor's token and sends HANDOVER to the nodes. Also called when a blocked attempt resumes,
 * and to retry after a node rejected the token as too low.
 */
static void handover_start(struct quorum *q, struct attempt *a)
{
    if (!holdoff_admits(q, a)) {
        return;
    }
    if (a->claim.owner.clock == 0) {
        a->claim.owner = quorum_owner_new(q);
        a->valid_until = lease_valid_until(a->request->start, a->term_ms);
    }
    a->claim.token = quorum_clock_next(q);
    if (a->claim.owner.clock == 0 || a->claim.token == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, REASON_CLOCK);
        return;
    }
    bool ceiling = bounds_cover_token(q, a->claim.token);
    bool term = bounds_cover_term(q, a->term_ms);
    if (ceiling && term) {
        HOLDS(q, I20, a->claim.token <= q->verified_ceiling && a->term_ms <= q->verified_term_ms);
        attempt_start_round(q, a, PHASE_EXECUTE);
    } else {
        attempt_block(q, a, PHASE_QUEUED);
    }
}

static void roll_back(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (s->written == WRITE_NONE) {
        return;
    }
    HOLDS(q, I13, !a->won && s->handover_sent.token != 0);
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_UNDO_HANDOVER, MONO_NEVER);
    cmd->token = s->handover_sent.token;
    cmd->owner = s->handover_sent.owner;
    attempt_send_uncounted(q, a, s);
}

static void handover_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (attempt_phase(a) != PHASE_EXECUTE) {
        return;
    }
    /*
     * Before a retry, roll back any write that the first HANDOVER made on this node. Otherwise the retry
     * would find the successor's lease instead of the old leader's.
     */
    if (s->written != WRITE_NONE) {
        roll_back(q, a, s);
        return;
    }
    if (node_state(&q->nodes[s->cmd.node]) != QUORUM_NODE_READY) {
        return;
    }
    s->written = WRITE_POSSIBLE;
    s->handover_sent = a->claim;
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_HANDOVER, a->deadline);
    struct lease_version version = a->request->version;
    cmd->expect.token = a->request->token;
    if (version.by != 0) {
        cmd->expect.owner = (struct quorum_owner){.clock = version.at, .agent = version.by};
    }
    attempt_send(q, a, s);
}

static void handover_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                            const struct quorum_reply *reply)
{
    if (s->cmd.verb == QUORUM_UNDO_HANDOVER) {
        if (reply->result == QUORUM_OK) {
            s->written = WRITE_NONE;
        }
        return;
    }
    if (s->cmd.verb != QUORUM_HANDOVER) {
        return;
    }
    bool is_valid = quorum_observe(q, reply->token) && quorum_observe(q, reply->fence);
    s->has_reply = true;
    s->result = reply->result;
    s->name_hash = reply->name.n > 0 ? attempt_hash_name(q, reply->name) : 0;
    s->seen.token = is_valid ? reply->token : 0;
    if (reply->result == QUORUM_OK) {
        s->written = WRITE_CONFIRMED;
        s->expect = s->seen;
        s->seen = s->handover_sent;
    } else if (reply->result != QUORUM_LOST) {
        s->written = WRITE_NONE;
    }
}

/*
 * Returns true if the election had a leader before the handover. The old leader's lease was on a majority,
 * and a majority accepted the handover. At least one node is in both, and its reply contains the old token.
 */
static bool had_leader(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s) && s->result == QUORUM_OK && s->expect.token != 0) {
            return true;
        }
    }
    return false;
}

static void succeed(struct quorum *q, struct attempt *a, struct str replaced)
{
    bool had_previous = had_leader(q, a);
    if (!mono_before(q->now.mono, a->valid_until) && !q->faults.validity_unchecked) {
        attempt_fail(q, a, EA_UNAVAILABLE, REASON_LATE);
        return;
    }
    if (!holdoff_confirms(q, a)) {
        return;
    }
    struct election_event event = {
        .at = q->now.wall,
        .action = had_previous ? ACTION_HANDED_OVER : ACTION_ELECTED,
        .kind = a->names.kind,
        .election = a->names.election,
        .leader = a->names.candidate,
        .previous = had_previous ? replaced : (struct str){NULL, 0},
        .token = a->claim.token,
    };
    if (had_previous) {
        known_leases_remove(q, &a->names, replaced);
    }
    attempt_win(q, a, a->claim.token);
    if (q->hooks.event != NULL) {
        q->hooks.event(q->hooks.arg, &event);
    }
}

/*
 * Fails the handover with EA_HELD. Called when a majority of nodes replied that the current lease differs
 * from the one that the request specified, in its leader, token or lease version.
 */
static void fail_condition(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                           const struct quorum_reply *reply)
{
    unsigned tokens = 0;
    bool has_holder = latest != NULL && latest->result == QUORUM_NO && slot_is_current(a, latest) &&
                      latest->seen.token != 0;
    /* Report the current leader only if a majority agrees on its name and token (I26). */
    if (has_holder && attempt_count_same_name(q, a, latest, &tokens) >= q->majority &&
        tokens >= q->majority) {
        attempt_fail_held(q, a, reply->name, latest->seen.token);
    } else {
        attempt_fail(q, a, EA_HELD, NULL);
    }
}

static void handover_evaluate(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                              const struct quorum_reply *reply)
{
    if (attempt_phase(a) != PHASE_EXECUTE) {
        return;
    }
    unsigned ok = attempt_count(q, a, QUORUM_OK);
    if (ok >= q->majority) {
        succeed(q, a, latest != NULL && latest->result == QUORUM_OK ? reply->name : a->names.from);
    } else if (attempt_count(q, a, QUORUM_NO) >= q->majority) {
        fail_condition(q, a, latest, reply);
    } else if (ok + attempt_pending(q, a) >= q->majority) {
        return;
    } else if (attempt_count(q, a, QUORUM_LOW) > 0 && !a->in_second_step) {
        a->in_second_step = true;
        q->claims_low++;
        handover_start(q, a);
    } else if (attempt_pending(q, a) == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
    }
}

/*
 * After success, copies the new lease to a node that lacks it. After failure, puts the old lease back (I13).
 */
static void handover_clean_up(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (a->won) {
        attempt_repair(q, a, s);
    } else {
        roll_back(q, a, s);
    }
}

static void handover_time_out(struct quorum *q, struct attempt *a)
{
    attempt_fail(q, a, EA_UNAVAILABLE, reason_timeout);
}

const struct attempt_ops handover_ops = {
    .start = handover_start,
    .send = handover_send,
    .record = handover_record,
    .evaluate = handover_evaluate,
    .clean_up = handover_clean_up,
    .time_out = handover_time_out,
};
