/*
 * Resign: one round that names owner and token where we have them. It counts on a node when nothing can bring
 * the tenure back there: its fence is above the token. Where no lease stands, or another's without a tenure, the fence
 * is raised only on demand (else a repair under way would put the tenure back as soon as that lease is gone, scenario
 * 11), and that is demanded when another node has confirmed the token: a client's number alone must not move a fence
 * (T5, I12). Another's tenure keeps its fence: it may have a quorum, and would not be refilled any more.
 *
 * Where an owner is named, others may have promised the tenure to its candidate since, and count other nodes. They must be able to
 * put it back on those that took this for its end: so a node is told the token only when q have rid themselves of the tenure,
 * and nobody can count q any more, or when none keeps it for another owner.
 */
#include "store/redis/quorum/internal.h"

static const char *const reason_no_quorum = "cannot confirm the resignation on a majority of Redis nodes";

static struct quorum_owner owner_of(const struct attempt *a)
{
    struct lease_version version = a->request->version;
    return (struct quorum_owner){.clock = version.at, .agent = version.by};
}

static bool names_owner(const struct attempt *a)
{
    return a->claim.owner.clock != 0;
}

static void resign_start(struct quorum *q, struct attempt *a)
{
    a->known = a->request->token;
    a->claim.owner = owner_of(a);
    if (nodes_are_coming(q)) {
        attempt_block(q, a, PHASE_QUEUED);
        return;
    }
    attempt_round(q, a, PHASE_ASK);
}

static void fill(const struct quorum *q, struct attempt *a, struct slot *s, bool force)
{
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_RESIGN, a->deadline);
    cmd->token = a->known;
    cmd->force = force;
    cmd->owner = a->claim.owner;
    if (q->faults.resign_any_token) {
        cmd->token = 0;
        cmd->owner = (struct quorum_owner){0};
    }
}

static bool names_it(const struct attempt *a, const struct quorum_command *cmd)
{
    return cmd->token >= a->request->token && quorum_owner_is(cmd->owner, owner_of(a));
}

static void ask(struct quorum *q, struct attempt *a, struct slot *s, bool force)
{
    fill(q, a, s, force);
    HOLDS(q, I12, names_it(a, &s->cmd) && (!force || a->confirmed));
    attempt_send(q, a, s);
}

static void resign_ask(struct quorum *q, struct attempt *a, struct slot *s)
{
    ask(q, a, s, a->confirmed && !names_owner(a));
}

static void resign_note(struct quorum *q, struct attempt *a, struct slot *s, const struct quorum_reply *reply)
{
    bool sane = quorum_observe(q, reply->token);
    s->answered = true;
    s->answer = reply->answer;
    s->seen.token = reply->token;
    s->ended = s->ended || reply->answer == QUORUM_OK;
    if (reply->answer == QUORUM_OK && sane && reply->token > 0) {
        a->known = reply->token > a->known ? reply->token : a->known;
        a->confirmed = true;
    }
    s->own = reply->answer == QUORUM_NO && str_eq(reply->name, a->names.candidate);
}

/* The tenure is gone there, and the fence is above it. */
static bool is_closed(const struct attempt *a, const struct slot *s)
{
    return s->answer == QUORUM_OK && (s->cmd.force || !names_owner(a));
}

/* The demand raises the fence there. */
static bool obeys(const struct attempt *a, const struct slot *s)
{
    bool others = s->answer == QUORUM_NO && !s->own && s->seen.token == 0;
    return s->answer == QUORUM_NONE || others || (s->answer == QUORUM_OK && !is_closed(a, s));
}

/*
 * Nothing can bring the tenure back here. "No" of the same token is this very tenure under another owner: it still
 * stands. The own name without a tenure settles nothing: the claim for it may still be under way to this node. Nor
 * does another's name without a tenure, which is taken back when that candidate loses.
 */
