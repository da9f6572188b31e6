/*
 * Campaigns. Round 1 sets the bare lease where nothing stands; round 2 claims it with a token, or looks where the name was
 * there already. Those for one election stand in line: campaign_queue.c.
 */
#include <assert.h>

#include "core/lease.h"
#include "store/redis/quorum/internal.h"

static const char *const reason_timeout = "timed out waiting for a majority of Redis nodes";
static const char *const reason_split =
    "timed out while competing with other campaigns for a majority of Redis nodes";
static const char *const reason_unproven =
    "an earlier lease of this candidate is on a minority of Redis nodes "
    "and may be valid; retry after it expires";
static const char *const reason_concurrent =
    "a concurrent request for this candidate is in progress on another agent";
static const char *const reason_clock = "fencing token range exhausted";
static const char *const reason_late = "the lease expired before Redis confirmed it; use a longer term";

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

/* True if `s` is the answer that makes it certain: another leads; or if that will be known in a moment. */
static bool handle_loss(struct quorum *q, struct attempt *a, const struct attempt_slot *s,
                        const struct quorum_reply *reply)
{
    bool named = s != NULL && slot_is_current(a, s) && !s->has_own_lease && s->name_hash != 0 &&
                 (s->result == QUORUM_NAME || s->result == QUORUM_OTHER);
    uint64_t token = 0;
    enum leader_status status = named ? leader_evaluate(q, a, s, &token) : LEADER_NO_MAJORITY;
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
    if (status != LEADER_CONFIRMED) {
        return false;
    }
    const struct election_lease leader_lease = {
        .leader = reply->name,
        .token = token,
        .expires = leader_expires(q, a, s),
    };
    bool by_sets = attempt_phase(a) == PHASE_SET;
    for (struct attempt *w = by_sets ? a->waiters : NULL; w != NULL; w = w->waiter_next) {
        if (w->request != NULL && w->shares_result && !str_eq(w->names.candidate, reply->name)) {
            lose_one(q, w, &leader_lease);
        }
    }
    known_leases_remove(q, &a->names, a->names.candidate);
    lose_one(q, a, &leader_lease);
    campaign_queue_leave(q, a);
    return true;
}

/* --- Asking --- */

/* How long what round 1 places stands at most. */
static int64_t set_ms(const struct quorum *q, const struct attempt *a)
{
    int64_t most_ms = q->options.operation_timeout_ms;
    return a->term_ms < most_ms ? a->term_ms : most_ms;
}

static void send_set(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    bool ready = node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY || q->faults.set_on_recovering;
    struct quorum_command *cmd = attempt_command(a, s, ready ? QUORUM_SET : QUORUM_PEEK, a->deadline);
    HOLDS(q, I4, !ready || node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY);
    if (ready) { /* I4, scenario 5: what a node without memory lets us set is no evidence */
        cmd->term_ms = set_ms(q, a);
        s->written_before = s->written;
        s->written = WRITE_POSSIBLE;
    }
    attempt_send(q, a, s);
    s->was_recovering = s->was_recovering && !ready;
}

/* Another attempt's claim for this token is there, or may still be taken there. */
static bool may_accept_token(const struct attempt_slot *s, uint64_t token)
{
    if (s->has_own_lease && s->expect.token == token) {
        return true;
    }
    bool held_by_other = s->name_hash != 0 && !s->has_own_lease &&
                         s->committed; /* a bare one may be taken back before the claim arrives */
    return !held_by_other && !s->was_recovering && s->fence < token;
}

/*
 * I8: a tenure of the candidate's own, on too few nodes to count, may be another attempt's whose other claims are under
 * way. It is replaced only when it can't get a quorum any more: our claims on the other nodes close them to it.
 */
static bool must_defer_claim(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s)
{
    uint64_t token = s->expect.token;
    if (token <= a->resigned_token || attempt_tried(a, token) || q->faults.claim_all_at_once) {
        return false;
    }
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += may_accept_token(&a->slots[i], token) ? 1 : 0;
    }
    return n >= q->majority;
}

