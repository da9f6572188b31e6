/*
 * The hold-off (I27), which applies to deployments with a single Redis node. If that node loses data, there
 * is no other node from which to restore its leases. Campaigns and handovers therefore wait until every lost
 * lease has expired. Renewals continue.
 *
 * All elections wait for a common minimum time, during which the node is in the recovering state. An election
 * with a longer term continues to wait after that. The start time is stored on the node, so all agents use
 * the same start, and restarting an agent does not restart the wait.
 */
#include <inttypes.h>

#include "core/lease.h"
#include "core/message_texts.h"
#include "store/redis/quorum/internal.h"

/*
 * The upper limit for the term that determines the wait common to all elections. If an election uses a longer
 * term, only that election waits longer.
 */
#define SHARED_TERM_MAX_MS INT64_C(60000)
/* A blank slot has no floor, so the clock must pass the former primary's tokens, also with that much skew. */
#define BLANK_TERM_MIN_MS (2 * QUORUM_AHEAD_US / 1000)

/* Returns a lower bound for the current time on the node's clock. */
static int64_t node_now_ms(const struct quorum *q)
{
    int64_t passed_us = mono_sub(q->now.mono, q->nodes[0].clock_latest);
    return (q->nodes[0].clock_us + passed_us - passed_us / 100) / 1000;
}

int64_t quorum_holdoff_left_ms(const struct quorum_holdoff *holdoff, int64_t term_ms, int64_t node_ms)
{
    int64_t wait_ms = holdoff->factor * max_i64(holdoff->term_ms, term_ms);
    int64_t end_ms = holdoff->start_ms + wait_ms + lease_drift_us(wait_ms) / 1000;
    return holdoff->nonce != 0 ? max_i64(end_ms - node_ms, 0) : 0;
}

bool holdoff_is_active(const struct quorum *q)
{
    const struct node *node = &q->nodes[0];
    return q->n == 1 && node_state(node) == QUORUM_NODE_RECOVERING && (!node->marker.blank || q->was_ready);
}

static int64_t shared_term_ms(const struct quorum *q, int64_t term_ms)
{
    if (q->faults.holdoff_stale_terms) {
        term_ms = q->nodes[0].max_term_ms;
    }
    if (q->faults.holdoff_no_recent) {
        term_ms = 0;
    }
    /*
     * Limit the wait common to all elections to SHARED_TERM_MAX_MS. That is safe because Redis stores each
     * election's own term, and the election waits for that term too. An eviction may have deleted those
     * stored terms, so the limit does not apply after an eviction.
     */
    bool capped = !q->nodes[0].evicted && !q->faults.holdoff_uncapped;
    if (term_ms > SHARED_TERM_MAX_MS && capped) {
        term_ms = SHARED_TERM_MAX_MS;
    }
    return max_i64(term_ms, q->faults.holdoff_no_setting ? 0 : q->options.holdoff_ms);
}

/*
 * The wait has a minimum length, for two reasons. An operation can use a reply from before the data loss for
 * up to one operation timeout. Also, new tokens are timestamps and must exceed the lost tokens, which can be
 * up to QUORUM_AHEAD_US ahead of the clock (I23).
 */
static int64_t shortest_wait_ms(const struct quorum *q)
{
    return max_i64(q->options.operation_timeout_ms, QUORUM_AHEAD_US / 1000);
}

static struct quorum_holdoff new_holdoff(const struct quorum *q)
{
    const struct node *node = &q->nodes[0];
    const struct quorum_holdoff *previous = &node->holdoff;
    int64_t now_ms = node_now_ms(q);
    struct quorum_holdoff next = {
        .nonce = node->marker.nonce,
        .start_ms = node->read_clock_us / 1000 + 1,
        .synced_ms = node->synced_ms,
        .term_ms = shared_term_ms(q, node->recent_term_ms),
        /*
         * After a failover, wait two terms, because the former primary may keep renewing leases for one term.
         */
        .factor = node->hello.never_promoted || q->faults.holdoff_one_term ? 1 : 2,
    };
    if (quorum_holdoff_left_ms(previous, node->max_term_ms, now_ms) > 0 && !q->faults.holdoff_not_carried) {
        next.synced_ms = previous->synced_ms;
        next.factor = max_i64(next.factor, previous->factor);
        if (quorum_holdoff_left_ms(previous, 0, now_ms) > 0) {
            next.term_ms = max_i64(next.term_ms, previous->term_ms);
        }
    }
    next.term_ms = max_i64(next.term_ms, shortest_wait_ms(q) / next.factor);
    return next;
}

/*
 * Returns the hold-off record in effect. That is the record on the node, or a new record if the current data
 * loss has none yet. During a hold-off, its term is raised if this agent knows of a longer recent term.
 */
static struct quorum_holdoff current_holdoff(const struct quorum *q)
{
    const struct node *node = &q->nodes[0];
    struct quorum_holdoff holdoff = node->holdoff;
    if (holdoff_is_active(q)) {
        if (holdoff.nonce != node->marker.nonce) {
            holdoff = new_holdoff(q);
        }
        holdoff.term_ms = max_i64(holdoff.term_ms, shared_term_ms(q, q->recent_term_ms));
    }
    if (q->faults.holdoff_restarts) {
        holdoff.start_ms = node_now_ms(q) - mono_sub(q->now.mono, node->recovering_since) / 1000;
    }
    return holdoff;
}

static int64_t left_ms(const struct quorum *q, int64_t term_ms)
{
    struct quorum_holdoff holdoff = current_holdoff(q);
    return quorum_holdoff_left_ms(&holdoff, term_ms, node_now_ms(q));
}

