/*
 * Renewals. A renewal sends RENEW to all nodes, and succeeds if a majority holds the lease with the same
 * token. After the response, the lease is copied to the nodes that lack it. Two cases need a second step
 * before the response:
 *
 *  - Only a minority may hold the token, after restarts or while the campaign's claims are still in flight.
 *    The renewal then writes it to ready nodes that lack it (a refill) to reach a majority. It skips nodes
 *    that have seen a higher token.
 *  - The lease has no token if a third-party election agent granted or extended it. The renewal then
 *    writes a new token.
 */
#include "core/lease.h"
#include "store/redis/quorum/internal.h"

static const char *const reason_no_quorum = "cannot confirm the lease on a majority of Redis nodes";
static const char *const reason_concurrent = "a concurrent request modified the lease";

static void claim_uncommitted(struct quorum *q, struct attempt *a);

static void renew_start(struct quorum *q, struct attempt *a)
{
    if (attempt_phase(a) == PHASE_BLOCKED && a->resume == PHASE_CLAIM) {
        claim_uncommitted(q, a);
        return;
    }
    if (a->claim.owner.clock == 0) {
        a->claim.owner = quorum_owner_new(q);
        a->valid_until = lease_valid_until(a->request->start, a->term_ms);
        /*
         * A renewal may write the lease to nodes that lack it, but only with a token that the client sent or
         * that this agent saw on a majority (I14). Any other token could be a crashed agent's partial claim,
         * which was never granted (E4 in core/DESIGN.md).
         */
        a->expected_token = a->request->token != 0 ? a->request->token : known_leases_token(q, &a->names);
    }
    if (a->claim.owner.clock == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, REASON_CLOCK);
    } else if (!bounds_cover_term(q, a->term_ms) && !bounds_nodes_store_term(q, a->term_ms)) {
        attempt_block(q, a, PHASE_QUEUED);
    } else {
        attempt_start_round(q, a, PHASE_RENEW);
    }
}

static void renew_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                         const struct quorum_reply *reply)
{
    if (s->cmd.verb == QUORUM_RENEW) {
        renew_round_record(q, a, s, reply);
    } else if (s->cmd.verb == QUORUM_CLAIM) {
        s->has_reply = true;
        s->result = reply->result;
        if (reply->result == QUORUM_OK) {
            s->seen = (struct quorum_claim){s->cmd.token, s->cmd.owner};
        }
    } else if (s->cmd.verb == QUORUM_REPAIR && s->refill == REFILL_SENT) {
        s->refill = reply->result == QUORUM_OK ? REFILL_DONE : REFILL_REJECTED;
    }
}

/* Node counts that summarize the replies to a RENEW round. */
struct renew_counts {
    /* ready nodes that hold the expected token with this attempt as its owner, including refilled ones */
    unsigned holding;
    unsigned refilling;   /* nodes to which the missing lease is being written */
    unsigned refillable;  /* ready nodes that lack a token and have seen none above a->expected_token */
    unsigned uncommitted; /* refillable nodes that hold the leader's lease */
    unsigned accepted;    /* those of them whose fence is the expected token */
    unsigned refills;     /* nodes to which a refill was sent, whatever its result */
    unsigned missing;     /* ready nodes without a lease */
    unsigned pending;     /* nodes that have not replied to RENEW yet */
};

static bool is_refillable(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s)
{
    bool ready = !s->was_recovering || q->faults.count_recovering;
    bool keeps_token = a->request->token != 0 && !q->faults.renewal_claims; /* I18 */
    bool lacks_token = s->result == QUORUM_MISSING || (s->result == QUORUM_UNCOMMITTED && keeps_token);
    return slot_is_current(a, s) && lacks_token && ready && s->refill == REFILL_NONE &&
           (s->fence <= a->expected_token || q->faults.refill_unchecked);
}