static void send_claim(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    bool held_by_other = s->name_hash != 0 && !s->has_own_lease;
    bool has_other_owner = s->expect.token != 0 && !quorum_owner_is(s->expect.owner, a->claim.owner);
    bool greater = s->expect.token >= a->claim.token; /* it has come since ours was drawn */
    if (node_state(&q->nodes[s->cmd.node]) != QUORUM_NODE_READY || held_by_other || has_other_owner ||
        greater || must_defer_claim(q, a, s)) {
        return;
    }
    HOLDS(q, I8, a->n_tried > 0 && a->tried[a->n_tried - 1].token == a->claim.token);
    s->written_before = s->written;
    s->written = s->had_earlier_lease ? WRITE_NONE : WRITE_POSSIBLE;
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
    /* What is not known to be ours may be what it leads with, perhaps since a moment ago: a bare lease is left, and ends soon (I10). */
    cmd->term_ms = s->written == WRITE_POSSIBLE ? 0 : set_ms(q, a);
    cmd->n_tried = a->n_tried;
    for (unsigned i = 0; i < a->n_tried; i++) {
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

/* --- Noting --- */

static void record_set(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                       const struct quorum_reply *reply)
{
    bool is_valid = quorum_observe(q, reply->fence) && quorum_observe(q, reply->token);
    s->has_reply = true;
    s->result = reply->answer;
    s->fence = reply->fence;
    s->seen = (struct quorum_claim){.token = is_valid ? reply->token : 0};
    s->expect = (struct quorum_claim){0};
    s->name_hash = 0;
    s->left_ms = reply->left_ms;
    s->has_own_lease = false;
    bool set = s->cmd.verb == QUORUM_SET;
    switch (reply->answer) {
    case QUORUM_NEW:
        s->written = WRITE_CONFIRMED;
        s->has_own_lease = true;
        s->had_earlier_lease = false;
        break;
    case QUORUM_NAME:
        s->name_hash = attempt_hash_name(q, reply->name);
        leader_track_expiry(q, a, s);
        s->has_own_lease = str_eq(reply->name, a->names.candidate);
        /* A lease in our own name may be left from an earlier try, whose undo has not arrived yet. */
        s->written = set && !s->has_own_lease ? WRITE_NONE : set ? s->written_before : s->written;
        break;
    case QUORUM_LOST:
        break;
    default:
        s->written = set ? s->written_before : s->written;
        break;
    }
}

static void record_claim(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                         const struct quorum_reply *reply)
{
    s->has_reply = true;
    s->result = reply->answer;
    switch (reply->answer) {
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
    default: /* changed: somebody else's tenure; an undo would pass it by */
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
    case QUORUM_LOOK:
        renew_round_record(q, a, s, reply);
        break;
    case QUORUM_CLAIM:
        record_claim(q, a, s, reply);
        break;
    case QUORUM_UNDO:
        if (reply->answer == QUORUM_OK) {
            s->written = WRITE_NONE;
            s->has_own_lease = false;
        }
        break;
    default:
        break;
    }
}

/* --- Deciding --- */

/* Also answers queued campaigns of the same candidate, if they came before our commands left and asked for no longer a term than
 * was written (I24). True if there are any: then what was won is theirs, too. */
static bool share_win(struct quorum *q, struct attempt *a, uint64_t token)
{
    bool shared = false;
    for (struct attempt *w = a->waiters; w != NULL; w = w->waiter_next) {
        bool equal = w->request != NULL && w->shares_result && w->term_ms <= a->term_ms &&
                     w->resigned_token < token && str_eq(w->names.candidate, a->names.candidate);
        if (equal) {
            w->valid_until = lease_valid_until(w->request->start, w->term_ms);
        }
        if (equal && mono_before(q->now.mono, w->valid_until)) { /* I6 */
            HOLDS(q, I24, w->term_ms <= a->term_ms && w->round == 0);
            w->request->renewed = true;
            w->claim.owner = a->claim.owner;
            attempt_win(q, w, token);
            shared = true;
        }
    }
    return shared;
}

static void win(struct quorum *q, struct attempt *a, uint64_t token, bool claimed)
{
    if (!mono_before(q->now.mono, a->valid_until) && !q->faults.validity_unchecked) {
        fail(q, a, EA_UNAVAILABLE, reason_late); /* I6; scenario 16 */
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
    struct election_request *request = a->request; /* its caller's, until the end of this call */
    bool led = a->may_have_led;
    request->renewed =
        !claimed && !attempt_tried(a, token); /* what it claimed in an earlier try is its own */
    attempt_win(q, a, token);
    if (claimed && q->hooks.event != NULL) {
        q->hooks.event(q->hooks.arg, &event);
    }
    /* What others were told of, too, is given back by nobody: who waited for the same, or who led by a tenure that a foreign agent has
     * taken from its lease. */
    if (share_win(q, a, token) || (claimed && led)) {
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
    a->retry_at = mono_add_us(q->now.mono, rng_range(&q->rng, QUORUM_SPLIT_MIN_US, QUORUM_SPLIT_MAX_US));
    wheel_start(&q->wheel, &a->timer, mono_min(a->retry_at, a->deadline));
    attempt_start_round(q, a, PHASE_WAIT);
}

/* A new token must be above `past`, or its own client would not lead with it: after a majority's memory was lost
 * clocks alone order tokens, and they differ. A client's number may move our clock a minute ahead of the wall
 * and no further: it can't use up the range (T5). */
static void observe_resigned_token(struct quorum *q, const struct attempt *a)
{
    if (quorum_is_plausible_token(q, a->resigned_token)) {
        bool observed = quorum_observe(q, a->resigned_token); /* not beyond the range */
        (void)observed;
    }
}

/* The candidate's name stands on some node, and not by this attempt: it may lead, without a tenure if by a foreign agent. */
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
    uint64_t token = quorum_clock_next(q); /* I1: above every fence that was read */
    if (token == 0) {
        fail(q, a, EA_UNAVAILABLE, reason_clock);
        return;
    }
    if (!bounds_cover_token(q, token)) { /* I20 */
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

/* Starts the first round of a try. Campaigns that are queued by now share what comes of it. */
static void start_round(struct quorum *q, struct attempt *a, enum phase phase)
{
    for (struct attempt *w = a->waiters; w != NULL; w = w->waiter_next) {
        w->shares_result = true;
    }
    attempt_start_round(q, a, phase);
}

static void start_set(struct quorum *q, struct attempt *a)
{
    start_round(q, a, PHASE_SET);
}

/* While this campaign has set nothing, and the answers that are missing can still show one leader on q nodes. Else a loser
 * would try again after the first of two answers whenever a node is down. */
static bool may_still_find_leader(const struct quorum *q, const struct attempt *a, unsigned n_own)
{
    unsigned max_count = 0;
    for (unsigned i = 0; i < q->n; i++) {
        unsigned tokens;
        const struct attempt_slot *s = &a->slots[i];
        bool named = slot_is_current(a, s) && s->result == QUORUM_NAME && !s->has_own_lease;
        unsigned same = named ? attempt_count_same_name(q, a, s, &tokens) : 0;
        max_count = same > max_count ? same : max_count;
    }
    return n_own == 0 && max_count + attempt_pending(q, a) >= q->majority;
}

static void evaluate_set(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                         const struct quorum_reply *reply)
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
        if (n_existing > 0) {
            attempt_start_round(q, a, PHASE_RENEW);
        } else {
            start_claim(q, a);
        }
    } else if (n_new + n_existing + attempt_pending(q, a) < q->majority &&
               !may_still_find_leader(q, a, n_new + n_existing)) {
        wait_and_retry(q, a); /* without a claim, which would raise fences for nothing */
    }
}

/* I5: whether q nodes with memory answered without this token: then it has no quorum. */
enum absence_proof { PROOF_COMPLETE, PROOF_PENDING, PROOF_IMPOSSIBLE };

static enum absence_proof prove_absent(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    unsigned without = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool is_reliable = slot_is_current(a, s) && (!s->was_recovering || q->faults.count_recovering);
        without +=
            is_reliable && (s->result == QUORUM_MISSING || s->result == QUORUM_OTHER ||
                            s->result == QUORUM_BARE || (s->result == QUORUM_OK && s->seen.token != token))
                ? 1
                : 0;
    }
    return without >= q->majority                           ? PROOF_COMPLETE
           : without + attempt_pending(q, a) >= q->majority ? PROOF_PENDING
                                                            : PROOF_IMPOSSIBLE;
}

static enum absence_proof prove_all_absent(const struct quorum *q, const struct attempt *a)
{
    enum absence_proof worst = PROOF_COMPLETE;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s) && s->result == QUORUM_OK && s->seen.token > a->resigned_token) {
            enum absence_proof proof = prove_absent(q, a, s->seen.token);
            worst = proof > worst ? proof : worst;
        }
    }
    return worst;
}

