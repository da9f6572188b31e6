/*
 * Resignations. A resignation sends RESIGN to all nodes, with the token and lease version if the request has
 * them. The lease version is the ID of the operation that last wrote the lease (its `owner`).
 *
 * Deleting the lease is not enough, because a REPAIR command in flight could write it back (scenario 11).
 * Each node therefore keeps a fence for the election, and rejects tokens below the fence. A node counts
 * toward the majority only once its fence is above the resigned token.
 *
 * A node that does not hold the lease raises its fence only if RESIGN has `force` set. The agent sets `force`
 * only after some node has confirmed the token, so that a client cannot raise fences with a made-up token
 * (T5, I12). A node that holds another candidate's lease with a token never raises its fence, because that
 * would block a REPAIR of the other lease.
 *
 * A request with a lease version must fail if the lease has been renewed since that version. The agent that
 * renewed it must then still be able to send REPAIR. For such a request, the fences are therefore raised in a
 * second step. That step starts once a majority has deleted the lease, or once no node holds the lease with
 * another version.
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
    return cmd->token >= a->request->token && quorum_owner_equal(cmd->owner, owner_of(a));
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
    s->result = reply->result;
    s->seen.token = reply->token;
    s->released = s->released || reply->result == QUORUM_OK;
    if (reply->result == QUORUM_OK && is_valid && reply->token > 0) {
        a->expected_token = max_u64(a->expected_token, reply->token);
        a->token_confirmed = true;
    }
    s->has_own_lease = reply->result == QUORUM_NO && str_eq(reply->name, a->names.candidate);
}

/* Returns true if the node has deleted the lease and now also rejects its token. */
static bool is_fenced(const struct attempt *a, const struct attempt_slot *s)
{
    return s->result == QUORUM_OK && (s->cmd.force || !has_owner_condition(a));
}

/*
 * Returns true if a RESIGN with `force` would make this node reject the resigned token. The node has no lease,
 * one without a token, or a later one that can be undone, or it has deleted the lease but accepts its token.
 */
static bool force_raises_fence(const struct attempt *a, const struct attempt_slot *s)
{
    bool is_later = s->seen.token > a->expected_token && !has_owner_condition(a);
    return s->result == QUORUM_NONE || (s->result == QUORUM_NO && (s->seen.token == 0 || is_later)) ||
           (s->result == QUORUM_OK && !is_fenced(a, s));
}

/*
 * Returns true if no REPAIR command can write the resigned lease back to this node. Either the node rejects
 * the resigned token, or it holds a lease with a higher token. If that lease is from a handover, RESIGN has
 * removed the copy of the resigned lease that a rollback would restore. With a lease version, however, it
 * keeps a copy that another operation has renewed.
 *
 * A lease without a token gives no such protection. If it is the resigning candidate's lease, it can still
 * receive a token. If it is another candidate's lease, it can be rolled back.
 */
static bool is_sealed(const struct attempt *a, const struct attempt_slot *s)
{
    bool needs_no_force = a->expected_token == 0 && s->seen.token != 0; /* the resigned lease had no token */
    bool has_effect = (s->cmd.force || needs_no_force) && s->cmd.token >= a->expected_token;
    return is_fenced(a, s) || (force_raises_fence(a, s) && has_effect);
}

/* Node counts that summarize the replies to RESIGN. */
struct resign_counts {
    unsigned released;    /* nodes on which this attempt deleted the lease */
    unsigned sealed;      /* nodes to which no REPAIR command can write the resigned lease back */
    unsigned other_owner; /* nodes that kept the lease, because another operation has renewed it */
    unsigned not_found;   /* ready nodes that had no lease matching the request */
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
        counts.sealed += is_sealed(a, s) ? 1 : 0;
        bool has_token = a->expected_token != 0 && s->seen.token == a->expected_token;
        counts.other_owner += s->has_own_lease && has_token ? 1 : 0;
        /*
         * A recovering node may have lost the lease, so its reply does not show that there was none. The
         * candidate's uncommitted lease can still receive the token, which a slower node may confirm.
         */
        bool lacks_lease = (s->result == QUORUM_NONE || s->result == QUORUM_NO) && !s->was_recovering;
        bool is_undecided = s->has_own_lease && s->seen.token == 0 && attempt_pending(q, a) > 0 &&
                            !q->faults.uncommitted_absent;
        counts.not_found += lacks_lease && !is_undecided && !s->released ? 1 : 0;
    }
    return counts;
}

/*
 * Returns true if RESIGN can safely be sent with `force`, which makes the nodes reject the resigned token.
 * Some node must have confirmed that the token exists. In addition, one of these must hold:
 *
 *  - A majority has deleted the lease.
 *  - No node reports that another operation has renewed the lease. If the request has a lease version, all
 *    nodes must have replied first.
 */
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
        bool needs_fence =
            slot_is_current(a, s) && force_raises_fence(a, s) && !is_sealed(a, s) && !s->in_flight;
        if (needs_fence && node_usable(&q->nodes[i])) {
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

/*
 * Forgets the lease that a resignation did not find. A withdrawal or a late resignation has another token than
 * the candidate's current lease, which must remain restorable.
 */
static void forget_known_lease(struct quorum *q, const struct attempt *a)
{
    const struct known_lease *known = known_leases_find(q, &a->names);
    if (known == NULL || a->expected_token == 0 || a->expected_token == known->claim.token) {
        known_leases_remove(q, &a->names, a->names.candidate);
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
    /* With a lease version, later grants seal no node, so a lagging node's release must not leave it undecided. */
    bool may_be_gone = counts.released == 0 || (has_owner_condition(a) && counts.other_owner == 0);
    if (counts.released > 0 && counts.sealed >= q->majority) {
        succeed(q, a);
    } else if (counts.other_owner >= q->majority) {
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (may_be_gone && counts.not_found >= q->majority) {
        forget_known_lease(q, a);
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (attempt_pending(q, a) == 0) {
        attempt_fail(q, a, EA_UNAVAILABLE, reason_no_quorum);
    }
}

/*
 * Runs for each node after the resignation has completed. If the node still accepts the resigned token, sends
 * RESIGN with `force` to make it reject the token. Otherwise a REPAIR command in flight could write the lease
 * back to that node (scenario 11).
 */
static void resign_clean_up(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    bool needs_fence = s->has_reply && force_raises_fence(a, s) && !is_sealed(a, s);
    if (needs_fence && mono_before(q->now.mono, a->deadline) && may_force_fence(q, a)) {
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
