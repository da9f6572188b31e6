/*
 * Campaigns. A campaign normally takes two rounds:
 *
 *  1. SET reserves the lease on each node that has none. A reservation has a short TTL and no token.
 *  2. If SET succeeded on a majority, CLAIM commits the lease by adding a token. The token is higher than
 *     any that the nodes have accepted.
 *
 * If the candidate already has a lease on some nodes, a RENEW round comes before CLAIM. If a majority has
 * that lease, the campaign keeps its token.
 *
 * If another candidate leads, the campaign loses. If no candidate gets a majority, the campaign undoes its
 * writes and retries after a random delay.
 */
#include "core/lease.h"
#include "store/redis/quorum/internal.h"

#define YIELDS_MAX     4
#define FIRST_YIELD_US 1000 /* a campaign on a fast network finishes within this time */

static const char *const reason_split =
    "timed out while competing with other campaigns for a majority of Redis nodes";
static const char *const reason_unproven =
    "an earlier lease of this candidate is on a minority of Redis nodes "
    "and may be valid; retry after it expires";

static void fail(struct quorum *q, struct attempt *a, enum err err, const char *reason)
{
    attempt_fail(q, a, err, reason);
    campaign_queue_leave(q, a);
}

/* --- Losing --- */

static void lose_one(struct quorum *q, struct attempt *a, const struct election_lease *leader_lease)
{
    if (q->hooks.lost != NULL) {
        q->hooks.lost(q->hooks.arg, &a->names, a->priority);
    }
    a->request->elected = false;
    a->request->lease = *leader_lease;
    attempt_complete(q, a, EA_OK, NULL);
}

/*
 * Handles the case that node `s` reports another candidate's lease. If a majority of the nodes reports that
 * candidate, the function completes the campaign or schedules a retry, and returns true. Otherwise it returns
 * false.
 */
static bool handle_loss(struct quorum *q, struct attempt *a, const struct attempt_slot *s,
                        const struct quorum_reply *reply)
{
    bool has_other_holder = s != NULL && slot_is_current(a, s) && !s->has_own_lease && s->name_hash != 0 &&
                            (s->result == QUORUM_NAME || s->result == QUORUM_OTHER);
    uint64_t token = 0;
    enum leader_status status = has_other_holder ? leader_evaluate(q, a, s, &token) : LEADER_NO_MAJORITY;
    if (status == LEADER_UNSETTLED) {
        if (mono_before(q->now.mono, a->valid_until)) {
            attempt_retry_soon(q, a);
        } else {
            fail(q, a, EA_UNAVAILABLE, reason_split);
        }
        return true;
    }
    if (status == LEADER_UNVERIFIABLE) {
        fail(q, a, EA_UNAVAILABLE, leader_reason_unknown);
        return true;
    }
    if (status == LEADER_SPLIT) {
        attempt_limit_round(q, a);
    }
    if (status != LEADER_CONFIRMED) {
        return false;
    }
    const struct election_lease leader_lease = {
        .leader = reply->name,
        .token = token,
        .expires = leader_expires(q, a, s),
    };
    bool in_set_round = attempt_phase(a) == PHASE_SET;
    for (struct attempt *waiter = in_set_round ? a->waiters.head : NULL; waiter != NULL;
         waiter = waiter->queue_next) {
        if (waiter->request != NULL && waiter->shares_result &&
            !str_eq(waiter->names.candidate, reply->name)) {
            lose_one(q, waiter, &leader_lease);
        }
    }
    known_leases_remove(q, &a->names, a->names.candidate);
    lose_one(q, a, &leader_lease);
    campaign_queue_leave(q, a);
    return true;
}

/* --- Sending --- */

/*
 * Returns the TTL for the SET command. SET only reserves the lease, and the CLAIM that follows sets the full
 * term.
 */
static int64_t reservation_ms(const struct quorum *q, const struct attempt *a)
{
    int64_t max_ms = q->options.operation_timeout_ms;
    return a->term_ms < max_ms ? a->term_ms : max_ms;
}

