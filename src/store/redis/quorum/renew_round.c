/*
 * The RENEW round, which campaigns and renewals share. This file also copies the lease to the nodes that lack
 * it after a request has succeeded.
 *
 * RENEW extends the candidate's lease on a node and returns its token. It also stores this attempt's
 * operation ID as the lease's `owner`. A node counts toward the majority only if its reply shows that ID. An
 * undo removes a lease only if the stored ID is its own, so a delayed undo from an older attempt cannot
 * remove the renewed lease (I3).
 */
#include "store/redis/quorum/internal.h"

void renew_round_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_RENEW, a->deadline);
    /* I27: an undo can be lost, so failing renewals could keep an outdated grant until a campaign adopts it */
    cmd->token = q->n == 1 && a->ops == &renew_ops && a->n_tried == 0 ? a->request->token : 0;
    /*
     * `exact` makes RENEW fail on a recovering node, which may hold a lease that has ended. A campaign must
     * neither adopt nor extend that lease (I4). On a single node, another agent may have restored it during
     * a hold-off that this agent has not noticed, so a renewal must not mistake it for the current one (I27).
     */
    bool is_campaign = a->ops == &campaign_ops && (q->n == 1 || !q->faults.adopt_old_data);
    cmd->exact = is_campaign || (q->n == 1 && node_state(&q->nodes[0]) == QUORUM_NODE_READY);
    attempt_send(q, a, s);
}

/*
 * Returns true if the grant that RENEW found is this attempt's own claim. The token does not show that,
 * because two campaigns of one candidate can choose the same token, such as the first above a node's floor.
 */
static bool is_own_claim(const struct quorum *q, const struct attempt *a, const struct quorum_reply *reply)
{
    bool is_own = quorum_owner_equal(reply->replaced, a->claim.owner) || q->faults.token_proves_claim;
    for (unsigned i = 0; i < a->n_tried; i++) {
        is_own = is_own || quorum_owner_equal(reply->replaced, a->tried[i].owner);
    }
    return is_own && attempt_tried(a, reply->token);
}

static void record_grant(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                         const struct quorum_reply *reply)
{
    s->has_own_lease = true;
    s->committed = true;
    s->seen = (struct quorum_claim){reply->token, reply->owner};
    s->expect = s->seen;
    if (quorum_owner_cmp(reply->replaced, a->replaced) > 0) {
        a->replaced = reply->replaced;
    }
    if (is_own_claim(q, a, reply)) {
        return;
    }
    s->had_earlier_lease = true;
    /* I10: never undo a lease that existed before this attempt */
    s->written = q->faults.undo_adopted ? WRITE_CONFIRMED : WRITE_NONE;
    if (q->faults.undo_adopted && a->n_tried < QUORUM_CLAIMS_MAX && !attempt_tried(a, reply->token)) {
        a->tried[a->n_tried++] = s->seen;
    }
    /*
     * Save the lease's previous expiry, so that this RENEW can be undone. A second RENEW by this attempt
     * overwrites the saved value. Between the two, another request may have extended the lease and returned
     * that expiry to a client.
     */
    s->renewed_grant = s->seen;
    s->previous_expires_ms = reply->expires_ms;
}

void renew_round_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                        const struct quorum_reply *reply)
{
    bool is_valid = quorum_observe(q, reply->token) && quorum_is_in_range(reply->fence) &&
                    quorum_observe(q, reply->owner.clock);
    s->has_reply = true;
    s->result = is_valid ? reply->result : QUORUM_FAILED;
    s->fence = reply->fence;
    s->raw_fence = reply->raw_fence;
    s->seen = (struct quorum_claim){.token = reply->token};
    switch (s->result) {
    case QUORUM_OK:
        record_grant(q, a, s, reply);
        break;
    case QUORUM_UNCOMMITTED:
        s->has_own_lease = true;
        s->committed = false;
        s->left_ms = reply->left_ms;
        /*
         * If this attempt has not written to the node, the lease existed before, possibly set by a
         * third-party election agent. Such a lease must never be rolled back (I10).
         */
        s->had_earlier_lease |= s->written == WRITE_NONE;
        s->expect = (struct quorum_claim){0};
        break;
    case QUORUM_MISSING:
    case QUORUM_RECOVERING:
        s->has_own_lease = false;
        s->name_hash = 0;
        s->written = WRITE_NONE; /* there is nothing to undo on this node */
        break;
    case QUORUM_OTHER:
        s->has_own_lease = false;
        s->committed = reply->committed;
        s->name_hash = attempt_hash_name(q, reply->name);
        s->left_ms = reply->left_ms;
        leader_track_expiry(q, a, s);
        s->written = WRITE_NONE;
        break;
    case QUORUM_LOST:
        /* RENEW may have taken over another campaign's claim, which an undo would then match (I10). */
        if (a->n_tried > 0 && !q->faults.token_proves_claim) {
            s->had_earlier_lease = true;
            s->written = WRITE_NONE;
        }
        break;
    default:
        break;
    }
}

