/*
 * Campaigns. Round 1 sets the bare lease where nothing stands; round 2 claims it with a token, or looks where the name was
 * there already. Those for one election stand in line: campaign_queue.c.
 */
#include <assert.h>

#include "core/lease.h"
#include "store/redis/quorum/internal.h"

static const char *const reason_no_time = "timed out waiting for a majority of Redis nodes";
static const char *const reason_split =
    "timed out while competing with other campaigns for a majority of Redis nodes";
static const char *const reason_unproven =
    "an earlier lease of this candidate is on a minority of Redis nodes "
    "and may be valid; retry after it expires";
static const char *const reason_taken =
    "a concurrent request for this candidate is in progress on another agent";
static const char *const reason_clock = "fencing token range exhausted";
static const char *const reason_late = "the lease expired before Redis confirmed it; use a longer term";

static void answer(struct quorum *q, struct attempt *a, enum err err, const char *reason)
{
    attempt_fail(q, a, err, reason);
    campaign_leave(q, a);
}

/* --- Losing --- */

static void lose_one(struct quorum *q, struct attempt *a, const struct election_lease *leads)
{
    if (q->hooks.lost != NULL) {
        q->hooks.lost(q->hooks.arg, &a->names, a->priority);
    }
    a->request->elected = false;
    a->request->lease = *leads;
    attempt_answer(q, a, EA_OK, NULL);
}

/* True if `s` is the answer that makes it certain: another leads; or if that will be known in a moment. */
static bool lost(struct quorum *q, struct attempt *a, const struct slot *s, const struct quorum_reply *reply)
{
    bool named = s != NULL && slot_fresh(a, s) && !s->own && s->name != 0 &&
                 (s->answer == QUORUM_NAME || s->answer == QUORUM_OTHER);
    uint64_t token = 0;
    enum verdict verdict = named ? leader_judge(q, a, s, &token) : VERDICT_NONE;
    if (verdict == VERDICT_STANDING) {
        if (mono_before(q->now.mono, a->valid_until)) {
            attempt_ask_later(q, a);
        } else {
            answer(q, a, EA_UNAVAILABLE, reason_split);
        }
        return true;
    }
    if (verdict == VERDICT_UNKNOWN) {
        answer(q, a, EA_UNAVAILABLE, leader_reason_unknown);
        return true;
    }
    if (verdict != VERDICT_LEADS) {
        return false;
    }
    const struct election_lease leads = {
        .leader = reply->name,
        .token = token,
        .expires = leader_expires(q, a, s),
    };
    bool by_sets = attempt_phase(a) == PHASE_SET;
    for (struct attempt *w = by_sets ? a->waiters : NULL; w != NULL; w = w->waiter_next) {
        if (w->request != NULL && w->joined && !str_eq(w->names.candidate, reply->name)) {
            lose_one(q, w, &leads);
        }
    }
    running_drop(q, &a->names, a->names.candidate);
    lose_one(q, a, &leads);
    campaign_leave(q, a);
    return true;
}

/* --- Asking --- */

/* How long what round 1 places stands at most. */
static int64_t set_ms(const struct quorum *q, const struct attempt *a)
{
    int64_t most_ms = q->options.operation_timeout_ms;
    return a->term_ms < most_ms ? a->term_ms : most_ms;
}

static void ask_set(struct quorum *q, struct attempt *a, struct slot *s)
{
    bool ready = node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY || q->faults.set_on_recovering;
    struct quorum_command *cmd = attempt_command(a, s, ready ? QUORUM_SET : QUORUM_PEEK, a->deadline);
    HOLDS(q, I4, !ready || node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY);
    if (ready) { /* I4, scenario 5: what a node without memory lets us set is no evidence */
        cmd->term_ms = set_ms(q, a);
        s->held_before = s->held;
        s->held = HELD_UNKNOWN;
    }
    attempt_send(q, a, s);
    s->recovering = s->recovering && !ready;
}

/* Another attempt's claim for this token is there, or may still be taken there. */
static bool may_take(const struct slot *s, uint64_t token)
{
    if (s->own && s->expect.token == token) {
        return true;
    }
    bool others =
        s->name != 0 && !s->own && s->committed; /* a bare one may be taken back before the claim arrives */
    return !others && !s->recovering && s->fence < token;
}

/*
 * I8: a tenure of the candidate's own, on too few nodes to count, may be another attempt's whose other claims are under
 * way. It is replaced only when it can't get a quorum any more: our claims on the other nodes close them to it.
 */
