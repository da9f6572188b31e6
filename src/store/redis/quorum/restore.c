/*
 * Mending: what runs is put back on nodes that lack it, with the time that is left of it and never more. It is asked for
 *
 *   - of each tenure that runs through us, when a node can be asked again that lacks it;
 *   - of all elections that any node knows of, when a node whose memory is in doubt shall count again (resync.c).
 *
 * All nodes are read once. With t the greatest token that a node holds:
 *
 *   t on q ready nodes                                     it runs: every other node gets it
 *   on so few that it has no quorum, even if every node    it is over, or never was: recovering nodes lose it, lest
 *     that may have forgotten it, or was not heard, had it   another one that comes back with old data makes it a quorum
 *   else, none without it has a fence or floor above t     it may run: recovering nodes get it, as if they had never
 *                                                          forgotten it
 *   one that runs through us is greater; all answered,     a majority has forgotten it: all get it, and its leader leads on
 *     and no fence or floor is above it
 *   another tenure stands as well                          nothing, until one of them has ended or has a quorum
 *   else                                                   nobody can tell whether it runs: recovering nodes without it
 *                                                          get its bare lease, which keeps others out until its end
 */
#include <assert.h>
#include <string.h>

#include "core/lease.h"
#include "store/redis/quorum/internal.h"

#define MENDS_MAX  256 /* of what runs through us, at once */
#define LOOKS_MAX  1000
#define AGAIN_US   1000000
#define STALE_PART 8 /* of redis.operation_timeout */

struct mend {
    struct election_request request;
    struct quorum *q;
    struct mend *prev;
    struct mend *next;
    bool restocked;    /* for resync.c */
    bool incomplete;   /* something had to go first: another mend does the rest */
    struct mono until; /* of what runs through us */
    uint8_t lengths[QUORUM_NODES_MAX];
    char holders[]; /* NAME_BYTES_MAX for each node */
};

static struct mend *mend_of(const struct attempt *a)
{
    return CONTAINER_OF(a->request, struct mend, request);
}

static void unlink_mend(struct quorum *q, struct mend *mend)
{
    *(mend->prev != NULL ? &mend->prev->next : &q->mends) = mend->next;
    if (mend->next != NULL) {
        mend->next->prev = mend->prev;
    }
    q->n_mends--;
    mem_free(mend);
}

void mends_fini(struct quorum *q)
{
    while (q->mends != NULL) {
        unlink_mend(q, q->mends);
    }
}

static void done(struct election_request *request)
{
    struct mend *mend = request->user;
    struct quorum *q = mend->q;
    bool restocked = mend->restocked;
    bool proven = request->err == EA_OK;
    unlink_mend(q, mend);
    if (restocked) {
        restock_mended(q, proven);
    } else {
        mend_running(q);
    }
}

/* --- Asking --- */

static void mend_start(struct quorum *q, struct attempt *a)
{
    attempt_round(q, a, PHASE_ASK);
}

static void mend_ask(struct quorum *q, struct attempt *a, struct slot *s)
{
    if (!a->again) {
        attempt_command(a, s, QUORUM_READ, a->deadline)->exact = true;
        attempt_send(q, a, s);
    }
}

static void mend_note(struct quorum *q, struct attempt *a, struct slot *s, const struct quorum_reply *reply)
{
    if (a->request == NULL) { /* it came too late, and there is nothing any more to keep it in */
        return;
    }
    if (s->cmd.verb != QUORUM_READ) {
        s->repaired = s->repaired && reply->answer == QUORUM_OK;
        return;
    }
    bool sane = quorum_observe(q, reply->token) && quorum_bears(reply->fence) &&
                quorum_observe(q, reply->owner.clock);
    s->answered = true;
    s->answer = sane ? reply->answer : QUORUM_FAILED;
    s->fence = reply->fence;
    s->fence_alone = reply->fence_alone;
    s->recovering = s->recovering || reply->answer == QUORUM_AMNESIAC;
    s->left_ms = reply->left_ms;
    s->seen = (struct quorum_claim){0};
    if (s->answer != QUORUM_NAME || reply->token == 0) {
        return;
    }
    struct mend *mend = mend_of(a);
    unsigned node = s->cmd.node;
    s->seen = (struct quorum_claim){reply->token, reply->owner};
    mend->lengths[node] = (uint8_t)reply->name.n;
    memcpy(&mend->holders[(size_t)node * NAME_BYTES_MAX], reply->name.p, reply->name.n);
}