/*
 * Returns true if a recovering node counts for `token`, although its data may be old (I4). No node may show a
 * later token, or a floor that could hide one. Only a client that has sent this token can do without a node
 * that is unreachable, or is recovering without the lease.
 */
static bool is_corroborated(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    bool is_latest = true;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool agrees =
            s->seen.token == token ? s->result == QUORUM_OK : max_u64(s->seen.token, s->fence) <= token;
        is_latest &= slot_has_result(a, s) && s->result != QUORUM_RECOVERING
                         ? agrees
                         : !s->in_flight && token == a->request->token && s->raw_fence <= token;
    }
    return is_latest || q->faults.renew_old_data || q->faults.adopt_old_data;
}

static bool holds_token(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s,
                        uint64_t token)
{
    if (s->refill == REFILL_DONE && a->expected_token == token) {
        return true;
    }
    return slot_is_current(a, s) && s->result == QUORUM_OK && s->seen.token == token &&
           (!s->was_recovering || is_corroborated(q, a, token)) &&
           (quorum_owner_equal(s->seen.owner, a->claim.owner) || q->faults.any_owner_counts);
}

unsigned renew_round_count(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += holds_token(q, a, &a->slots[i], token) ? 1 : 0;
    }
    return n;
}

uint64_t renew_round_best_token(const struct quorum *q, const struct attempt *a, unsigned *count)
{
    uint64_t best = 0;
    *count = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool is_refilled = s->refill == REFILL_DONE;
        if (!is_refilled && (!slot_is_current(a, s) || s->result != QUORUM_OK)) {
            continue;
        }
        uint64_t token = is_refilled ? a->expected_token : s->seen.token;
        unsigned n = renew_round_count(q, a, token);
        if (n > *count || (n == *count && token > best)) {
            best = token;
            *count = n;
        }
    }
    return best;
}

bool renew_round_saw_newer_owner(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s) && s->result == QUORUM_OK &&
            quorum_owner_cmp(s->seen.owner, a->claim.owner) > 0) {
            return true;
        }
    }
    return false;
}

bool renew_round_repeat(struct quorum *q, struct attempt *a)
{
    if (a->repeated_round) {
        return false;
    }
    a->repeated_round = true;
    a->claim.owner = quorum_owner_new(q); /* greater than every owner that was read */
    if (a->claim.owner.clock == 0) {
        return false;
    }
    attempt_start_round(q, a, PHASE_RENEW);
    return true;
}

void renew_round_undo(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    /*
     * A failed attempt must restore the lease's previous expiry. Otherwise repeated failures would keep
     * extending a lease that no majority can confirm (I11, scenario 22). If a newer operation has renewed the
     * lease, leave the expiry as it is: that operation may have returned it to a client.
     */
    bool owns_grant =
        s->renewed_grant.token != 0 && quorum_owner_equal(s->renewed_grant.owner, a->claim.owner);
    if (!owns_grant || q->faults.renew_not_undone) {
        return;
    }
    HOLDS(q, I11, !a->won);
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_UNDO_RENEW, MONO_NEVER);
    cmd->token = s->renewed_grant.token;
    cmd->owner = s->renewed_grant.owner;
    cmd->expires_ms = s->previous_expires_ms;
    s->renewed_grant = (struct quorum_claim){0};
    attempt_send_uncounted(q, a, s);
}

/*
 * Returns true if the lease that this attempt won should be copied to the node with REPAIR. That is the case
 * if the node's last reply shows that it lacks the token. A node that has another candidate's lease without a
 * token is skipped, because REPAIR never overwrites such a lease (I15).
 */
static bool needs_repair(const struct attempt *a, const struct attempt_slot *s)
{
    if (!s->has_reply || s->refill == REFILL_DONE) {
        return false;
    }
    switch (s->result) {
    case QUORUM_MISSING:
    case QUORUM_RECOVERING:
    case QUORUM_NONE:
    case QUORUM_NO:
    case QUORUM_CHANGED:
    /* the token is below the minimum that recovery set on the node, which a forced REPAIR ignores */
    case QUORUM_LOW:
    case QUORUM_UNCOMMITTED: /* the node has the candidate's lease, but without a token */
    case QUORUM_NAME:
        return true;
    case QUORUM_OTHER:
        return s->committed;
    case QUORUM_OK:
        return s->seen.token < a->claim.token;
    default:
        return false;
    }
}

void attempt_repair(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    if (s->repair_sent || !mono_before(q->now.mono, a->valid_until) || !needs_repair(a, s)) {
        return;
    }
    HOLDS(q, I15, a->won && a->claim.token != 0);
    s->repair_sent = true;
    q->repairs++;
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_REPAIR, a->valid_until);
    cmd->force = true;
    cmd->nonce = node_state(node) == QUORUM_NODE_RECOVERING ? node->marker.nonce : 0;
    attempt_send_uncounted(q, a, s);
}