static bool is_held_back(const struct quorum *q, const struct attempt *a, const struct slot *s)
{
    uint64_t token = s->expect.token;
    if (token <= a->past || attempt_tried(a, token) || q->faults.claim_all_at_once) {
        return false;
    }
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += may_take(&a->slots[i], token) ? 1 : 0;
    }
    return n >= q->majority;
}

static void ask_claim(struct quorum *q, struct attempt *a, struct slot *s)
{
    bool others = s->name != 0 && !s->own;
    bool foreign_owner = s->expect.token != 0 && !quorum_owner_is(s->expect.owner, a->claim.owner);
    bool greater = s->expect.token >= a->claim.token; /* it has come since ours was drawn */
    if (node_state(&q->nodes[s->cmd.node]) != QUORUM_NODE_READY || others || foreign_owner || greater ||
        is_held_back(q, a, s)) {
        return;
    }
    HOLDS(q, I8, a->n_tried > 0 && a->tried[a->n_tried - 1].token == a->claim.token);
    s->held_before = s->held;
    s->held = s->had_tenure ? HELD_NONE : HELD_UNKNOWN;
    attempt_command(a, s, QUORUM_CLAIM, a->deadline)->expect = s->expect;
    attempt_send(q, a, s);
}

static void undo(struct quorum *q, struct attempt *a, struct slot *s)
{
    if (s->held == HELD_NONE) {
        return;
    }
    HOLDS(q, I10, !a->won && !(s->held == HELD_SURE && s->had_tenure));
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_UNDO, MONO_NEVER);
    /* What is not known to be ours may be what it leads with, perhaps since a moment ago: a bare lease is left, and ends soon (I10). */
    cmd->term_ms = s->held == HELD_UNKNOWN ? 0 : set_ms(q, a);
    cmd->n_tried = a->n_tried;
    for (unsigned i = 0; i < a->n_tried; i++) {
        cmd->tried[i] = a->tried[i];
    }
    attempt_send_aside(q, a, s);
}

static void campaign_ask(struct quorum *q, struct attempt *a, struct slot *s)
{
    switch (attempt_phase(a)) {
    case PHASE_SET:
        ask_set(q, a, s);
        break;
    case PHASE_LOOK:
        look_ask(q, a, s);
        break;
    case PHASE_CLAIM:
        ask_claim(q, a, s);
        break;
    case PHASE_WAIT:
        undo(q, a, s);
        break;
    default:
        break;
    }
}

/* --- Noting --- */

static void note_set(struct quorum *q, struct attempt *a, struct slot *s, const struct quorum_reply *reply)
{
    bool sane = quorum_observe(q, reply->fence) && quorum_observe(q, reply->token);
    s->answered = true;
    s->answer = reply->answer;
    s->fence = reply->fence;
    s->seen = (struct quorum_claim){.token = sane ? reply->token : 0};
    s->expect = (struct quorum_claim){0};
    s->name = 0;
    s->left_ms = reply->left_ms;
    s->own = false;
    bool set = s->cmd.verb == QUORUM_SET;
    switch (reply->answer) {
    case QUORUM_NEW:
        s->held = HELD_SURE;
        s->own = true;
        s->had_tenure = false;
        break;
    case QUORUM_NAME:
        s->name = attempt_name(q, reply->name);
        leader_note(q, a, s);
        s->own = str_eq(reply->name, a->names.candidate);
        /* A lease in our own name may be left from an earlier try, whose undo has not arrived yet. */
        s->held = set && !s->own ? HELD_NONE : set ? s->held_before : s->held;
        break;
    case QUORUM_LOST:
        break;
    default:
        s->held = set ? s->held_before : s->held;
        break;
    }
}

static void note_claim(struct quorum *q, struct attempt *a, struct slot *s, const struct quorum_reply *reply)
{
    s->answered = true;
    s->answer = reply->answer;
    switch (reply->answer) {
    case QUORUM_OK:
        s->expect = (struct quorum_claim){s->cmd.token, s->cmd.owner};
        s->seen = s->expect;
        s->fence = s->cmd.token;
        s->own = true;
        s->held = s->had_tenure ? HELD_NONE : HELD_SURE;
        break;
    case QUORUM_NO:
        s->own = false;
        s->name = 0;
        s->held = HELD_NONE;
        break;
    case QUORUM_LOST:
        break;
    case QUORUM_LOW:
        if (quorum_bears(reply->fence)) {
            s->fence = reply->fence;
        } else {
            s->answer = QUORUM_FAILED;
        }
        s->held = s->held_before;
        break;
    default: /* changed: somebody else's tenure; an undo would pass it by */
        s->held = s->held_before;
        break;
    }
}