/* --- Deciding --- */

/* A key that somebody else wrote may last for ever. */
static int32_t some_ms(int64_t ms)
{
    return ms < 1 ? 1 : ms > INT32_MAX ? INT32_MAX : (int32_t)ms;
}

struct tally {
    unsigned answered;
    unsigned ready;         /* of them, with memory */
    unsigned ready_holding; /* t, with memory */
    unsigned most_holding;  /* t, if all hold it that may have forgotten it or were not heard */
    bool above;             /* one without t may know a later token */
    int64_t left_ms;        /* the longest of what is left of t */
};

static struct tally tally_slots(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    struct tally t = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        bool told = slot_fresh(a, s) &&
                    (s->answer == QUORUM_NAME || s->answer == QUORUM_NONE || s->answer == QUORUM_AMNESIAC);
        if (!told) {
            t.most_holding++;
            continue;
        }
        bool holds = token != 0 && s->seen.token == token;
        t.answered++;
        t.ready += s->recovering ? 0 : 1;
        /* Who holds another tenure did not have this one, and a fence above t was raised when t was not there. */
        bool forgot = s->recovering && s->seen.token == 0 && s->fence_alone <= token;
        t.most_holding += holds || forgot ? 1 : 0;
        t.ready_holding += holds && !s->recovering ? 1 : 0;
        /* A floor on a recovering node is a copy that says nothing of this election. Nor does that of a single node, whose hold-off covers the lease. */
        t.above = t.above || (!holds && (s->recovering || q->n == 1 ? s->fence_alone : s->fence) > token);
        t.left_ms = holds && s->left_ms > t.left_ms ? s->left_ms : t.left_ms;
    }
    return t;
}

/* It was when it answered, and is as far as we know. Another agent may have finished its marker meanwhile: the command
 * names the nonce. */
static bool is_recovering(const struct quorum *q, const struct slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    return s->recovering && node_state(node) == QUORUM_NODE_RECOVERING && node->marker.nonce != 0;
}

static void put_back(struct quorum *q, struct attempt *a, struct slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    if (s->out || !slot_fresh(a, s) || !node_usable(node)) { /* `out`: another tenure goes first */
        return;
    }
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_REPAIR, a->deadline);
    cmd->force = true;
    cmd->nonce = node_state(node) == QUORUM_NODE_RECOVERING ? node->marker.nonce : 0;
    HOLDS(q, I16, a->term_ms > 0);
    HOLDS(q, I17,
          cmd->token != 0 || cmd->nonce != 0); /* a bare lease keeps its place on recovering nodes alone */
    s->repaired = true;
    q->repairs++;
    attempt_send_aside(q, a, s);
}

static void take_away(struct quorum *q, struct attempt *a, struct slot *s)
{
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_UNDO, a->deadline);
    cmd->n_tried = 1;
    cmd->tried[0] = s->seen;
    cmd->nonce = q->nodes[s->cmd.node].marker.nonce;
    HOLDS(q, I18, cmd->nonce != 0 && s->seen.token != 0);
    s->repaired = true;
    attempt_send_aside(q, a, s);
}

/* I16. What is left on one node lasts as long on another: no clock is more than 1 % faster than the leader's, which was allowed
 * for when it was granted. What is left by the leader's own counting needs that allowance again. And who has it for less time than
 * it was extended for here gets more. */
static void give(struct quorum *q, struct attempt *a, int64_t left_ms, bool recovering_only)
{
    HOLDS(q, I16, a->claim.token != 0);
    int64_t valid_us = mono_sub(mend_of(a)->until, q->now.mono);
    int64_t valid_ms = a->known == a->claim.token && valid_us > 0 ? valid_us / 1000 : 0;
    int64_t promised_ms = valid_ms > 0 ? valid_ms + lease_drift_us(valid_ms) / 1000 : 1;
    a->term_ms = some_ms(left_ms > promised_ms ? left_ms : promised_ms);
    for (unsigned i = 0; i < q->n; i++) {
        struct slot *s = &a->slots[i];
        bool lacks =
            s->seen.token < a->claim.token || (s->seen.token == a->claim.token && s->left_ms < valid_ms);
        if (is_recovering(q, s) || (!recovering_only && lacks)) {
            put_back(q, a, s);
        }
    }
}

