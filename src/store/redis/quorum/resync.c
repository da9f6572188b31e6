/*
 * Restores all active leases on recovering nodes, so that they can rejoin within seconds instead of waiting
 * for the longest term.
 *
 * A resync scans the elections on each usable node, one page at a time, and restores each election's lease
 * (restore.c). If every restore succeeded and no node became unusable meanwhile, the recovering nodes are
 * marked as resynced, and recovery.c lets them rejoin. Otherwise the resync starts over. To limit its load
 * during a long wait, it first checks whether the election that blocked it still does.
 *
 * All agents see the recovery, but only the one that wrote the marker starts promptly. The others take over
 * if it is slow.
 */
#include <limits.h>

#include "store/redis/quorum/internal.h"

#define RETRY_MIN_US 500000 /* the range of the random delay before a failed resync starts over */
#define RETRY_MAX_US 1500000

/* Pages grow while they have fewer elections than this, because most keys can belong to other programs. */
#define SPARSE_PAGE        125
#define PAGE_DOUBLINGS_MAX 3

/*
 * Returns when the scan for this node can start. The scan waits for one operation timeout after the
 * recovery began. During that time, an operation could still win a lease with a reply from before the data
 * loss, and the scan could miss that lease. If another agent started the recovery, this agent also waits for
 * takeover_delay_us, but at most the longest term, so that the other agent normally does the scan.
 */
struct mono resync_starts_at(const struct quorum *q, const struct node *node)
{
    int64_t delay_us =
        node->takeover_delay_us < node->wait_ms * 1000 ? node->takeover_delay_us : node->wait_ms * 1000;
    int64_t us = q->options.operation_timeout_ms * 1000 + (node->wrote_nonce ? 0 : delay_us);
    return mono_add_us(node->recovering_since, us);
}

/* Returns true the first time that this resync sees an election. Most elections are listed by every node. */
static bool mark_seen(struct quorum *q, const struct quorum_election *e)
{
    uint64_t hash = str_hash(e->election, str_hash(e->kind, q->seed));
    if (map_first(&q->resync.seen, hash) != NULL) {
        return false;
    }
    map_add(&q->resync.seen, arena_alloc(&q->resync.seen_nodes, sizeof(struct map_node)), hash);
    return true;
}

void resync_fini(struct quorum *q)
{
    map_fini(&q->resync.seen);
    arena_fini(&q->resync.seen_nodes);
}

/*
 * Ends the resync. If it failed, schedules a retry. If it succeeded, sets is_resynced on the nodes for which
 * it was started, so that they can rejoin the quorum. A node that has begun a new recovery since then is
 * skipped.
 */
static void finish(struct quorum *q)
{
    struct resync *resync = &q->resync;
    resync->is_active = false;
    resync_fini(q);
    if (resync->cause != DELAY_NONE) {
        resync->retry_at = mono_add_us(q->now.mono, rng_range(&q->rng, RETRY_MIN_US, RETRY_MAX_US));
        struct mono blocks_at = recovery_blocks_at(q);
        if (mono_before(q->now.mono, blocks_at)) {
            resync->retry_at = mono_min(resync->retry_at, blocks_at);
        }
    }
    for (unsigned i = 0; i < q->n; i++) {
        struct node *node = &q->nodes[i];
        if (node_state(node) == QUORUM_NODE_RECOVERING && node->resync_nonce == node->marker.nonce) {
            if (resync->cause == DELAY_NONE) {
                delay_note_decision(q, node, "finish the scan", "all active leases are restored");
            } else {
                delay_note_decision(q, node, "keep the node out", delay_text(resync->cause));
            }
            node->is_resynced = resync->cause == DELAY_NONE;
            node->wait_cause = resync->cause;
            node->scan_cause = resync->cause == DELAY_FAILED ? node->scan_cause : resync->cause;
        }
    }
}

/* Other causes do not stop the scan, because a later page can have an old grant of the recovering node (I17). */
static bool stops_scan(enum delay cause)
{
    return cause == DELAY_FAILED || cause == DELAY_OLD_GRANT;
}

static void record_cause(struct resync *resync, enum delay cause)
{
    if (resync->cause == DELAY_NONE || (stops_scan(cause) && resync->cause != DELAY_OLD_GRANT)) {
        resync->cause = cause;
    }
}

/*
 * Requests the next page from the current node, or the first page from the next usable node. Finishes the
 * resync after the last node.
 */