static void campaign_note(struct quorum *q, struct attempt *a, struct slot *s,
                          const struct quorum_reply *reply)
{
    switch (s->cmd.verb) {
    case QUORUM_SET:
    case QUORUM_PEEK:
        note_set(q, a, s, reply);
        break;
    case QUORUM_LOOK:
        look_note(q, a, s, reply);
        break;
    case QUORUM_CLAIM:
        note_claim(q, a, s, reply);
        break;
    case QUORUM_UNDO:
        if (reply->answer == QUORUM_OK) {
            s->held = HELD_NONE;
            s->own = false;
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
        bool equal = w->request != NULL && w->joined && w->term_ms <= a->term_ms && w->past < token &&
                     str_eq(w->names.candidate, a->names.candidate);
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
        answer(q, a, EA_UNAVAILABLE, reason_late); /* I6; scenario 16 */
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
    bool led = a->led;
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
    campaign_leave(q, a);
}

static void wait_and_retry(struct quorum *q, struct attempt *a)
{
    if (!mono_before(q->now.mono, a->valid_until) || q->rejecting) {
        answer(q, a, EA_UNAVAILABLE, reason_split);
        return;
    }
    q->retries++;
    a->retry_at = mono_add_us(q->now.mono, rng_range(&q->rng, QUORUM_SPLIT_MIN_US, QUORUM_SPLIT_MAX_US));
    wheel_start(&q->wheel, &a->timer, mono_min(a->retry_at, a->deadline));
    attempt_round(q, a, PHASE_WAIT);
}

/* A new token must be above `past`, or its own client would not lead with it: after a majority's memory was lost
 * clocks alone order tokens, and they differ. A client's number may move our clock a minute ahead of the wall
 * and no further: it can't use up the range (T5). */
static void follow_past(struct quorum *q, const struct attempt *a)
{
    if (quorum_believes(q, a->past)) {
        bool followed = quorum_observe(q, a->past); /* not beyond the range */
        (void)followed;
    }
}

/* The candidate's name stands on some node, and not by this attempt: it may lead, without a tenure if by a foreign agent. */
static bool may_have_led(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        if (s->had_tenure || (s->own && s->held == HELD_NONE)) {
            return true;
        }
    }
    return false;
}

static void start_claim(struct quorum *q, struct attempt *a)
{
    follow_past(q, a);
    if (a->n_tried == QUORUM_CLAIMS_MAX) {
        wait_and_retry(q, a);
        return;
    }
    uint64_t token = quorum_clock(q); /* I1: above every fence that was read */
    if (token == 0) {
        answer(q, a, EA_UNAVAILABLE, reason_clock);
        return;
    }
    if (!node_raised_ceiling(q, token)) { /* I20 */
        attempt_block(q, a, PHASE_CLAIM);
        return;
    }
    HOLDS(q, I1, a->n_tried == 0 || token > a->tried[a->n_tried - 1].token);
    HOLDS(q, I20, token <= q->stands_ceiling);
    a->led = a->led || may_have_led(q, a);
    a->claim.token = token;
    a->tried[a->n_tried++] = a->claim;
    attempt_round(q, a, PHASE_CLAIM);
}

/* Starts the first round of a try. Campaigns that are queued by now share what comes of it. */
static void start_round(struct quorum *q, struct attempt *a, enum phase phase)
{
    for (struct attempt *w = a->waiters; w != NULL; w = w->waiter_next) {
        w->joined = true;
    }
    attempt_round(q, a, phase);
}

static void start_set(struct quorum *q, struct attempt *a)
{
    start_round(q, a, PHASE_SET);
}

/* While this campaign has set nothing, and the answers that are missing can still show one leader on q nodes. Else a loser
 * would try again after the first of two answers whenever a node is down. */
static bool may_be_lost(const struct quorum *q, const struct attempt *a, unsigned placed)
{
    unsigned most = 0;
    for (unsigned i = 0; i < q->n; i++) {
        unsigned tokens;
        const struct slot *s = &a->slots[i];
        bool named = slot_fresh(a, s) && s->answer == QUORUM_NAME && !s->own;
        unsigned same = named ? attempt_same_name(q, a, s, &tokens) : 0;
        most = same > most ? same : most;
    }
    return placed == 0 && most + attempt_pending(q, a) >= q->majority;
}

static void judge_set(struct quorum *q, struct attempt *a, struct slot *just,
                      const struct quorum_reply *reply)
{
    unsigned fresh = 0;
    unsigned own = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        if (slot_fresh(a, s)) {
            fresh += s->answer == QUORUM_NEW ? 1 : 0;
            own += s->answer == QUORUM_NAME && s->own ? 1 : 0;
        }
    }
    if (q->faults.keep_without_look && own >= q->majority && reply != NULL && reply->token > 0) {
        win(q, a, reply->token, false);
    } else if (fresh + own >= q->majority) {
        if (own > 0) {
            attempt_round(q, a, PHASE_LOOK);
        } else {
            start_claim(q, a);
        }
    } else if (fresh + own + attempt_pending(q, a) < q->majority && !may_be_lost(q, a, fresh + own)) {
        wait_and_retry(q, a); /* without a claim, which would raise fences for nothing */
    }
}