static bool is_settled(const struct attempt *a, const struct slot *s)
{
    bool later = s->answer == QUORUM_NO && s->seen.token > a->known;
    bool told = obeys(a, s) && s->cmd.force && s->cmd.token >= a->known;
    return is_closed(a, s) || later || told;
}

/* What the nodes have said by now. */
struct tally {
    unsigned ended;   /* it stood there, and does no more */
    unsigned settled; /* and cannot come back, wherever it stood */
    unsigned kept;    /* it stands there for another owner */
    unsigned none;    /* it did not stand there, or does so for another owner */
};

static struct tally tally_slots(const struct quorum *q, const struct attempt *a)
{
    struct tally t = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct slot *s = &a->slots[i];
        t.ended += s->ended ? 1 : 0;
        if (!slot_fresh(a, s)) {
            continue;
        }
        t.settled += is_settled(a, s) ? 1 : 0;
        t.kept += s->answer == QUORUM_NO && s->own && s->seen.token == a->known && a->known != 0 ? 1 : 0;
        /* What a recovering node does not hold, it may have forgotten. */
        t.none += (s->answer == QUORUM_NONE || s->answer == QUORUM_NO) && !s->recovering ? 1 : 0;
    }
    return t;
}

/* No other owner counts the tenure, nor will: no fence keeps it from getting a node back. An answer under way may say that one
 * does. */
static bool may_tell(const struct quorum *q, const struct attempt *a)
{
    struct tally t = tally_slots(q, a);
    bool open = names_owner(a) && a->request != NULL && attempt_pending(q, a) > 0;
    return a->confirmed && (t.ended >= q->majority || (t.kept == 0 && !open));
}

static void tell_token(struct quorum *q, struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct slot *s = &a->slots[i];
        bool unsettled = slot_fresh(a, s) && obeys(a, s) && !is_settled(a, s) && !s->out;
        if (unsettled && node_usable(&q->nodes[i])) {
            ask(q, a, s, true);
        }
    }
}

static void resigned(struct quorum *q, struct attempt *a)
{
    struct election_event event = {
        .at = q->now.wall,
        .action = ACTION_RESIGNED,
        .kind = a->names.kind,
        .election = a->names.election,
        .leader = a->names.candidate,
        .token = a->known,
    };
    running_drop(q, &a->names, a->names.candidate);
    a->request->lease = (struct election_lease){0};
    attempt_answer(q, a, EA_OK, NULL);
    if (q->hooks.event != NULL) {
        q->hooks.event(q->hooks.arg, &event);
    }
}

static void resign_judge(struct quorum *q, struct attempt *a, struct slot *just,
                         const struct quorum_reply *reply)
{
    if (attempt_phase(a) != PHASE_ASK) {
        return;
    }
    if (may_tell(q, a)) {
        tell_token(q, a);
    }
    struct tally t = tally_slots(q, a);
    if (t.ended > 0 && t.settled >= q->majority) {
        resigned(q, a);
    } else if (t.kept >= q->majority) {
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (t.ended == 0 && t.none >= q->majority) {
        running_drop(q, &a->names, a->names.candidate);
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (attempt_pending(q, a) == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
    }
}

/* The answer did not need this node; a repair under way to it must find a fence all the same (scenario 11). */
static void resign_after(struct quorum *q, struct attempt *a, struct slot *s)
{
    bool unsettled = s->answered && obeys(a, s) && !is_settled(a, s);
    if (unsettled && mono_before(q->now.mono, a->deadline) && may_tell(q, a)) {
        fill(q, a, s, true);
        attempt_send_aside(q, a, s);
    }
}

static void resign_expired(struct quorum *q, struct attempt *a)
{
    attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
}

const struct attempt_ops resign_ops = {
    .start = resign_start,
    .ask = resign_ask,
    .note = resign_note,
    .judge = resign_judge,
    .after = resign_after,
    .expired = resign_expired,
};