static void finish(struct quorum *q, struct attempt *a)
{
    bool good = !mend_of(a)->incomplete;
    uint32_t lacking = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        bool asked = s->cmd.verb != QUORUM_READ && slot_fresh(a, s);
        /* One with memory may refuse, for its fence: it counts already, and the tenure has its quorum. */
        good = good && (!asked || s->repaired || !s->recovering);
        bool holds = asked ? s->repaired : s->seen.token == a->claim.token;
        lacking |= holds ? 0 : UINT32_C(1) << i;
    }
    struct running *r = running_find(q, &a->names);
    if (r != NULL && r->claim.token == a->claim.token) {
        running_lacks(q, r, lacking);
    } else if (r != NULL && r->claim.token < a->claim.token) {
        running_drop(q, &a->names, r->names.candidate); /* another agent's tenure came after it */
    }
    attempt_answer(q, a, good ? EA_OK : EA_UNAVAILABLE, NULL);
}

/* I18. Of nodes with memory it goes by itself. */
static void take_all_away(struct quorum *q, struct attempt *a, uint64_t token)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct slot *s = &a->slots[i];
        if (slot_fresh(a, s) && s->seen.token != 0 && s->seen.token == token && is_recovering(q, s) &&
            !s->out) {
            take_away(q, a, s);
            mend_of(a)->incomplete = true;
        }
    }
}

/* The greatest token that may have a quorum becomes the attempt's, 0 if there is none; greater ones are taken away. */
static void choose(struct quorum *q, struct attempt *a)
{
    uint64_t below = HLC_LIMIT;
    do {
        unsigned of = 0;
        a->claim = (struct quorum_claim){0};
        for (unsigned i = 0; i < q->n; i++) {
            struct quorum_claim seen = a->slots[i].seen;
            bool same = seen.token == a->claim.token && quorum_owner_cmp(seen.owner, a->claim.owner) > 0;
            if (slot_fresh(a, &a->slots[i]) && seen.token < below && (seen.token > a->claim.token || same)) {
                a->claim = seen;
                of = i;
            }
        }
        if (a->claim.token == 0) {
            return;
        }
        const struct mend *mend = mend_of(a);
        attempt_name_candidate(q, a,
                               str_from(&mend->holders[(size_t)of * NAME_BYTES_MAX], mend->lengths[of]));
        if (tally_slots(q, a, a->claim.token).most_holding >= q->majority) {
            return;
        }
        below = a->claim.token;
        take_all_away(q, a, below);
    } while (!mend_of(a)->incomplete); /* what is under way names the holder */
}

/* I19. No node holds what runs through us, or a later tenure. */
static void judge_forgotten(struct quorum *q, struct attempt *a)
{
    struct tally t = tally_slots(q, a, a->known);
    const struct running *r = running_find(q, &a->names);
    if (r != NULL && r->claim.token == a->known && t.answered == q->n && !t.above) {
        a->claim = r->claim;
        HOLDS(q, I19, mono_before(q->now.mono, r->until) && t.ready_holding < q->majority);
        attempt_name_candidate(q, a, r->names.candidate);
        give(q, a, 0, false);
        return;
    }
    if (a->known != 0 && t.answered >= q->majority &&
        t.above) { /* it ended elsewhere, and what came before it, too */
        running_drop(q, &a->names, (struct str){NULL, 0});
        take_all_away(q, a, a->claim.token);
    } else if (t.answered < q->n && t.ready < q->witnesses) {
        attempt_answer(q, a, EA_UNAVAILABLE, NULL);
    }
}

/* I17 */
static void keep_others_out(struct quorum *q, struct attempt *a, int64_t left_ms)
{
    uint64_t token = a->claim.token;
    a->term_ms = some_ms(left_ms);
    a->claim.token = 0;
    for (unsigned i = 0; i < q->n; i++) {
        struct slot *s = &a->slots[i];
        if (is_recovering(q, s) && s->seen.token != token) {
            put_back(q, a, s);
        }
    }
    a->claim.token = token;
}

/* Another tenure stands as well, and neither has q nodes with memory: one of them may be a claim that is under way. Whoever gave
 * it the node that it lacks would make a second leader. */
static bool is_contested(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        if (slot_fresh(a, s) && s->seen.token != 0 && s->seen.token != a->claim.token) {
            return true;
        }
    }
    return false;
}

