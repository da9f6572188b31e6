/*
 * Extend: a look everywhere. One token on q nodes is success; a tenure that restarts have thinned is refilled in the same
 * operation, where that is safe; what lacks it afterwards is repaired. A lease of the leader's own that has no tenure, since
 * a foreign agent gave or prolonged it, is claimed.
 */
#include "core/lease.h"
#include "store/redis/quorum/internal.h"

static const char *const reason_no_quorum = "cannot confirm the lease on a majority of Redis nodes";
static const char *const reason_no_time = "timed out waiting for a majority of Redis nodes";
static const char *const reason_clock = "fencing token range exhausted";
static const char *const reason_late = "the lease expired before Redis confirmed it; use a longer term";
static const char *const reason_taken = "a concurrent request modified the lease";

static void claim_bare(struct quorum *q, struct attempt *a);

static void extend_start(struct quorum *q, struct attempt *a)
{
    if (attempt_phase(a) == PHASE_BLOCKED && a->resume == PHASE_CLAIM) {
        claim_bare(q, a);
        return;
    }
    if (a->claim.owner.clock == 0) {
        a->claim.owner = quorum_owner_new(q);
        a->valid_until = lease_valid_until(a->request->start, a->term_ms);
        /* Known is what the client names, or what this agent has seen a quorum hold: nothing else is refilled (I14)
         * (E4: what a dead agent claimed on a few nodes was never granted). */
        a->known = a->request->token != 0 ? a->request->token : running_token(q, &a->names);
    }
    if (a->claim.owner.clock == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_clock);
    } else if (!node_raised_term(q, a->term_ms) && !node_remembered_term(q, a->term_ms)) {
        attempt_block(q, a, PHASE_QUEUED);
    } else {
        attempt_round(q, a, PHASE_LOOK);
    }
}

static void extend_note(struct quorum *q, struct attempt *a, struct slot *s, const struct quorum_reply *reply)
{
    if (s->cmd.verb == QUORUM_LOOK) {
        look_note(q, a, s, reply);
    } else if (s->cmd.verb == QUORUM_CLAIM) {
        s->answered = true;
        s->answer = reply->answer;
        s->seen = reply->answer == QUORUM_OK ? (struct quorum_claim){s->cmd.token, s->cmd.owner} : s->seen;
    } else if (s->cmd.verb == QUORUM_REPAIR && s->refill == REFILL_ASKED) {
        s->refill = reply->answer == QUORUM_OK ? REFILL_DONE : REFILL_REFUSED;
    }
}

/* What the answers to the looks add up to. */
struct tally {
    unsigned holding;   /* ready nodes with the known token under our owner, and those refilled */
    unsigned refilling; /* asked, not answered */
    unsigned empty;     /* ready nodes without a lease where F <= known: may be refilled */
    unsigned missing;   /* ready nodes without a lease */
    unsigned pending;   /* looks that can still be answered */
};

static bool refillable(const struct quorum *q, const struct attempt *a, const struct slot *s)
{
    bool ready = !s->recovering || q->faults.count_recovering;
    return slot_fresh(a, s) && s->answer == QUORUM_MISSING && ready && s->refill == REFILL_NOT &&
           (s->fence <= a->known || q->faults.refill_unchecked);
}

static struct tally tally_slots(const struct quorum *q, const struct attempt *a)
{
    struct tally t = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        bool asked = s->out && s->refill == REFILL_ASKED;
        bool ready = !s->recovering || q->faults.count_recovering;
        t.refilling += asked ? 1 : 0;
        t.pending += s->out && !asked ? 1 : 0;
        t.empty += refillable(q, a, s) ? 1 : 0;
        t.missing +=
            slot_fresh(a, s) && ready && s->answer == QUORUM_MISSING && s->refill != REFILL_DONE ? 1 : 0;
        t.holding += s->refill == REFILL_DONE ||
                             (slot_fresh(a, s) && ready && s->answer == QUORUM_OK &&
                              s->seen.token == a->known && quorum_owner_is(s->seen.owner, a->claim.owner))
                         ? 1
                         : 0;
    }
    return t;
}

static void refill(struct quorum *q, struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct slot *s = &a->slots[i];
        if (s->out || !refillable(q, a, s) || node_state(&q->nodes[i]) != QUORUM_NODE_READY) {
            continue;
        }
        HOLDS(q, I14, a->known != 0 && s->fence <= a->known && !s->recovering);
        s->refill = REFILL_ASKED;
        q->repairs++;
        struct quorum_command *cmd =
            attempt_command(a, s, QUORUM_REPAIR, mono_min(a->deadline, a->valid_until));
        cmd->token = a->known;
        attempt_send_aside(q, a, s);
    }
}

