/*
 * Reads (OP_GET and OP_INFO), which report the leader that a majority of nodes agrees on.
 *
 * A lease without a token belongs either to a campaign that may still lose or to a leader from another
 * implementation. If leader.c cannot distinguish the two yet, the nodes are read again (I26).
 */
#include "store/redis/quorum/internal.h"

/* A read waits for a node's check for this many rereads, or about 0.8 s. A check can keep failing. */
#define CHECK_REREADS_MAX 40

static const char *const reason_no_quorum = "cannot confirm the leader on a majority of Redis nodes";

static void read_start(struct quorum *q, struct attempt *a)
{
    if (nodes_are_joining(q)) {
        attempt_block(q, a, PHASE_QUEUED);
        return;
    }
    attempt_start_round(q, a, PHASE_EXECUTE);
}

static void read_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (attempt_phase(a) != PHASE_EXECUTE) {
        return;
    }
    /*
     * An `exact` read also checks the node for data loss, so that a node that was just flushed is not
     * counted. OP_INFO always uses one, and OP_GET uses one when it reads again to confirm that there is no
     * leader.
     */
    attempt_command(a, s, QUORUM_READ, a->deadline)->exact = a->request->op == OP_INFO || a->repeated_round;
    attempt_send(q, a, s);
}

static void read_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                        const struct quorum_reply *reply)
{
    bool is_valid = quorum_observe(q, reply->token);
    s->has_reply = true;
    s->result = reply->result;
    s->was_recovering = s->was_recovering || reply->result == QUORUM_RECOVERING;
    s->name_hash = reply->result == QUORUM_NAME ? attempt_hash_name(q, reply->name) : 0;
    s->seen.token = is_valid && reply->result == QUORUM_NAME ? reply->token : 0;
    s->left_ms = reply->result == QUORUM_NAME ? reply->left_ms : -1;
    leader_track_expiry(q, a, s);
}

static unsigned count_name(const struct quorum *q, const struct attempt *a, uint64_t name)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += slot_is_current(a, &a->slots[i]) && a->slots[i].name_hash == name && name != 0 ? 1 : 0;
    }
    return n;
}

/*
 * Returns true if the replies prove that there is no leader. A node that is recovering or has not replied
 * could hold any candidate's lease, so it is counted in favor of every candidate.
 */
static bool has_no_leader(const struct quorum *q, const struct attempt *a)
{
    unsigned n_reliable = 0;
    unsigned max_count = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool is_reliable = slot_has_result(a, s) && !s->was_recovering;
        n_reliable += is_reliable ? 1 : 0;
        unsigned n = count_name(q, a, s->name_hash);
        max_count = is_reliable && n > max_count ? n : max_count;
    }
    return max_count + (q->n - n_reliable) < q->majority;
}

/*
 * Starts a second read before reporting that there is no leader. Returns false if this already was the
 * second. Nodes are read at different moments, so the first read can miss a lease that is being repaired onto
 * another node. The second read also detects a node that was just flushed.
 */
static bool read_again(struct quorum *q, struct attempt *a)
{
    if (a->repeated_round) {
        return false;
    }
    a->repeated_round = true;
    attempt_start_round(q, a, PHASE_EXECUTE);
    return true;
}

/* Returns true if this round lacks a node only because of its check, as at the first use of a cluster slot. */
static bool has_skipped_node(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct node *node = &q->nodes[i];
        if (a->slots[i].round < a->round && (node_state(node) == QUORUM_NODE_CHECKING || node_usable(node))) {
            return true;
        }
    }
    return false;
}

/* Ends a round whose replies decide nothing. */
static void read_fail(struct quorum *q, struct attempt *a, const char *reason)
{
    if (a->rereads < CHECK_REREADS_MAX && has_skipped_node(q, a)) {
        attempt_retry_soon(q, a);
    } else {
        attempt_fail(q, a, EA_UNAVAILABLE, reason);
    }
}

static void read_evaluate(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                          const struct quorum_reply *reply)
{
    if (attempt_phase(a) != PHASE_EXECUTE) {
        return;
    }
    uint64_t token = 0;
    bool has_holder = latest != NULL && slot_is_current(a, latest) && latest->result == QUORUM_NAME;
    enum leader_status status = has_holder ? leader_evaluate(q, a, latest, &token) : LEADER_NO_MAJORITY;
    if (status == LEADER_UNSETTLED) {
        attempt_retry_soon(q, a);
    } else if (status == LEADER_SPLIT) {
        attempt_limit_round(q, a);
    } else if (status == LEADER_PENDING) {
        return;
    } else if (status == LEADER_UNVERIFIABLE) {
        attempt_fail(q, a, EA_UNAVAILABLE, leader_reason_unknown);
    } else if (status == LEADER_CONFIRMED) {
        a->request->elected = false;
        a->request->lease = (struct election_lease){
            .leader = reply->name,
            .token = token,
            .expires = leader_expires(q, a, latest),
        };
        attempt_complete(q, a, EA_OK, NULL);
    } else if (has_no_leader(q, a) && !read_again(q, a)) {
        attempt_fail(q, a, EA_NOT_FOUND, NULL);
    } else if (a->request != NULL && attempt_pending(q, a) == 0 && a->limited_round != a->round) {
        read_fail(q, a, reason_no_quorum);
    }
}

static void read_clean_up(struct quorum *q, struct attempt *a, struct attempt_slot *s) {}

static void read_time_out(struct quorum *q, struct attempt *a)
{
    attempt_fail(q, a, EA_UNAVAILABLE, REASON_TIMEOUT);
}

const struct attempt_ops read_ops = {
    .start = read_start,
    .send = read_send,
    .record = read_record,
    .evaluate = read_evaluate,
    .clean_up = read_clean_up,
    .time_out = read_time_out,
};