static void scan_next_page(struct quorum *q)
{
    struct resync *resync = &q->resync;
    bool is_still_blocked = resync->cause != DELAY_NONE && resync->cause == resync->known_cause;
    resync->known_cause = DELAY_NONE;
    if (resync->cursor == 0) {
        resync->page_doublings = 0;
        do {
            resync->node++;
        } while (resync->node < q->n && !node_usable(&q->nodes[resync->node]));
    }
    if (resync->node >= q->n || is_still_blocked || stops_scan(resync->cause)) {
        finish(q);
        return;
    }
    resync->scan_is_due = true;
    node_send_next(q, &q->nodes[resync->node]);
}

void resync_handle_page(struct quorum *q, const struct quorum_reply *reply)
{
    struct resync *resync = &q->resync;
    if (!resync->is_active) {
        return;
    }
    resync->cursor = reply->result == QUORUM_OK ? reply->cursor : 0;
    if (reply->n_elections < SPARSE_PAGE && resync->page_doublings < PAGE_DOUBLINGS_MAX) {
        resync->page_doublings++;
    }
    /*
     * Count this function as one pending restore. Otherwise n_pending could reach 0, which requests the next
     * page, before all restores for this page have started.
     */
    resync->n_pending = 1;
    for (size_t i = 0; reply->result == QUORUM_OK && i < reply->n_elections; i++) {
        if (mark_seen(q, &reply->elections[i])) {
            resync->n_pending++;
            restore_election(q, reply->elections[i].kind, reply->elections[i].election, true);
        }
    }
    resync_restore_done(q, reply->result == QUORUM_OK ? DELAY_NONE : DELAY_FAILED);
}

void resync_restore_done(struct quorum *q, enum delay cause)
{
    struct resync *resync = &q->resync;
    record_cause(resync, cause);
    if (--resync->n_pending == 0) {
        scan_next_page(q);
    }
}

void resync_set_blocker(struct quorum *q, const struct quorum_names *names, int64_t left_ms)
{
    struct resync *resync = &q->resync;
    char *at = resync->blocker_bytes;
    if (!stops_scan(resync->cause) &&
        names->kind.n + names->election.n + names->candidate.n <= sizeof resync->blocker_bytes) {
        resync->blocker.kind = copy_name(&at, names->kind);
        resync->blocker.election = copy_name(&at, names->election);
        resync->blocker.candidate = copy_name(&at, names->candidate);
        resync->blocker_ends = mono_add_ms(q->now.mono, left_ms);
    }
}

void resync_abort(struct quorum *q, const struct node *node)
{
    struct resync *resync = &q->resync;
    record_cause(resync, DELAY_FAILED);
    if (resync->is_active && resync->scan_is_due && resync->node == node->index) {
        resync->scan_is_due = false;
        finish(q);
    }
}

void resync_poll(struct quorum *q)
{
    struct resync *resync = &q->resync;
    unsigned n_usable = node_count(q, QUORUM_NODE_READY) + node_count(q, QUORUM_NODE_RECOVERING);
    bool can_restore = nodes_cover_every_majority(q); /* otherwise, one scan looks for old grants (I17) */
    bool wanted = false;
    bool has_blocker =
        resync->cause != DELAY_NONE && resync->cause != DELAY_FAILED && resync->blocker.election.n > 0;
    if (q->n == 1 || resync->is_active || n_usable < q->majority ||
        mono_before(q->now.mono, resync->retry_at)) {
        return;
    }
    for (unsigned i = 0; i < q->n; i++) {
        struct node *node = &q->nodes[i];
        bool needs_check =
            node->in_majority_loss && (node->wait_cause == DELAY_NONE || stops_scan(node->wait_cause));
        bool is_due = node_state(node) == QUORUM_NODE_RECOVERING && !node->is_resynced &&
                      !mono_before(q->now.mono, resync_starts_at(q, node)) && (can_restore || needs_check);
        node->resync_nonce = is_due ? node->marker.nonce : 0;
        if (is_due) {
            delay_note_decision(q, node, "scan for active leases",
                                node->wrote_nonce ? "this thread started the recovery"
                                                  : delay_text(DELAY_TAKEOVER));
        }
        wanted = wanted || is_due;
        has_blocker &= !is_due || node->wait_cause == resync->cause; /* a new recovery needs a scan */
    }
    if (!wanted) {
        return;
    }
    resync->is_active = true;
    resync->known_cause = has_blocker ? resync->cause : DELAY_NONE;
    resync->cause = can_restore ? DELAY_NONE : DELAY_UNREACHABLE;
    resync->cursor = 0;
    map_init(&resync->seen);
    arena_init(&resync->seen_nodes, NULL, 0);
    resync->node = UINT_MAX; /* scan_next_page() increments this to node 0 */
    if (has_blocker) {
        resync->n_pending = 1;
        restore_election(q, resync->blocker.kind, resync->blocker.election, true);
    } else {
        scan_next_page(q);
    }
}
