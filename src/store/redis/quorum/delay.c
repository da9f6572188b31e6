/*
 * Explains a recovery: what a node is waiting for, and for how long. Nothing in this file affects a decision.
 */
#include <stdio.h>

#include "store/redis/quorum/internal.h"

static const char *const delay_texts[] = {
    [DELAY_NONE] = "nothing delays it",
    [DELAY_UNREACHABLE] = "too few nodes are reachable to restore it",
    [DELAY_FAILED] = "a node failed or timed out while active leases were being restored",
    [DELAY_UNREADABLE] = "too few ready nodes returned a valid reply for an active lease",
    [DELAY_REJECTED] = "the node did not accept an active lease",
    [DELAY_UNVERIFIED] = "a lease is on too few ready nodes to verify it, and must be renewed or expire",
    [DELAY_OLD_GRANT] = ("a recovering node has a lease that the ready nodes cannot verify, and that must be "
                         "renewed or expire"),
    [DELAY_TAKEOVER] = "another thread or process started its recovery and has not finished",
    [DELAY_SCAN] = "the nodes are being scanned for active leases",
    [DELAY_COPY] = "checkpoints and options are being copied to it",
};

const char *delay_text(enum delay delay)
{
    return delay_texts[delay];
}

void delay_note_decision(const struct quorum *q, const struct node *node, const char *action,
                         const char *reason)
{
    if (q->hooks.decided != NULL) {
        q->hooks.decided(q->hooks.arg,
                         &(struct quorum_decision){.node = node->index, .action = action, .reason = reason});
    }
}

static enum delay delay_of(const struct quorum *q, const struct node *node)
{
    if (q->n == 1 || node_state(node) != QUORUM_NODE_RECOVERING) {
        return DELAY_NONE;
    }
    if (!nodes_cover_every_majority(q)) {
        return DELAY_UNREACHABLE;
    }
    if (node->is_resynced) {
        return node->has_data ? DELAY_NONE : DELAY_COPY;
    }
    if (node->wait_cause != DELAY_NONE && node->wait_cause != DELAY_UNREACHABLE) {
        return node->wait_cause;
    }
    return node->wrote_nonce || node->resync_nonce == node->marker.nonce ? DELAY_SCAN : DELAY_TAKEOVER;
}

static bool is_about_a_lease(enum delay delay)
{
    return delay == DELAY_UNVERIFIED || delay == DELAY_OLD_GRANT;
}

/* A normal recovery takes about one operation timeout. */
static bool is_late(const struct quorum *q, const struct node *node)
{
    return mono_sub(q->now.mono, node->recovering_since) / 1000 >= 2 * q->options.operation_timeout_ms;
}

static int64_t ms_until(const struct quorum *q, struct mono at)
{
    return max_i64(mono_sub(at, q->now.mono) / 1000, 0);
}

int64_t delay_left_ms(const struct quorum *q, const struct node *node)
{
    if (holdoff_is_active(q)) {
        return holdoff_left_ms(q);
    }
    if (node_state(node) != QUORUM_NODE_RECOVERING) {
        return 0;
    }
    enum delay delay = delay_of(q, node);
    struct mono term_ends = recovery_term_ends(node, node->wait_ms);
    if (delay == DELAY_UNREACHABLE) {
        if (!node->in_majority_loss && !node->has_data) {
            return 0; /* only the return of a node ends this wait */
        }
        bool has_old_grant = node->wait_cause == DELAY_OLD_GRANT;
        return max_i64(ms_until(q, has_old_grant ? mono_max(term_ends, q->resync.blocker_ends) : term_ends),
                       1);
    }
    if (!is_late(q, node)) {
        return ms_until(q, mono_add_ms(node->recovering_since, q->options.operation_timeout_ms));
    }
    if (is_about_a_lease(delay)) {
        return ms_until(q, mono_min(q->resync.blocker_ends, recovery_blocks_at(q)));
    }
    if (delay == DELAY_TAKEOVER) {
        return ms_until(q, resync_starts_at(q, node));
    }
    return delay == DELAY_UNREADABLE || delay == DELAY_REJECTED ? ms_until(q, term_ends) : 0;
}

void delay_report(struct quorum *q, struct node *node)
{
    enum delay delay = delay_of(q, node);
    if (delay == DELAY_NONE || delay == node->reported_cause || !is_late(q, node) || q->hooks.node == NULL) {
        return;
    }
    /* A lease that is about to be replaced by a block is reported then. */
    struct mono blocks_at = recovery_blocks_at(q);
    if (is_about_a_lease(delay) && blocks_at.us != MONO_NEVER.us &&
        mono_before(q->now.mono, mono_add_ms(blocks_at, q->options.operation_timeout_ms))) {
        return;
    }
    char reason[200];
    node->reported_cause = delay;
    (void)snprintf(reason, sizeof(reason), "may have lost data, and cannot rejoin yet: %s",
                   delay_text(delay));
    q->hooks.node(q->hooks.arg, node->index, QUORUM_NODE_RECOVERING, reason);
    if (is_about_a_lease(delay) && q->hooks.disputed != NULL) {
        q->hooks.disputed(q->hooks.arg,
                          &(struct quorum_dispute){.names = &q->resync.blocker,
                                                   .left_ms = ms_until(q, q->resync.blocker_ends)});
    }
}