static unsigned count_claimable(const struct quorum *q, const struct attempt *a)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool ready = slot_is_current(a, s) && !s->was_recovering;
        n += ready && (s->result == QUORUM_BARE ||
                       (s->result == QUORUM_OK && quorum_owner_is(s->seen.owner, a->claim.owner)))
                 ? 1
                 : 0;
    }
    return n;
}

bool campaign_can_claim(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        /* I8: a node may have answered before a tenure that another tells of came there. The known one has won long ago. */
        bool is_unexpected =
            slot_is_current(a, s) && s->result == QUORUM_OK && s->expect.token != a->expected_token;
        if (is_unexpected && must_defer_claim(q, a, s)) {
            return false;
        }
    }
    return count_claimable(q, a) >= q->majority && prove_all_absent(q, a) == PROOF_COMPLETE;
}

/* No tenure can be adopted any more. */
static void evaluate_claimable(struct quorum *q, struct attempt *a)
{
    enum absence_proof proof = prove_all_absent(q, a);
    unsigned n = count_claimable(q, a);
    if (proof == PROOF_IMPOSSIBLE) {
        fail(q, a, EA_UNAVAILABLE, reason_unproven);
    } else if (proof == PROOF_COMPLETE && n >= q->majority) {
        start_claim(q, a);
    } else if (n + attempt_pending(q, a) >= q->majority) {
        return;
    } else if (a->started_with_renew) { /* there is nothing to adopt: begin as everybody does */
        a->started_with_renew = false;
        start_set(q, a);
    } else if (attempt_pending(q, a) == 0 || proof == PROOF_COMPLETE) {
        wait_and_retry(q, a);
    }
}