static void judge(struct quorum *q, struct attempt *a)
{
    if (mono_sub(q->now.mono, a->asked) > q->options.operation_timeout_ms * 1000 / STALE_PART) {
        attempt_answer(q, a, EA_UNAVAILABLE, NULL); /* a node hung: what the others said may be over. Later */
        return;
    }
    choose(q, a);
    struct tally t = tally_slots(q, a, a->claim.token);
    if (mend_of(a)->incomplete) {
        return;
    }
    if (a->claim.token == 0 || a->claim.token < a->known) {
        judge_forgotten(q, a);
    } else if (t.ready_holding >= q->majority) {
        give(q, a, t.left_ms, false);
    } else if ((t.answered < q->n && t.ready < q->witnesses) || is_contested(q, a)) {
        attempt_answer(q, a, EA_UNAVAILABLE, NULL); /* later */
    } else if (!t.above) {
        give(q, a, t.left_ms, true);
    } else {
        keep_others_out(q, a, t.left_ms);
    }
}

static void mend_judge(struct quorum *q, struct attempt *a, struct slot *just,
                       const struct quorum_reply *reply)
{
    if (attempt_pending(q, a) > 0) {
        return;
    }
    if (!a->again) {
        a->again = true;
        judge(q, a);
    }
    if (a->request != NULL && attempt_pending(q, a) == 0) {
        finish(q, a);
    }
}

static void mend_after(struct quorum *q, struct attempt *a, struct slot *s) {}

static void mend_expired(struct quorum *q, struct attempt *a)
{
    attempt_answer(q, a, EA_UNAVAILABLE, NULL);
}

const struct attempt_ops mend_ops = {
    .start = mend_start,
    .ask = mend_ask,
    .note = mend_note,
    .judge = mend_judge,
    .after = mend_after,
    .expired = mend_expired,
};

/* --- Beginning --- */

static struct attempt *begin(struct quorum *q, struct str kind, struct str election)
{
    static const char room[NAME_BYTES_MAX]; /* whose tenure it is the nodes will tell */
    struct mend *mend = mem_zalloc(sizeof(*mend) + q->n * (size_t)NAME_BYTES_MAX);
    mend->q = q;
    mend->next = q->mends;
    if (mend->next != NULL) {
        mend->next->prev = mend;
    }
    q->mends = mend;
    q->n_mends++;
    mend->request = (struct election_request){
        .op = OP_INFO,
        .kind = kind,
        .election = election,
        .candidate = {room, sizeof(room)},
        .start = q->now.mono,
        .deadline = mono_add_ms(q->now.mono, q->options.operation_timeout_ms),
        .done = done,
        .user = mend,
    };
    struct attempt *a = attempt_new(q, &mend->request, &mend_ops);
    a->names.candidate.n = 0;
    return a;
}

void mend_restocked(struct quorum *q, struct str kind, struct str election)
{
    struct attempt *a = begin(q, kind, election);
    mend_of(a)->restocked = true;
    const struct running *r = running_find(q, &a->names);
    if (r != NULL) {
        a->known = r->claim.token;
        mend_of(a)->until = r->until;
        attempt_name_candidate(q, a, r->names.candidate);
    }
    a->ops->start(q, a);
    attempt_settle(q, a);
}

static uint32_t usable_nodes(const struct quorum *q)
{
    uint32_t nodes = 0;
    for (unsigned i = 0; i < q->n; i++) {
        nodes |= node_usable(&q->nodes[i]) ? UINT32_C(1) << i : 0;
    }
    return nodes;
}

void mend_running(struct quorum *q)
{
    uint32_t usable = usable_nodes(q);
    uint64_t most = q->n_thin < LOOKS_MAX ? q->n_thin : LOOKS_MAX;
    for (uint64_t i = 0; i < most && q->n_mends < MENDS_MAX && !q->stopped && q->thin != NULL; i++) {
        struct running *r = q->thin;
        running_lacks(q, r, r->lacking); /* the next one's turn */
        bool again = r->coming != q->comings || !mono_before(q->now.mono, r->mend_at);
        bool due = (r->lacking & usable) != 0 && again && mono_before(q->now.mono, r->until);
        if (!due) {
            continue;
        }
        r->mend_at = mono_add_us(q->now.mono, AGAIN_US);
        r->coming = q->comings;
        struct attempt *a = begin(q, r->names.kind, r->names.election);
        a->known = r->claim.token;
        mend_of(a)->until = r->until;
        attempt_name_candidate(q, a, r->names.candidate);
        a->ops->start(q, a);
        attempt_settle(q, a);
    }
}