int64_t holdoff_left_ms(const struct quorum *q)
{
    return left_ms(q, 0);
}

bool holdoff_covers(const struct quorum *q, int64_t term_ms)
{
    return holdoff_is_active(q) || (q->n == 1 && left_ms(q, term_ms) > 0);
}

const struct quorum_holdoff *holdoff_update(struct quorum *q)
{
    const struct quorum_holdoff *stored = &q->nodes[0].holdoff;
    q->holdoff = current_holdoff(q);
    return q->holdoff.nonce != stored->nonce || q->holdoff.term_ms > stored->term_ms ? &q->holdoff : NULL;
}

/*
 * The slot becomes ready immediately, and each campaign compares its own term with this record. A slot that is
 * first used long after the loss therefore does not wait. The factor is always 2, because a server that has
 * restarted no longer shows whether it was promoted just before.
 */
const struct quorum_holdoff *holdoff_for_blank_slot(struct quorum *q, uint64_t nonce)
{
    const struct node *node = &q->nodes[0];
    int64_t now_ms = node->read_clock_us / 1000 + 1;
    if (q->n > 1 || node->server_loss_ms == 0 || q->faults.blank_slot_is_new) {
        return NULL;
    }
    q->holdoff = (struct quorum_holdoff){
        .nonce = nonce,
        .start_ms =
            node->server_loss_ms < now_ms && !q->faults.blank_slot_waits ? node->server_loss_ms : now_ms,
        .term_ms = max_i64(shared_term_ms(q, BLANK_TERM_MIN_MS), shortest_wait_ms(q) / 2),
        .factor = 2,
    };
    return &q->holdoff;
}

/* --- Campaigns and handovers --- */

static void reject(struct quorum *q, struct attempt *a, int64_t wait_ms)
{
    struct election_request *request = a->request;
    struct quorum_holdoff holdoff = current_holdoff(q);
    bool was_blank = holdoff.synced_ms == 0 && q->nodes[0].server_loss_ms != 0 && !holdoff_is_active(q);
    const char *cause =
        q->nodes[0].evicted  ? "Redis evicted keys (each eviction restarts the wait; raise maxmemory)"
        : was_blank          ? "Redis may have lost this slot's first lease in a failover, restart or flush"
        : holdoff.factor > 1 ? "Redis may have lost leases in a failover"
                             : "Redis may have lost leases";
    if (q->reported_holdoff != holdoff.nonce && wait_ms > 0 && q->hooks.holdoff != NULL) {
        q->reported_holdoff = holdoff.nonce;
        q->hooks.holdoff(q->hooks.arg, holdoff.start_ms, wait_ms, cause);
    }
    q->holdoff_until = mono_max(q->holdoff_until, mono_add_ms(q->now.mono, wait_ms));
    attempt_fail(q, a, EA_UNAVAILABLE, NULL);
    election_request_block(request, BLOCK_HOLD_OFF, mono_add_ms(q->now.mono, wait_ms));
    request->reason =
        request->arena == NULL
            ? str_of(cause)
            : arena_format(request->arena,
                           HOLD_OFF_TEXT ": %s, so leases can be renewed but not granted; retry in %" PRId64
                                         " s",
                           cause, wait_ms / 1000 + 1);
    campaign_queue_leave(q, a);
}

/*
 * Returns true if the attempt must first read the election's last term from Redis. The read is needed once
 * per hold-off, and only if that term could require a longer wait than the requested term does.
 */
static bool needs_term(const struct quorum *q, const struct attempt *a)
{
    return a->holdoff_nonce != current_holdoff(q).nonce &&
           left_ms(q, q->nodes[0].max_term_ms) > left_ms(q, a->term_ms);
}

bool holdoff_confirms(struct quorum *q, struct attempt *a)
{
    if (q->n > 1 || q->faults.holdoff_adopts) {
        return true;
    }
    int64_t wait_ms = left_ms(q, max_i64(q->faults.holdoff_no_request ? 0 : a->term_ms, a->stored_term_ms));
    if (wait_ms > 0 || holdoff_is_active(q) || needs_term(q, a)) {
        reject(q, a, wait_ms);
        return false;
    }
    return true;
}

bool holdoff_admits(struct quorum *q, struct attempt *a)
{
    struct attempt_slot *s = &a->slots[0];
    if (q->n > 1) {
        return true;
    }
    if (!node_usable(&q->nodes[0])) {
        attempt_block(q, a, PHASE_QUEUED);
        return false;
    }
    if (!needs_term(q, a)) {
        return holdoff_confirms(q, a);
    }
    attempt_block(q, a, PHASE_QUEUED);
    a->awaits_term = true;
    if (!s->in_flight) {
        attempt_command(a, s, QUORUM_TERM, a->deadline);
        attempt_send_uncounted(q, a, s);
    }
    return false;
}

void holdoff_record_term(struct quorum *q, struct attempt *a, const struct quorum_reply *reply)
{
    if (reply->result != QUORUM_OK) {
        /* the attempt stays blocked until the node's state changes or its deadline passes */
        a->awaits_term = false;
        return;
    }
    struct quorum_holdoff holdoff = current_holdoff(q);
    bool expired =
        reply->expires_ms >= 0 && reply->expires_ms < holdoff.synced_ms && !q->faults.holdoff_stale_terms;
    a->holdoff_nonce = holdoff.nonce;
    /*
     * Redis stores the term with which the lease was first granted. A renewal may have used a longer term, so
     * use the lease's remaining time if that is longer.
     */
    int64_t term_ms = max_i64(reply->max_term_ms, reply->expires_ms - node_now_ms(q));
    a->stored_term_ms = expired || q->faults.holdoff_no_election ? 0 : term_ms;
}