static void evaluate_renew(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                           const struct quorum_reply *reply)
{
    unsigned best = 0;
    uint64_t token = renew_round_best_token(q, a, &best);
    bool is_adoptable = token > a->resigned_token || q->faults.past_ignored; /* I7; scenario 17 */
    if (best >= q->majority && is_adoptable) {
        win(q, a, token, false);
        return;
    }
    if (best + attempt_pending(q, a) >= q->majority && best < q->majority) {
        return;
    }
    if (renew_round_saw_newer_owner(q, a)) {
        if (!renew_round_repeat(q, a)) {
            fail(q, a, EA_UNAVAILABLE, reason_concurrent);
        }
        return;
    }
    evaluate_claimable(q, a);
}

/* Sends the claims that need not be held back any more (I8). Returns how many still are. */
static unsigned send_deferred_claims(struct quorum *q, struct attempt *a)
{
    unsigned n_deferred = 0;
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        bool is_deferred =
            !s->in_flight && !slot_is_current(a, s) && s->has_own_lease && s->expect.token != 0;
        if (is_deferred) {
            send_claim(q, a, s);
            n_deferred += !s->in_flight && must_defer_claim(q, a, s) ? 1 : 0;
        }
    }
    return n_deferred;
}

/* I23. Too many refused the token: the next one is above what they said. One that refuses alone (its floor is ahead of all
 * tokens since it recovered) gets the tenure by a repair, and moves no clock. */