static void send_set(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    bool ready = node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY || q->faults.set_on_recovering;
    struct quorum_command *cmd = attempt_command(a, s, ready ? QUORUM_SET : QUORUM_PEEK, a->deadline);
    HOLDS(q, I4, !ready || node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY);
    /*
     * A node that is recovering from data loss is only read (PEEK). It may have lost the current lease, so a
     * successful SET would not prove that the election is vacant (I4).
     */
    if (ready) {
        cmd->term_ms = reservation_ms(q, a);
        s->is_reserved = s->is_reserved && s->written != WRITE_NONE;
        s->written_before = s->written;
        s->written = WRITE_POSSIBLE;
    }
    attempt_send(q, a, s);
    s->was_recovering = s->was_recovering && !ready;
}

static void send_claim(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    bool held_by_other = s->name_hash != 0 && !s->has_own_lease;
    bool has_other_owner = s->expect.token != 0 && !quorum_owner_equal(s->expect.owner, a->claim.owner);
    /* true if another attempt has written an equal or higher token to the node in the meantime */
    bool has_higher_token = s->expect.token >= a->claim.token;
    if (node_state(&q->nodes[s->cmd.node]) != QUORUM_NODE_READY || held_by_other || has_other_owner ||
        has_higher_token || claim_must_wait(q, a, s)) {
        return;
    }
    HOLDS(q, I8, a->n_tried > 0 && a->tried[a->n_tried - 1].token == a->claim.token);
    s->written_before = s->written;
    /* I10: without a confirmed reservation, the claim may commit an earlier lease, which must not be undone */
    s->had_earlier_lease |= !s->is_reserved;
    s->written = s->had_earlier_lease || s->written == WRITE_NONE ? WRITE_NONE : WRITE_POSSIBLE;
    attempt_command(a, s, QUORUM_CLAIM, a->deadline)->expect = s->expect;
    attempt_send(q, a, s);
}

static void send_undo(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (s->written == WRITE_NONE) {
        return;
    }
    HOLDS(q, I10, !a->won && !(s->written == WRITE_CONFIRMED && s->had_earlier_lease));
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_UNDO, MONO_NEVER);
    /*
     * UNDO normally also removes the candidate's lease if that lease has no token. This is unsafe if the SET
     * got no reply: the lease may be older than this attempt, and the candidate may be leading with it (I10).
     * A term of 0 makes UNDO keep a lease without a token. If this attempt did write the lease, its short TTL
     * removes it soon.
     */
    cmd->term_ms = s->written == WRITE_POSSIBLE ? 0 : reservation_ms(q, a);
    /*
     * A foreign renewal outlives its grant, which leaves only a higher fence. A resignation usually adds 1.
     * If the fence has risen further for another reason, the reservation stays until it expires.
     */
    cmd->max_fence = q->options.has_foreign_agents ? s->reserved_fence + 1 : 0;
    /* A claim that has committed an earlier lease must stay, even if a later SET needs this undo. */
    cmd->n_tried =
        s->had_earlier_lease && !q->faults.undo_earlier_lease && !q->faults.undo_adopted ? 0 : a->n_tried;
    for (unsigned i = 0; i < cmd->n_tried; i++) {
        cmd->tried[i] = a->tried[i];
    }
    attempt_send_uncounted(q, a, s);
}

static void campaign_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    switch (attempt_phase(a)) {
    case PHASE_SET:
        send_set(q, a, s);
        break;
    case PHASE_RENEW:
        renew_round_send(q, a, s);
        break;
    case PHASE_CLAIM:
        send_claim(q, a, s);
        break;
    case PHASE_WAIT:
        send_undo(q, a, s);
        break;
    default:
        break;
    }
}

/* --- Recording replies --- */

static void record_set(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                       const struct quorum_reply *reply)
{
    bool is_valid = quorum_observe(q, reply->fence) && quorum_observe(q, reply->token);
    s->has_reply = true;
    s->result = reply->result;
    s->fence = reply->fence;
    s->seen = (struct quorum_claim){.token = is_valid ? reply->token : 0};
    s->expect = (struct quorum_claim){0};
    s->name_hash = 0;
    s->left_ms = reply->left_ms;
    s->has_own_lease = false;
    bool set = s->cmd.verb == QUORUM_SET;
    switch (reply->result) {
    case QUORUM_NEW:
        s->written = WRITE_CONFIRMED;
        s->has_own_lease = true;
        s->had_earlier_lease = false;
        s->is_reserved = true;
        s->reserved_fence = reply->fence;
        break;
    case QUORUM_NAME:
        s->name_hash = attempt_hash_name(q, reply->name);
        leader_track_expiry(q, a, s);
        s->has_own_lease = str_eq(reply->name, a->names.candidate);
        /*
         * This SET wrote nothing. If the node has a lease of this candidate, an earlier SET of this attempt
         * may have written it. That write may still need an undo, so restore the previous state of `written`.
         */
        if (set) {
            s->written = s->has_own_lease ? s->written_before : WRITE_NONE;
        }
        break;
    case QUORUM_LOST:
        break;
    default:
        if (set) {
            s->written = s->written_before;
        }
        break;
    }
}

