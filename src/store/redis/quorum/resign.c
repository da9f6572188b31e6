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

static bool has_owner_condition(const struct attempt *a)
{
    return a->claim.owner.clock != 0;
}

static void resign_start(struct quorum *q, struct attempt *a)
{
    a->expected_token = a->request->token;
    a->claim.owner = owner_of(a);
    if (nodes_are_joining(q)) {
        attempt_block(q, a, PHASE_QUEUED);
        return;
    }
    attempt_start_round(q, a, PHASE_EXECUTE);
}

static void prepare_command(const struct quorum *q, struct attempt *a, struct attempt_slot *s, bool force)
{
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_RESIGN, a->deadline);
    cmd->token = a->expected_token;
    cmd->force = force;
    cmd->owner = a->claim.owner;
    if (q->faults.resign_any_token) {
        cmd->token = 0;
        cmd->owner = (struct quorum_owner){0};
    }
}

static bool targets_requested_grant(const struct attempt *a, const struct quorum_command *cmd)
{
    return cmd->token >= a->request->token && quorum_owner_is(cmd->owner, owner_of(a));
}

static void send_resign(struct quorum *q, struct attempt *a, struct attempt_slot *s, bool force)
{
    prepare_command(q, a, s, force);
    HOLDS(q, I12, targets_requested_grant(a, &s->cmd) && (!force || a->token_confirmed));
    attempt_send(q, a, s);
}

static void resign_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    send_resign(q, a, s, a->token_confirmed && !has_owner_condition(a));
}

static void resign_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                          const struct quorum_reply *reply)
{
    bool is_valid = quorum_observe(q, reply->token);
    s->has_reply = true;
    s->result = reply->answer;
    s->seen.token = reply->token;
    s->released = s->released || reply->answer == QUORUM_OK;
    if (reply->answer == QUORUM_OK && is_valid && reply->token > 0) {
        a->expected_token = reply->token > a->expected_token ? reply->token : a->expected_token;
        a->token_confirmed = true;
    }
    s->has_own_lease = reply->answer == QUORUM_NO && str_eq(reply->name, a->names.candidate);
}

/* The tenure is gone there, and the fence is above it. */
static bool is_fenced(const struct attempt *a, const struct attempt_slot *s)
{
    return s->result == QUORUM_OK && (s->cmd.force || !has_owner_condition(a));
}

/* The demand raises the fence there. */
static bool force_raises_fence(const struct attempt *a, const struct attempt_slot *s)
{
    bool other_is_uncommitted = s->result == QUORUM_NO && !s->has_own_lease && s->seen.token == 0;
    return s->result == QUORUM_NONE || other_is_uncommitted || (s->result == QUORUM_OK && !is_fenced(a, s));
}

/*
 * Nothing can bring the tenure back here. "No" of the same token is this very tenure under another owner: it still
 * stands. The own name without a tenure settles nothing: the claim for it may still be under way to this node. Nor
 * does another's name without a tenure, which is taken back when that candidate loses.
 */
static bool is_settled(const struct attempt *a, const struct attempt_slot *s)
{
    bool later = s->result == QUORUM_NO && s->seen.token > a->expected_token;
    bool was_forced = force_raises_fence(a, s) && s->cmd.force && s->cmd.token >= a->expected_token;
    return is_fenced(a, s) || later || was_forced;
}

/* What the nodes have said by now. */
struct resign_counts {
    unsigned released;    /* it stood there, and does no more */
    unsigned settled;     /* and cannot come back, wherever it stood */
    unsigned other_owner; /* it stands there for another owner */
    unsigned not_found;   /* it did not stand there, or does so for another owner */
};

static struct resign_counts count_replies(const struct quorum *q, const struct attempt *a)
{
    struct resign_counts counts = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        counts.released += s->released ? 1 : 0;
        if (!slot_is_current(a, s)) {
            continue;
        }
        counts.settled += is_settled(a, s) ? 1 : 0;
        counts.other_owner += s->result == QUORUM_NO && s->has_own_lease &&
                                      s->seen.token == a->expected_token && a->expected_token != 0
                                  ? 1
                                  : 0;
        /* What a recovering node does not hold, it may have forgotten. */
        counts.not_found +=
            (s->result == QUORUM_NONE || s->result == QUORUM_NO) && !s->was_recovering ? 1 : 0;
    }
    return counts;
}

/* No other owner counts the tenure, nor will: no fence keeps it from getting a node back. An answer under way may say that one
 * does. */
static bool may_force_fence(const struct quorum *q, const struct attempt *a)
{
    struct resign_counts counts = count_replies(q, a);
    bool awaits_replies = has_owner_condition(a) && a->request != NULL && attempt_pending(q, a) > 0;
    return a->token_confirmed &&
           (counts.released >= q->majority || (counts.other_owner == 0 && !awaits_replies));
}

static void force_fences(struct quorum *q, struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        bool unsettled =
            slot_is_current(a, s) && force_raises_fence(a, s) && !is_settled(a, s) && !s->in_flight;
        if (unsettled && node_usable(&q->nodes[i])) {
            send_resign(q, a, s, true);
        }
    }
}

static void succeed(struct quorum *q, struct attempt *a)
{
    struct election_event event = {
        .at = q->now.wall,
        .action = ACTION_RESIGNED,
        .kind = a->names.kind,
        .election = a->names.election,
        .leader = a->names.candidate,
        .token = a->expected_token,
    };
    known_leases_remove(q, &a->names, a->names.candidate);
    a->request->lease = (struct election_lease){0};
    attempt_complete(q, a, EA_OK, NULL);
    if (q->hooks.event != NULL) {
        q->hooks.event(q->hooks.arg, &event);
    }
}

static void resign_evaluate(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                            const struct quorum_reply *reply)
{
    if (attempt_phase(a) != PHASE_EXECUTE) {
        return;
    }
    if (may_force_fence(q, a)) {
        force_fences(q, a);
    }
    struct resign_counts counts = count_replies(q, a);
    if (counts.released > 0 && counts.settled >= q->majority) {
        succeed(q, a);
    } else if (counts.other_owner >= q->majority) {
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (counts.released == 0 && counts.not_found >= q->majority) {
        known_leases_remove(q, &a->names, a->names.candidate);
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (attempt_pending(q, a) == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
    }
}

/* The answer did not need this node; a repair under way to it must find a fence all the same (scenario 11). */
static void resign_clean_up(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    bool unsettled = s->has_reply && force_raises_fence(a, s) && !is_settled(a, s);
    if (unsettled && mono_before(q->now.mono, a->deadline) && may_force_fence(q, a)) {
        prepare_command(q, a, s, true);
        attempt_send_uncounted(q, a, s);
    }
}

static void resign_time_out(struct quorum *q, struct attempt *a)
{
    attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
}

const struct attempt_ops resign_ops = {
    .start = resign_start,
    .send = resign_send,
    .record = resign_record,
    .evaluate = resign_evaluate,
    .clean_up = resign_clean_up,
    .time_out = resign_time_out,
};