static void succeed(struct quorum *q, struct attempt *a, uint64_t token)
{
    if (token < a->request->token && holdoff_covers(q, a->term_ms)) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum); /* the later lease may yet be restored */
    } else if (a->request->token != 0 && token != a->request->token && !attempt_tried(a, token)) {
        attempt_held(q, a, a->request->candidate, token);
    } else if (!mono_before(q->now.mono, a->valid_until) && !q->faults.validity_unchecked) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_late);
    } else {
        attempt_win(q, a, token);
    }
}

/* --- A lease without a tenure --- */

/* Where the client names its token, no later one may have been accepted since on q nodes: else it speaks of a tenure that is
 * over. */
static bool is_latest(const struct quorum *q, const struct attempt *a)
{
    uint64_t named = a->request->token;
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        n += slot_fresh(a, s) && s->own && (s->fence <= named || attempt_tried(a, s->fence)) ? 1 : 0;
    }
    return named == 0 || n >= q->majority;
}

/* What a claim leaves on a node when it fails stays: the lease was the leader's before (I10). */
static void claim_bare(struct quorum *q, struct attempt *a)
{
    uint64_t token = quorum_clock(q); /* I1 */
    if (token == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_clock);
    } else if (!node_raised_ceiling(q, token)) { /* I20 */
        attempt_block(q, a, PHASE_CLAIM);
    } else {
        a->claim.token = token;
        a->tried[a->n_tried++] = a->claim; /* one a look, of which there are two at most */
        attempt_round(q, a, PHASE_CLAIM);
    }
}

static void extend_ask(struct quorum *q, struct attempt *a, struct slot *s)
{
    if (attempt_phase(a) == PHASE_LOOK) {
        look_ask(q, a, s);
    } else if (attempt_phase(a) == PHASE_CLAIM && s->own &&
               node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY) {
        attempt_command(a, s, QUORUM_CLAIM, a->deadline)->expect = s->expect;
        attempt_send(q, a, s);
    }
}

/* Where a token was accepted, fence or floor is no lower: one that is above them on q nodes was never won, whoever names it. */
static bool was_never_won(const struct quorum *q, const struct attempt *a)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        bool tells = s->answer == QUORUM_OTHER || s->answer == QUORUM_MISSING;
        n += slot_fresh(a, s) && tells && !s->recovering && s->fence < a->known ? 1 : 0;
    }
    return n >= q->majority && running_token(q, &a->names) != a->known;
}

/* Tokens grow: who has a lower one than a tenure that was won leads no more, though nodes that have lost their memory were
 * given it back by an agent that knew no better. The greater one follows, from the agent that granted it. */
static bool is_over(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    if ((a->request->token == 0 || token < a->request->token) && holdoff_covers(q, a->term_ms)) {
        return true; /* the caller may have a later lease that is yet to be restored */
    }
    return token != 0 && token < a->known && quorum_believes(q, a->known) && !was_never_won(q, a);
}

/* Another leads, by a tenure on q nodes; or it will be known in a moment. */
static bool held_by_other(struct quorum *q, struct attempt *a, const struct slot *just,
                          const struct quorum_reply *reply)
{
    if (just == NULL || !slot_fresh(a, just) || just->answer != QUORUM_OTHER || !just->committed) {
        return false;
    }
    unsigned tokens = 0;
    (void)attempt_same_name(q, a, just, &tokens);
    if (tokens < q->majority || is_over(q, a, just->seen.token)) {
        return false;
    }
    uint64_t token = 0;
    if (leader_judge(q, a, just, &token) == VERDICT_STANDING) {
        attempt_ask_later(q, a);
        return true;
    }
    running_drop(q, &a->names, a->names.candidate);
    attempt_held(q, a, reply->name, token);
    return true;
}

static bool has_nothing(const struct attempt *a, const struct slot *s)
{
    bool heard = s->answer == QUORUM_MISSING || s->answer == QUORUM_AMNESIAC || s->answer == QUORUM_OTHER;
    return slot_fresh(a, s) && heard && !s->own;
}

/* All have answered, nobody holds anything of the candidate's, and q nodes with memory have one other name: a foreign
 * agent's lease has no tenure, and is held all the same. While a node holds the candidate's token, or may do so, such
 * names may be losers' transient leases, and the leader must not lose by them (scenario 10). */