static void record_claim(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                         const struct quorum_reply *reply)
{
    s->has_reply = true;
    s->result = reply->result;
    switch (reply->result) {
    case QUORUM_OK:
        s->expect = (struct quorum_claim){s->cmd.token, s->cmd.owner};
        s->seen = s->expect;
        s->fence = s->cmd.token;
        s->has_own_lease = true;
        s->written = s->had_earlier_lease ? WRITE_NONE : WRITE_CONFIRMED;
        break;
    case QUORUM_NO:
        s->has_own_lease = false;
        s->name_hash = 0;
        s->written = WRITE_NONE;
        break;
    case QUORUM_LOST:
        break;
    case QUORUM_LOW:
        if (quorum_is_in_range(reply->fence)) {
            s->fence = reply->fence;
        } else {
            s->result = QUORUM_FAILED;
        }
        s->written = s->written_before;
        break;
    default: /* the claim wrote nothing, for example because the grant had changed */
        s->written = s->written_before;
        break;
    }
}

static void campaign_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                            const struct quorum_reply *reply)
{
    switch (s->cmd.verb) {
    case QUORUM_SET:
    case QUORUM_PEEK:
        record_set(q, a, s, reply);
        break;
    case QUORUM_RENEW:
        renew_round_record(q, a, s, reply);
        break;
    case QUORUM_CLAIM:
        record_claim(q, a, s, reply);
        break;
    case QUORUM_UNDO:
        if (reply->result == QUORUM_OK) {
            s->written = WRITE_NONE;
            s->has_own_lease = false;
        }
        break;
    default:
        break;
    }
}

/* --- Deciding --- */

/*
 * Completes the queued campaigns of the same candidate with the lease that `a` has won. A queued campaign
 * qualifies if it arrived before `a` sent its commands, and its term is at most that of `a` (I24). Returns
 * true if any campaign was completed.
 */
static bool share_win(struct quorum *q, struct attempt *a, uint64_t token)
{
    bool shared = false;
    for (struct attempt *waiter = a->waiters.head; waiter != NULL; waiter = waiter->queue_next) {
        bool can_share = waiter->request != NULL && waiter->shares_result && waiter->term_ms <= a->term_ms &&
                         waiter->resigned_token < token &&
                         str_eq(waiter->names.candidate, a->names.candidate);
        if (can_share) {
            waiter->valid_until = lease_valid_until(waiter->request->start, waiter->term_ms);
        }
        /* I6: never succeed after the lease deadline */
        if (can_share && mono_before(q->now.mono, waiter->valid_until)) {
            HOLDS(q, I24, waiter->term_ms <= a->term_ms && waiter->round == 0);
            waiter->request->renewed = true;
            waiter->claim.owner = a->claim.owner;
            attempt_win(q, waiter, token);
            shared = true;
        }
    }
    return shared;
}

static void win(struct quorum *q, struct attempt *a, uint64_t token, bool claimed)
{
    if (!mono_before(q->now.mono, a->valid_until) && !q->faults.validity_unchecked) {
        fail(q, a, EA_UNAVAILABLE, REASON_LATE); /* the lease deadline has passed (I6) */
        return;
    }
    if (!holdoff_confirms(q, a)) {
        return;
    }
    struct election_event event = {
        .at = q->now.wall,
        .action = ACTION_ELECTED,
        .kind = a->names.kind,
        .election = a->names.election,
        .leader = a->names.candidate,
        .token = token,
    };
    /* attempt_win() clears a->request, but the request stays valid during this call */
    struct election_request *request = a->request;
    bool was_leading = a->may_have_led;
    /*
     * Report a renewal only if the lease existed before this request. A token that this attempt generated in
     * an earlier round belongs to a new lease.
     */
    request->renewed = !claimed && !attempt_tried(a, token);
    attempt_win(q, a, token);
    if (claimed && q->hooks.event != NULL) {
        q->hooks.event(q->hooks.arg, &event);
    }
    /*
     * If the response cannot be delivered, the agent resigns the grant that lease.version identifies. That
     * resignation is unsafe in three cases:
     *  - Another request shares the lease.
     *  - The candidate may already have been leading through a third-party agent.
     *  - This attempt adopted its own earlier claim, which another agent may have delivered in between (I10).
     *
     * In these cases, return a version that matches no lease, so that the resignation has no effect.
     */
    bool adopted_own_claim = !claimed && !request->renewed && !q->faults.release_adopted;
    if (share_win(q, a, token) || (claimed && was_leading) || adopted_own_claim) {
        request->lease.version = (struct lease_version){.at = 1};
    }
    campaign_queue_leave(q, a);
}