/* I5: whether q nodes with memory answered without this token: then it has no quorum. */
enum proof { PROVEN, OPEN, UNPROVEN };

static enum proof prove_absent(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    unsigned without = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        bool heard = slot_fresh(a, s) && (!s->recovering || q->faults.count_recovering);
        without += heard && (s->answer == QUORUM_MISSING || s->answer == QUORUM_OTHER ||
                             s->answer == QUORUM_BARE || (s->answer == QUORUM_OK && s->seen.token != token))
                       ? 1
                       : 0;
    }
    return without >= q->majority ? PROVEN : without + attempt_pending(q, a) >= q->majority ? OPEN : UNPROVEN;
}

static enum proof prove_all(const struct quorum *q, const struct attempt *a)
{
    enum proof worst = PROVEN;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        if (slot_fresh(a, s) && s->answer == QUORUM_OK && s->seen.token > a->past) {
            enum proof proof = prove_absent(q, a, s->seen.token);
            worst = proof > worst ? proof : worst;
        }
    }
    return worst;
}

static unsigned claimable(const struct quorum *q, const struct attempt *a)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        bool ready = slot_fresh(a, s) && !s->recovering;
        n += ready && (s->answer == QUORUM_BARE ||
                       (s->answer == QUORUM_OK && quorum_owner_is(s->seen.owner, a->claim.owner)))
                 ? 1
                 : 0;
    }
    return n;
}

bool campaign_can_claim(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        /* I8: a node may have answered before a tenure that another tells of came there. The known one has won long ago. */
        bool anew = slot_fresh(a, s) && s->answer == QUORUM_OK && s->expect.token != a->known;
        if (anew && is_held_back(q, a, s)) {
            return false;
        }
    }
    return claimable(q, a) >= q->majority && prove_all(q, a) == PROVEN;
}

/* No tenure can be adopted any more. */
static void judge_claimable(struct quorum *q, struct attempt *a)
{
    enum proof proof = prove_all(q, a);
    unsigned n = claimable(q, a);
    if (proof == UNPROVEN) {
        answer(q, a, EA_UNAVAILABLE, reason_unproven);
    } else if (proof == PROVEN && n >= q->majority) {
        start_claim(q, a);
    } else if (n + attempt_pending(q, a) >= q->majority) {
        return;
    } else if (a->hinted) { /* there is nothing to adopt: begin as everybody does */
        a->hinted = false;
        start_set(q, a);
    } else if (attempt_pending(q, a) == 0 || proof == PROVEN) {
        wait_and_retry(q, a);
    }
}

static void judge_look(struct quorum *q, struct attempt *a, struct slot *just,
                       const struct quorum_reply *reply)
{
    unsigned best = 0;
    uint64_t token = look_best(q, a, &best);
    bool wanted = token > a->past || q->faults.past_ignored; /* I7; scenario 17 */
    if (best >= q->majority && wanted) {
        win(q, a, token, false);
        return;
    }
    if (best + attempt_pending(q, a) >= q->majority && best < q->majority) {
        return;
    }
    if (look_met_greater(q, a)) {
        if (!look_again(q, a)) {
            answer(q, a, EA_UNAVAILABLE, reason_taken);
        }
        return;
    }
    judge_claimable(q, a);
}

/* Sends the claims that need not be held back any more (I8). Returns how many still are. */
static unsigned release_claims(struct quorum *q, struct attempt *a)
{
    unsigned waiting = 0;
    for (unsigned i = 0; i < q->n; i++) {
        struct slot *s = &a->slots[i];
        bool unasked = !s->out && !slot_fresh(a, s) && s->own && s->expect.token != 0;
        if (unasked) {
            ask_claim(q, a, s);
            waiting += !s->out && is_held_back(q, a, s) ? 1 : 0;
        }
    }
    return waiting;
}

/* I23. Too many refused the token: the next one is above what they said. One that refuses alone (its floor is ahead of all
 * tokens since it recovered) gets the tenure by a repair, and moves no clock. */