static void observe_fences(struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool observed = slot_is_current(a, s) && s->result == QUORUM_LOW && quorum_observe(q, s->fence);
        (void)observed;
    }
}

static void evaluate_claim(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                           const struct quorum_reply *reply)
{
    unsigned ok = 0;
    bool low = false;
    bool changed = false;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s)) {
            ok += s->result == QUORUM_OK ? 1 : 0;
            low |= s->result == QUORUM_LOW;
            changed |= s->result == QUORUM_CHANGED;
        }
    }
    if (ok >= q->majority) { /* I2 */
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
        evaluate_set(q, a, latest, reply);
        break;
    case PHASE_RENEW:
        evaluate_renew(q, a, latest, reply);
        break;
    case PHASE_CLAIM:
        evaluate_claim(q, a, latest, reply);
        break;
    default:
        break;
    }
}

/* --- Beginning, going on, ending --- */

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
        fail(q, a, EA_UNAVAILABLE, reason_clock);
    } else if (!bounds_cover_term(q, a->term_ms)) {
        attempt_block(q, a, PHASE_QUEUED);
    } else if (known_leases_token(q, &a->names) > a->resigned_token) {
        HOLDS(q, I20, a->term_ms <= q->verified_term_ms);
        a->started_with_renew = true;
        start_round(q, a, PHASE_RENEW);
    } else {
        start_set(q, a);
    }
}

static void retry(struct quorum *q, struct attempt *a)
{
    unsigned ready = node_count(q, QUORUM_NODE_READY) + node_count(q, QUORUM_NODE_RECOVERING);
    bool clean = true;
    for (unsigned i = 0; i < q->n; i++) {
        clean = clean && !a->slots[i].in_flight && a->slots[i].written == WRITE_NONE;
    }
    if (clean) {
        a->n_tried = 0; /* nothing of them is left anywhere */
    }
    if (ready < q->majority || a->n_tried == QUORUM_CLAIMS_MAX) {
        wait_and_retry(q, a);
    } else if (holdoff_admits(q, a)) {
        start_set(q, a);
    }
}

static void campaign_start(struct quorum *q, struct attempt *a)
{
    switch (attempt_phase(a)) {
    case PHASE_QUEUED:
        begin_campaign(q, a);
        break;
    case PHASE_BLOCKED:
        if (a->resume == PHASE_CLAIM) {
            start_claim(q, a);
        } else {
            begin_campaign(q, a);
        }
        break;
    case PHASE_WAIT:
        retry(q, a);
        break;
    default:
        break;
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
    bool is_uncommitted =
        s->has_reply && s->has_own_lease && !s->repair_sent &&
        (s->result == QUORUM_NEW || (s->result == QUORUM_NAME && s->cmd.verb == QUORUM_SET));
    s->written = WRITE_NONE;
    if (is_uncommitted && a->n_tried > 0 && node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY &&
        mono_before(q->now.mono, a->valid_until)) {
        /* Its set was answered after the election was won. */
        s->repair_sent = true;
        attempt_command(a, s, QUORUM_CLAIM, a->valid_until);
        attempt_send_uncounted(q, a, s);
    } else if (!is_uncommitted) {
        attempt_repair(q, a, s);
    }
}

static void campaign_time_out(struct quorum *q, struct attempt *a)
{
    fail(q, a, EA_UNAVAILABLE, attempt_phase(a) == PHASE_WAIT ? reason_split : reason_timeout);
}

const struct attempt_ops campaign_ops = {
    .start = campaign_start,
    .send = campaign_send,
    .record = campaign_record,
    .evaluate = campaign_evaluate,
    .clean_up = campaign_clean_up,
    .time_out = campaign_time_out,
};