static void wait_and_retry(struct quorum *q, struct attempt *a)
{
    if (!mono_before(q->now.mono, a->valid_until) || q->rejecting) {
        fail(q, a, EA_UNAVAILABLE, reason_split);
        return;
    }
    q->retries++;
    attempt_retry_after(q, a, rng_range(&q->rng, QUORUM_SPLIT_MIN_US, QUORUM_SPLIT_MAX_US));
}

/*
 * Advances the hybrid clock, which generates tokens, past the token that the client last resigned. After a
 * majority has lost data, the nodes could accept a lower token, but the client would reject it.
 *
 * A resigned token more than a minute ahead of the wall clock is ignored, so that a client cannot exhaust the
 * token range (T5 in core/DESIGN.md).
 */
static void observe_resigned_token(struct quorum *q, const struct attempt *a)
{
    if (quorum_is_plausible_token(q, a->resigned_token)) {
        bool observed = quorum_observe(q, a->resigned_token); /* an out-of-range value is ignored */
        (void)observed;
    }
}

/*
 * Returns true if some node has a lease for the candidate that this attempt did not write. The candidate may
 * then be leading already, possibly through a third-party agent that writes no tokens.
 */
static bool may_have_led(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (s->had_earlier_lease || (s->has_own_lease && s->written == WRITE_NONE)) {
            return true;
        }
    }
    return false;
}

static void start_claim(struct quorum *q, struct attempt *a)
{
    observe_resigned_token(q, a);
    if (a->n_tried == QUORUM_CLAIMS_MAX) {
        wait_and_retry(q, a);
        return;
    }
    /*
     * I1: the token exceeds every one that the nodes had reported when it was chosen. A blocked campaign keeps it,
     * as if the network had delayed its claim. On slow nodes, the ceiling would not catch up with a new one.
     */
    uint64_t token = attempt_phase(a) == PHASE_BLOCKED ? a->blocked_token : quorum_clock_next(q);
    if (token == 0) {
        fail(q, a, EA_UNAVAILABLE, REASON_CLOCK);
        return;
    }
    /* I20: wait until the token ceiling on a majority of the nodes is at least this token */
    if (!bounds_cover_token(q, token)) {
        a->blocked_token = token;
        attempt_block(q, a, PHASE_CLAIM);
        return;
    }
    HOLDS(q, I1, a->n_tried == 0 || token > a->tried[a->n_tried - 1].token);
    HOLDS(q, I20, token <= q->verified_ceiling);
    a->may_have_led = a->may_have_led || may_have_led(q, a);
    a->claim.token = token;
    a->tried[a->n_tried++] = a->claim;
    attempt_start_round(q, a, PHASE_CLAIM);
}

/*
 * Starts the first round of a campaign or of a retry. The campaigns in a->waiters arrived before this round,
 * so they are allowed to reuse the round's result.
 */
static void start_round(struct quorum *q, struct attempt *a, enum phase phase)
{
    for (struct attempt *waiter = a->waiters.head; waiter != NULL; waiter = waiter->queue_next) {
        waiter->shares_result = true;
    }
    attempt_start_round(q, a, phase);
}

/*
 * Returns true if the campaign should wait for the outstanding replies, so that it can report the leader
 * instead of retrying. Two conditions must hold:
 *  - No node has a lease of this candidate (n_own is 0).
 *  - With the outstanding replies, another candidate could still reach a majority.
 */