static void follow_fences(struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        bool followed = slot_fresh(a, s) && s->answer == QUORUM_LOW && quorum_observe(q, s->fence);
        (void)followed;
    }
}

static void judge_claim(struct quorum *q, struct attempt *a, struct slot *just,
                        const struct quorum_reply *reply)
{
    unsigned ok = 0;
    bool low = false;
    bool changed = false;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        if (slot_fresh(a, s)) {
            ok += s->answer == QUORUM_OK ? 1 : 0;
            low |= s->answer == QUORUM_LOW;
            changed |= s->answer == QUORUM_CHANGED;
        }
    }
    if (ok >= q->majority) { /* I2 */
        win(q, a, a->claim.token, true);
        return;
    }
    unsigned waiting = changed || low ? 0 : release_claims(q, a);
    unsigned pending = attempt_pending(q, a);
    if (ok + pending >= q->majority || (pending > 0 && ok + pending + waiting >= q->majority)) {
        return;
    } else if (changed) {
        attempt_round(q, a, PHASE_LOOK);
    } else if (low) {
        q->claims_low++;
        follow_fences(q, a);
        start_claim(q, a);
    } else {
        wait_and_retry(q, a);
    }
}

static void campaign_judge(struct quorum *q, struct attempt *a, struct slot *just,
                           const struct quorum_reply *reply)
{
    if (lost(q, a, just, reply)) {
        return;
    }
    switch (attempt_phase(a)) {
    case PHASE_SET:
        judge_set(q, a, just, reply);
        break;
    case PHASE_LOOK:
        judge_look(q, a, just, reply);
        break;
    case PHASE_CLAIM:
        judge_claim(q, a, just, reply);
        break;
    default:
        break;
    }
}

/* --- Beginning, going on, ending --- */

static void begin(struct quorum *q, struct attempt *a)
{
    if (!holdoff_admits(q, a)) {
        return;
    }
    if (a->claim.owner.clock == 0) {
        a->claim.owner = quorum_owner_new(q);
        a->valid_until = lease_valid_until(a->request->start, a->term_ms);
    }
    if (a->claim.owner.clock == 0) {
        answer(q, a, EA_UNAVAILABLE, reason_clock);
    } else if (!node_raised_term(q, a->term_ms)) {
        attempt_block(q, a, PHASE_QUEUED);
    } else if (running_token(q, &a->names) > a->past) {
        HOLDS(q, I20, a->term_ms <= q->stands_term_ms);
        a->hinted = true;
        start_round(q, a, PHASE_LOOK);
    } else {
        start_set(q, a);
    }
}

static void retry(struct quorum *q, struct attempt *a)
{
    unsigned ready = node_count(q, QUORUM_NODE_READY) + node_count(q, QUORUM_NODE_RECOVERING);
    bool clean = true;
    for (unsigned i = 0; i < q->n; i++) {
        clean = clean && !a->slots[i].out && a->slots[i].held == HELD_NONE;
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
        begin(q, a);
        break;
    case PHASE_BLOCKED:
        if (a->resume == PHASE_CLAIM) {
            start_claim(q, a);
        } else {
            begin(q, a);
        }
        break;
    case PHASE_WAIT:
        retry(q, a);
        break;
    default:
        break;
    }
}

static void campaign_after(struct quorum *q, struct attempt *a, struct slot *s)
{
    if (!a->won) {
        if (s->held != HELD_NONE) {
            undo(q, a, s);
        } else {
            look_put_back(q, a, s);
        }
        return;
    }
    bool bare = s->answered && s->own && !s->repaired &&
                (s->answer == QUORUM_NEW || (s->answer == QUORUM_NAME && s->cmd.verb == QUORUM_SET));
    s->held = HELD_NONE;
    if (bare && a->n_tried > 0 && node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_READY &&
        mono_before(q->now.mono, a->valid_until)) {
        /* Its set was answered after the election was won. */
        s->repaired = true;
        attempt_command(a, s, QUORUM_CLAIM, a->valid_until);
        attempt_send_aside(q, a, s);
    } else if (!bare) {
        look_repair(q, a, s);
    }
}

static void campaign_expired(struct quorum *q, struct attempt *a)
{
    answer(q, a, EA_UNAVAILABLE, attempt_phase(a) == PHASE_WAIT ? reason_split : reason_no_time);
}

const struct attempt_ops campaign_ops = {
    .start = campaign_start,
    .ask = campaign_ask,
    .note = campaign_note,
    .judge = campaign_judge,
    .after = campaign_after,
    .expired = campaign_expired,
};