static struct renew_counts count_replies(const struct quorum *q, const struct attempt *a)
{
    struct renew_counts counts = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool is_refilling = s->in_flight && s->refill == REFILL_SENT;
        bool ready = !s->was_recovering || q->faults.count_recovering;
        counts.refilling += is_refilling ? 1 : 0;
        counts.pending += s->in_flight && !is_refilling ? 1 : 0;
        bool is_uncommitted = is_refillable(q, a, s) && s->result == QUORUM_UNCOMMITTED;
        counts.refillable += is_refillable(q, a, s) ? 1 : 0;
        counts.uncommitted += is_uncommitted ? 1 : 0;
        counts.accepted += is_uncommitted && s->fence == a->expected_token ? 1 : 0;
        counts.refills += s->refill != REFILL_NONE ? 1 : 0;
        counts.missing +=
            slot_is_current(a, s) && ready && s->result == QUORUM_MISSING && s->refill != REFILL_DONE ? 1 : 0;
        counts.holding +=
            s->refill == REFILL_DONE ||
                    (slot_is_current(a, s) && ready && s->result == QUORUM_OK &&
                     s->seen.token == a->expected_token && quorum_owner_equal(s->seen.owner, a->claim.owner))
                ? 1
                : 0;
    }
    return counts;
}

static void refill(struct quorum *q, struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        if (s->in_flight || !is_refillable(q, a, s) || node_state(&q->nodes[i]) != QUORUM_NODE_READY) {
            continue;
        }
        HOLDS(q, I14, a->expected_token != 0 && s->fence <= a->expected_token && !s->was_recovering);
        s->refill = REFILL_SENT;
        q->repairs++;
        struct quorum_command *cmd =
            attempt_command(a, s, QUORUM_REPAIR, mono_min(a->deadline, a->valid_until));
        cmd->token = a->expected_token;
        attempt_send_uncounted(q, a, s);
    }
}

static void succeed(struct quorum *q, struct attempt *a, uint64_t token)
{
    if (token < a->request->token && holdoff_covers(q, a->term_ms)) {
        /*
         * The node holds an older lease than the client does, because it lost data. Another agent may still
         * restore the client's lease, so return an error that the client retries.
         */
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
    } else if (a->request->token != 0 && token != a->request->token && !attempt_tried(a, token)) {
        attempt_fail_held(q, a, a->request->candidate, token);
    } else if (!mono_before(q->now.mono, a->valid_until) && !q->faults.validity_unchecked) {
        attempt_fail(q, a, EA_UNAVAILABLE, REASON_LATE);
    } else {
        attempt_win(q, a, token);
    }
}

/* --- Claiming a token for an uncommitted lease --- */

/*
 * Returns true if a majority of nodes holds the client's lease and has accepted no token above the client's
 * token. Also returns true if the request has no token.
 */
static bool client_token_is_current(const struct quorum *q, const struct attempt *a)
{
    uint64_t client_token = a->request->token;
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        n += slot_is_current(a, s) && s->has_own_lease &&
                     (s->fence <= client_token || attempt_tried(a, s->fence))
                 ? 1
                 : 0;
    }
    return client_token == 0 || n >= q->majority;
}

/*
 * Returns true if the renewal may give the lease a new token. A concurrent resignation of the old token would
 * miss the new one, so the client's token is replaced only if a third-party agent can have removed it (I18).
 */
static bool may_replace_token(const struct quorum *q, const struct attempt *a,
                              const struct renew_counts *counts)
{
    bool is_removed = q->options.has_foreign_agents && counts->holding == 0;
    return q->faults.renewal_claims || (counts->refills == 0 && (a->request->token == 0 || is_removed));
}

/*
 * Writes a new token for the leader's lease. Called when a majority holds the lease but no token for it has a
 * majority. If the write fails, it is not rolled back, because the lease existed before this attempt (I10).
 */
static void claim_uncommitted(struct quorum *q, struct attempt *a)
{
    uint64_t token = quorum_clock_next(q); /* I1: this exceeds every token that the nodes have reported */
    if (token == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, REASON_CLOCK);
    } else if (!bounds_cover_token(q, token)) {
        /* I20: wait until a majority stores an upper bound for this token */
        attempt_block(q, a, PHASE_CLAIM);
    } else {
        a->claim.token = token;
        a->tried[a->n_tried++] = a->claim; /* at most two entries: one for each RENEW round */
        attempt_start_round(q, a, PHASE_CLAIM);
    }
}

static void renew_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (attempt_phase(a) == PHASE_RENEW) {
        renew_round_send(q, a, s);
    } else if (attempt_phase(a) == PHASE_CLAIM && s->has_own_lease &&
               (s->expect.token == a->expected_token ||
                !claim_must_wait(q, a, s)) && /* I8, for a late reply */
               node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY) {
        attempt_command(a, s, QUORUM_CLAIM, a->deadline)->expect = s->expect;
        attempt_send(q, a, s);
    }
}