static bool may_still_find_leader(const struct quorum *q, const struct attempt *a, unsigned n_own)
{
    unsigned max_count = 0;
    for (unsigned i = 0; i < q->n; i++) {
        unsigned tokens;
        const struct attempt_slot *s = &a->slots[i];
        bool has_other_holder = slot_is_current(a, s) && s->result == QUORUM_NAME && !s->has_own_lease;
        unsigned same = has_other_holder ? attempt_count_same_name(q, a, s, &tokens) : 0;
        max_count = same > max_count ? same : max_count;
    }
    return n_own == 0 && max_count + attempt_pending(q, a) >= q->majority;
}

/* Returns true if the node has a lease of this candidate, without a token, that this attempt did not write. */
static bool may_be_reserved_by_twin(const struct attempt *a, const struct attempt_slot *s)
{
    bool has_no_token = s->result == QUORUM_UNCOMMITTED ||
                        (s->result == QUORUM_NAME && s->has_own_lease && s->seen.token == 0);
    return slot_is_current(a, s) && has_no_token && s->written == WRITE_NONE;
}

/*
 * Returns true if another campaign of this candidate has reserved a node, and should get time to finish. While a
 * node is out, two campaigns that each claim some of the others would block the election for a term (I8). The
 * wait is short, because that campaign's agent may have crashed.
 */
static bool should_yield(const struct quorum *q, const struct attempt *a)
{
    bool has_time = mono_sub(q->now.mono, a->started_at) / 1000 < q->options.operation_timeout_ms / 4;
    if (q->n == 1 || a->yields == YIELDS_MAX || !has_time || q->faults.twins_compete) {
        return false;
    }
    bool is_reserved = false;
    bool is_node_out = false;
    for (unsigned i = 0; i < q->n; i++) {
        is_reserved |= may_be_reserved_by_twin(a, &a->slots[i]);
        is_node_out |= node_state(&q->nodes[i]) != QUORUM_NODE_READY || q->nodes[i].rejects_writes;
    }
    return is_reserved && is_node_out;
}

/*
 * Returns true if another campaign of this candidate (a twin) may have reserved a majority, and this one has
 * time to wait for it. If both claim, the loser can leave a higher token on a minority, which then never counts
 * for the lease (I8). A campaign that has reserved a majority proceeds, so that the twins do not both wait.
 */
static bool is_behind_twin(const struct quorum *q, const struct attempt *a)
{
    if (q->n == 1 || a->yields == YIELDS_MAX || q->faults.twins_compete) {
        return false;
    }
    unsigned n_own = 0;
    bool is_reserved = false;
    int64_t available_us = min_i64(reservation_ms(q, a) * 1000, mono_sub(a->deadline, a->started_at));
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        n_own += s->written == WRITE_CONFIRMED ? 1 : 0;
        if (!may_be_reserved_by_twin(a, s)) {
            continue;
        }
        if (s->left_ms > q->options.operation_timeout_ms) {
            return false; /* too long for a reservation */
        }
        is_reserved = true;
        /* The candidate may lead through a third-party agent, and that lease must not expire in the wait. */
        available_us = min_i64(available_us, s->left_ms * 1000);
    }
    /* A retry takes up to five round trips. A campaign has taken two by now, or one if it skipped SET. */
    int64_t elapsed_us = mono_sub(q->now.mono, a->started_at) * (a->round == 1 ? 2 : 1);
    int64_t wait_us = a->yields == 0 ? FIRST_YIELD_US : QUORUM_SPLIT_MAX_US;
    bool has_time = elapsed_us + wait_us < available_us / 4;
    return is_reserved && n_own < q->majority && has_time;
}

static void wait_for_twin(struct quorum *q, struct attempt *a)
{
    if (a->yields++ == 0) {
        attempt_retry_after(q, a, FIRST_YIELD_US);
    } else {
        wait_and_retry(q, a);
    }
}

static void evaluate_set(struct quorum *q, struct attempt *a, const struct quorum_reply *reply)
{
    unsigned n_new = 0;
    unsigned n_existing = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s)) {
            n_new += s->result == QUORUM_NEW ? 1 : 0;
            n_existing += s->result == QUORUM_NAME && s->has_own_lease ? 1 : 0;
        }
    }
    if (q->faults.adopt_without_renew && n_existing >= q->majority && reply != NULL && reply->token > 0) {
        win(q, a, reply->token, false);
    } else if (n_new + n_existing >= q->majority) {
        if (should_yield(q, a)) {
            a->yields++;
            wait_and_retry(q, a);
        } else if (n_existing > 0) {
            attempt_start_round(q, a, PHASE_RENEW);
        } else {
            start_claim(q, a);
        }
    } else if (n_new + n_existing + attempt_pending(q, a) < q->majority &&
               !may_still_find_leader(q, a, n_new + n_existing)) {
        wait_and_retry(q, a); /* this round can no longer reserve a majority */
    }
}