static bool held_without_tenure(struct quorum *q, struct attempt *a, const struct slot *just,
                                const struct quorum_reply *reply)
{
    for (unsigned i = 0; i < q->n; i++) {
        if (!has_nothing(a, &a->slots[i])) {
            return false;
        }
    }
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        unsigned names = 0;
        for (unsigned k = 0; k < q->n; k++) {
            const struct slot *other = &a->slots[k];
            names += slot_fresh(a, s) && slot_fresh(a, other) && s->answer == QUORUM_OTHER &&
                             other->answer == QUORUM_OTHER && !other->recovering && other->name == s->name
                         ? 1
                         : 0;
        }
        if (names < q->majority) {
            continue;
        }
        uint64_t token = 0;
        enum verdict verdict = leader_judge(q, a, s, &token);
        if (is_over(q, a, token)) {
            return false;
        }
        if (verdict == VERDICT_STANDING) {
            attempt_ask_later(q, a);
        } else if (verdict == VERDICT_UNKNOWN) {
            attempt_fail(q, a, EA_UNAVAILABLE, leader_reason_unknown);
        } else {
            bool last = just != NULL && just->name == s->name && reply->answer == QUORUM_OTHER;
            running_drop(q, &a->names, a->names.candidate);
            attempt_held(q, a, last ? reply->name : (struct str){NULL, 0}, 0);
        }
        return true;
    }
    return false;
}

/* No q nodes hold one token under our owner, nor will by the answers that can still come to the looks. */
static void judge_thin(struct quorum *q, struct attempt *a, const struct slot *just,
                       const struct quorum_reply *reply)
{
    struct tally t = tally_slots(q, a);
    bool some = t.holding >= 1 && a->known != 0;
    if (some && t.empty > 0 && t.holding + t.refilling + t.empty >= q->majority) {
        refill(q, a);
        return;
    }
    if (campaign_can_claim(q, a) && is_latest(q, a)) {
        claim_bare(q, a);
        return;
    }
    unsigned most = t.holding + t.refilling + t.empty + t.pending;
    bool possible = a->known != 0 && t.holding + t.pending > 0 && most >= q->majority;
    if (possible && t.pending + t.refilling > 0) {
        return;
    }
    if (t.missing >= q->majority && !holdoff_covers(q, a->term_ms)) {
        running_drop(q, &a->names, a->names.candidate);
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (t.pending + t.refilling == 0 && !held_without_tenure(q, a, just, reply)) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
    }
}

static void judge_claims(struct quorum *q, struct attempt *a)
{
    unsigned ok = 0;
    for (unsigned i = 0; i < q->n; i++) {
        ok += slot_fresh(a, &a->slots[i]) && a->slots[i].answer == QUORUM_OK ? 1 : 0;
    }
    if (ok >= q->majority) { /* I2 */
        succeed(q, a, a->claim.token);
    } else if (ok + attempt_pending(q, a) < q->majority && !look_again(q, a)) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_taken);
    }
}

static void extend_judge(struct quorum *q, struct attempt *a, struct slot *just,
                         const struct quorum_reply *reply)
{
    if (attempt_phase(a) == PHASE_CLAIM) {
        judge_claims(q, a);
        return;
    }
    if (attempt_phase(a) != PHASE_LOOK) {
        return;
    }
    if (just != NULL && just->cmd.exact &&
        reply->answer == QUORUM_AMNESIAC) { /* retry as a renewal in a hold-off */
        if (node_usable(&q->nodes[0])) {
            attempt_round(q, a, PHASE_LOOK);
        } else {
            attempt_block(q, a, PHASE_QUEUED);
        }
        return;
    }
    unsigned best = 0;
    uint64_t token = look_best(q, a, &best);
    if (best >= q->majority) {
        succeed(q, a, token);
        return;
    }
    if (held_by_other(q, a, just, reply)) {
        return;
    }
    if (look_met_greater(q, a) && best + attempt_pending(q, a) < q->majority) {
        if (!look_again(q, a)) { /* scenario 4 */
            attempt_fail(q, a, EA_UNAVAILABLE, reason_taken);
        }
        return;
    }
    judge_thin(q, a, just, reply);
}

static void extend_after(struct quorum *q, struct attempt *a, struct slot *s)
{
    if (a->won) {
        look_repair(q, a, s);
    } else {
        look_put_back(q, a, s);
    }
}

static void extend_expired(struct quorum *q, struct attempt *a)
{
    struct tally t = tally_slots(q, a);
    bool gone = attempt_phase(a) == PHASE_LOOK && t.missing >= q->majority;
    attempt_fail(q, a, gone ? EA_NOT_FOUND : EA_UNAVAILABLE, gone ? NULL : reason_no_time);
}

const struct attempt_ops extend_ops = {
    .start = extend_start,
    .ask = extend_ask,
    .note = extend_note,
    .judge = extend_judge,
    .after = extend_after,
    .expired = extend_expired,
};