/*
 * Returns true if the client's token provably never won an election. s->fence is at least as high as every
 * token that the node has accepted. If s->fence is below the client's token on a majority, no majority ever
 * accepted that token.
 */
static bool was_never_won(const struct quorum *q, const struct attempt *a)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool lacks_lease = s->result == QUORUM_OTHER || s->result == QUORUM_MISSING;
        n += slot_is_current(a, s) && lacks_lease && !s->was_recovering && s->fence < a->expected_token ? 1
                                                                                                        : 0;
    }
    return n >= q->majority && known_leases_token(q, &a->names) != a->expected_token;
}

/*
 * `token` belongs to another candidate's lease. Returns true if that lease could be older than the renewing
 * client's lease. The other candidate must then not be reported as the leader. This can happen after data
 * loss, if one agent restores the older lease before another agent restores the newer one.
 */
static bool is_superseded(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    if ((a->request->token == 0 || token < a->request->token) && holdoff_covers(q, a->term_ms)) {
        return true; /* the caller may have a newer lease that has not been restored yet */
    }
    return token != 0 && token < a->expected_token && quorum_is_plausible_token(q, a->expected_token) &&
           !was_never_won(q, a);
}

/*
 * Handles the case that a majority of nodes stores another candidate's lease with the same token. The renewal
 * then fails, or is retried if those replies are stale. Returns true if this case applied.
 */
static bool held_by_other(struct quorum *q, struct attempt *a, const struct attempt_slot *latest,
                          const struct quorum_reply *reply)
{
    if (latest == NULL || !slot_is_current(a, latest) || latest->result != QUORUM_OTHER ||
        !latest->committed) {
        return false;
    }
    if (!leader_is_verified(q, a, latest, latest->seen.token) || is_superseded(q, a, latest->seen.token)) {
        return false;
    }
    uint64_t token = 0;
    if (leader_evaluate(q, a, latest, &token) == LEADER_UNSETTLED) {
        attempt_retry_soon(q, a);
        return true;
    }
    known_leases_remove(q, &a->names, a->names.candidate);
    attempt_fail_held(q, a, reply->name, token);
    return true;
}

static bool lacks_own_lease(const struct attempt *a, const struct attempt_slot *s)
{
    bool has_result =
        s->result == QUORUM_MISSING || s->result == QUORUM_RECOVERING || s->result == QUORUM_OTHER;
    return slot_is_current(a, s) && has_result && !s->has_own_lease;
}

/*
 * Handles the case that a majority of nodes is ready and stores another candidate's lease without a token. A
 * third-party election agent could have granted that lease. Returns true if the request was completed or a
 * retry was scheduled.
 *
 * The case applies only if every node has replied and none holds the renewing client's lease. Otherwise the
 * other lease could come from a campaign that is about to lose, and the client could still be the leader
 * (scenario 10).
 */
static bool held_by_uncommitted_lease(struct quorum *q, struct attempt *a, const struct attempt_slot *latest,
                                      const struct quorum_reply *reply)
{
    for (unsigned i = 0; i < q->n; i++) {
        if (!lacks_own_lease(a, &a->slots[i])) {
            return false;
        }
    }
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        unsigned names = 0;
        for (unsigned k = 0; k < q->n; k++) {
            const struct attempt_slot *other = &a->slots[k];
            names += slot_is_current(a, s) && slot_is_current(a, other) && s->result == QUORUM_OTHER &&
                             other->result == QUORUM_OTHER && !other->was_recovering &&
                             other->name_hash == s->name_hash
                         ? 1
                         : 0;
        }
        if (names < q->majority) {
            continue;
        }
        uint64_t token = 0;
        enum leader_status status = leader_evaluate(q, a, s, &token);
        if (is_superseded(q, a, token)) {
            return false;
        }
        if (status == LEADER_UNSETTLED) {
            attempt_retry_soon(q, a);
        } else if (status == LEADER_UNVERIFIABLE) {
            attempt_fail(q, a, EA_UNAVAILABLE, leader_reason_unknown);
        } else {
            bool has_name =
                latest != NULL && latest->name_hash == s->name_hash && reply->result == QUORUM_OTHER;
            known_leases_remove(q, &a->names, a->names.candidate);
            attempt_fail_held(q, a, has_name ? reply->name : (struct str){NULL, 0}, 0);
        }
        return true;
    }
    return false;
}