/*
 * Called when a RENEW round has found no token that the campaign can reuse. Decides whether to claim a new
 * token, wait, retry or fail.
 */
static void evaluate_claimable(struct quorum *q, struct attempt *a)
{
    enum absence_proof proof = claim_prove_grants_absent(q, a);
    unsigned n = claim_count_eligible(q, a);
    if (proof == PROOF_IMPOSSIBLE) {
        fail(q, a, EA_UNAVAILABLE, reason_unproven);
    } else if (proof == PROOF_COMPLETE && n >= q->majority) {
        if (should_yield(q, a)) {
            a->yields++;
            wait_and_retry(q, a);
        } else if (is_behind_twin(q, a)) {
            wait_for_twin(q, a);
        } else {
            start_claim(q, a);
        }
    } else if (n + attempt_pending(q, a) >= q->majority) {
        return;
    } else if (a->started_with_renew) {
        /*
         * The campaign skipped SET because the candidate was known to lead. That lease is no longer on a
         * majority, so start over with SET.
         */
        a->started_with_renew = false;
        start_round(q, a, PHASE_SET);
    } else if (attempt_pending(q, a) == 0 || proof == PROOF_COMPLETE) {
        wait_and_retry(q, a);
    }
}

static void evaluate_renew(struct quorum *q, struct attempt *a)
{
    unsigned best = 0;
    uint64_t token = renew_round_best_token(q, a, &best);
    /* never reuse a token that the client has resigned (I7) */
    bool is_adoptable = token > a->resigned_token || q->faults.past_ignored;
    if (best >= q->majority && is_adoptable) {
        win(q, a, token, false);
        return;
    }
    if (best + attempt_pending(q, a) >= q->majority && best < q->majority) {
        return;
    }
    if (renew_round_saw_newer_owner(q, a)) {
        /* If both requests gave up, their partial claims would block the election for a term. */
        if (!renew_round_repeat(q, a)) {
            a->repeated_round = false;
            wait_and_retry(q, a);
        }
        return;
    }
    evaluate_claimable(q, a);
}

/* Retries the CLAIM commands that claim_must_wait() has delayed. Returns how many of them must still wait. */
static unsigned send_deferred_claims(struct quorum *q, struct attempt *a)
{
    unsigned n_deferred = 0;
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        bool is_deferred =
            !s->in_flight && !slot_is_current(a, s) && s->has_own_lease && s->expect.token != 0;
        if (is_deferred) {
            send_claim(q, a, s);
            n_deferred += !s->in_flight && claim_must_wait(q, a, s) ? 1 : 0;
        }
    }
    return n_deferred;
}

/*
 * Advances the token clock past the fences of the nodes that rejected the token as too low. A node's fence is
 * the value that a new token must exceed.
 *
 * Call this function only if the rejections prevented a majority. A node that has just recovered reports a
 * fence in the future, which would needlessly push tokens ahead of real time (I23).
 */
static void observe_fences(struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool observed = slot_is_current(a, s) && s->result == QUORUM_LOW && quorum_observe(q, s->fence);
        (void)observed;
    }
}

static void evaluate_claim(struct quorum *q, struct attempt *a)
{
    unsigned ok = attempt_count(q, a, QUORUM_OK);
    bool low = attempt_count(q, a, QUORUM_LOW) > 0;
    bool changed = attempt_count(q, a, QUORUM_CHANGED) > 0;
    if (ok >= q->majority) { /* I2: a majority accepted the same token in one round */
        win(q, a, a->claim.token, true);
        return;
    }
    unsigned n_deferred = changed || low ? 0 : send_deferred_claims(q, a);
    unsigned pending = attempt_pending(q, a);
    if (ok + pending >= q->majority || (pending > 0 && ok + pending + n_deferred >= q->majority)) {
        return;
    } else if (changed) {
        attempt_start_round(q, a, PHASE_RENEW);
    } else if (low) {
        q->claims_low++;
        observe_fences(q, a);
        start_claim(q, a);
    } else {
        wait_and_retry(q, a);
    }
}