/*
 * Decides the next step while the renewal has not succeeded on a majority: write the lease to nodes that lack
 * it, claim a new token, wait for more replies, or fail.
 */
static void evaluate_without_quorum(struct quorum *q, struct attempt *a, const struct attempt_slot *latest,
                                    const struct quorum_reply *reply)
{
    struct renew_counts counts = count_replies(q, a);
    /* A slot migration can separate a lease from its token on every node. The fence still confirms the token. */
    bool is_separated =
        !q->options.has_foreign_agents && counts.accepted > 0 && counts.uncommitted >= q->majority;
    bool has_holder = (counts.holding >= 1 || is_separated) && a->expected_token != 0;
    if (has_holder && counts.refillable > 0 &&
        counts.holding + counts.refilling + counts.refillable >= q->majority) {
        refill(q, a);
        return;
    }
    if (may_replace_token(q, a, &counts) && claim_is_allowed(q, a) && client_token_is_current(q, a)) {
        claim_uncommitted(q, a);
        return;
    }
    unsigned max_count = counts.holding + counts.refilling + counts.refillable + counts.pending;
    bool possible = a->expected_token != 0 && counts.holding + counts.pending > 0 && max_count >= q->majority;
    if (possible && counts.pending + counts.refilling > 0) {
        return;
    }
    if (counts.missing >= q->majority && !holdoff_covers(q, a->term_ms)) {
        known_leases_remove(q, &a->names, a->names.candidate);
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (counts.pending + counts.refilling == 0 && !held_by_uncommitted_lease(q, a, latest, reply)) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
    }
}

static void evaluate_claims(struct quorum *q, struct attempt *a)
{
    unsigned ok = attempt_count(q, a, QUORUM_OK);
    if (ok >= q->majority) { /* I2: a majority accepted the same token in one round */
        succeed(q, a, a->claim.token);
    } else if (ok + attempt_pending(q, a) < q->majority && !renew_round_repeat(q, a)) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_concurrent);
    }
}

static void renew_evaluate(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                           const struct quorum_reply *reply)
{
    if (attempt_phase(a) == PHASE_CLAIM) {
        evaluate_claims(q, a);
        return;
    }
    if (attempt_phase(a) != PHASE_RENEW) {
        return;
    }
    /*
     * In a single-node deployment, RENEW was sent with `exact`, and the node rejected it because it is
     * recovering. Renewals must continue during the hold-off, so send RENEW again without `exact`.
     */
    if (latest != NULL && latest->cmd.exact && reply->result == QUORUM_RECOVERING) {
        if (node_usable(&q->nodes[0])) {
            attempt_start_round(q, a, PHASE_RENEW);
        } else {
            attempt_block(q, a, PHASE_QUEUED);
        }
        return;
    }
    unsigned best = 0;
    uint64_t token = renew_round_best_token(q, a, &best);
    if (best >= q->majority) {
        succeed(q, a, token);
        return;
    }
    if (held_by_other(q, a, latest, reply)) {
        return;
    }
    if (renew_round_saw_newer_owner(q, a) && best + attempt_pending(q, a) < q->majority) {
        /*
         * On some nodes, a newer request from the same leader has renewed the lease. Those nodes do not count
         * toward this attempt's majority, so retry once with a higher operation ID. This happens when a
         * leader switches agents (scenario 4).
         */
        if (!renew_round_repeat(q, a)) {
            attempt_fail(q, a, EA_UNAVAILABLE, reason_concurrent);
        }
        return;
    }
    evaluate_without_quorum(q, a, latest, reply);
}

static void renew_clean_up(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (a->won) {
        attempt_repair(q, a, s);
    } else {
        renew_round_undo(q, a, s);
    }
}

static void renew_time_out(struct quorum *q, struct attempt *a)
{
    struct renew_counts counts = count_replies(q, a);
    bool gone = attempt_phase(a) == PHASE_RENEW && counts.missing >= q->majority;
    attempt_fail(q, a, gone ? EA_NOT_FOUND : EA_UNAVAILABLE, gone ? NULL : REASON_TIMEOUT);
}

const struct attempt_ops renew_ops = {
    .start = renew_start,
    .send = renew_send,
    .record = renew_record,
    .evaluate = renew_evaluate,
    .clean_up = renew_clean_up,
    .time_out = renew_time_out,
};