static void campaign_evaluate(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                              const struct quorum_reply *reply)
{
    if (handle_loss(q, a, latest, reply)) {
        return;
    }
    switch (attempt_phase(a)) {
    case PHASE_SET:
        evaluate_set(q, a, reply);
        break;
    case PHASE_RENEW:
        evaluate_renew(q, a);
        break;
    case PHASE_CLAIM:
        evaluate_claim(q, a);
        break;
    default:
        break;
    }
}

/* --- Starting, retrying and cleaning up --- */

static void begin_campaign(struct quorum *q, struct attempt *a)
{
    if (!holdoff_admits(q, a)) {
        return;
    }
    if (a->claim.owner.clock == 0) {
        a->claim.owner = quorum_owner_new(q);
        a->valid_until = lease_valid_until(a->request->start, a->term_ms);
    }
    if (a->claim.owner.clock == 0) {
        fail(q, a, EA_UNAVAILABLE, REASON_CLOCK);
    } else if (!bounds_cover_term(q, a->term_ms)) {
        attempt_block(q, a, PHASE_QUEUED);
    } else if (known_leases_token(q, &a->names) > a->resigned_token) {
        HOLDS(q, I20, a->term_ms <= q->verified_term_ms);
        a->started_with_renew = true;
        start_round(q, a, PHASE_RENEW);
    } else {
        start_round(q, a, PHASE_SET);
    }
}

static void retry(struct quorum *q, struct attempt *a)
{
    unsigned n_usable = node_count(q, QUORUM_NODE_READY) + node_count(q, QUORUM_NODE_RECOVERING);
    bool all_undone = true;
    for (unsigned i = 0; i < q->n; i++) {
        all_undone = all_undone && !a->slots[i].in_flight && a->slots[i].written == WRITE_NONE;
    }
    if (all_undone) {
        a->n_tried = 0; /* all earlier claims have been undone */
    }
    if (n_usable < q->majority || a->n_tried == QUORUM_CLAIMS_MAX) {
        wait_and_retry(q, a);
    } else if (holdoff_admits(q, a)) {
        start_round(q, a, PHASE_SET);
    }
}

static void campaign_start(struct quorum *q, struct attempt *a)
{
    if (attempt_phase(a) == PHASE_WAIT) {
        retry(q, a);
    } else if (attempt_phase(a) == PHASE_BLOCKED && a->resume == PHASE_CLAIM) {
        start_claim(q, a);
    } else if (attempt_phase(a) == PHASE_BLOCKED || attempt_phase(a) == PHASE_QUEUED) {
        begin_campaign(q, a);
    }
}

static void campaign_clean_up(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (!a->won) {
        if (s->written != WRITE_NONE) {
            send_undo(q, a, s);
        } else {
            renew_round_undo(q, a, s);
        }
        return;
    }
    /* A lease that has an earlier token would reject a CLAIM, and needs a REPAIR instead. */
    bool is_uncommitted =
        s->has_reply && s->has_own_lease && s->seen.token == 0 && !s->repair_sent &&
        (s->result == QUORUM_NEW || (s->result == QUORUM_NAME && s->cmd.verb == QUORUM_SET));
    s->written = WRITE_NONE;
    if (is_uncommitted && a->n_tried > 0 && node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY &&
        mono_before(q->now.mono, a->valid_until)) {
        /* This node's SET reply arrived after the campaign had won, so commit the lease there too. */
        s->repair_sent = true;
        attempt_command(a, s, QUORUM_CLAIM, a->valid_until);
        attempt_send_uncounted(q, a, s);
    } else if (!is_uncommitted) {
        attempt_repair(q, a, s);
    }
}

static void campaign_time_out(struct quorum *q, struct attempt *a)
{
    fail(q, a, EA_UNAVAILABLE, attempt_phase(a) == PHASE_WAIT ? reason_split : REASON_TIMEOUT);
}

const struct attempt_ops campaign_ops = {
    .start = campaign_start,
    .send = campaign_send,
    .record = campaign_record,
    .evaluate = campaign_evaluate,
    .clean_up = campaign_clean_up,
    .time_out = campaign_time_out,
};
