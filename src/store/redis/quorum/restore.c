/*
 * Copies one election's active lease to the Redis nodes that lack it. The copy gets the remaining TTL, so a
 * restore never extends a lease (I16). A restore runs for each lease in known_leases.c that a usable node
 * lacks, and for every election during a resync.
 *
 * A restore reads all nodes once, and fails if too few reply. It then examines the lease with the highest
 * token. The first matching case applies:
 *
 *  1. The lease cannot be on a majority, even counting the nodes that lost data or did not reply. A node that
 *     returns with old data could give it one, so it is removed from the recovering nodes if a majority of
 *     ready nodes confirms its end. Otherwise those nodes wait until it is replaced or expires (I18).
 *  2. This agent has granted or renewed a later lease, which a majority has lost. If all nodes replied and
 *     none has seen a higher token, the later lease is copied to all nodes (I19).
 *  3. A majority of nodes is ready and holds the lease. The lease is active, and is copied to every other
 *     node.
 *  4. Some node has a different token. The restore fails and is retried later.
 *  5. No node that lacks the lease has accepted a higher token or has a higher minimum token (floor). The
 *     lease could be active, so it is copied to the recovering nodes, which may have held it before.
 *  6. It is unknown whether the lease is active. The recovering nodes wait until it is renewed, replaced or
 *     expires (I17).
 */
#include <assert.h>
#include <string.h>

#include "core/lease.h"
#include "store/redis/quorum/internal.h"

#define RESTORES_MAX 256 /* restore_known_leases() starts no restore while this many are running */
/* The number of under-replicated leases that one call of restore_known_leases() examines. */
#define SCAN_MAX              1000
#define RETRY_DELAY_US        1000000
#define STALE_TIMEOUT_DIVISOR 8 /* replies are stale after redis.operation_timeout divided by this */

/*
 * One restore in progress: the internal request that drives it, and the lease holders that the nodes
 * reported.
 */
struct restore {
    struct election_request request;
    struct quorum *q;
    struct list link;        /* in quorum->restores */
    bool is_for_resync;      /* started by resync.c */
    bool needs_another_pass; /* true if this restore only removed an obsolete lease, and must be repeated */
    bool is_unsettled; /* true if a lease may be active or not, so that recovering nodes must not rejoin */
    /* the deadline of the lease that this agent remembers for the election, if any */
    struct mono valid_until;
    uint8_t holder_lengths[QUORUM_NODES_MAX];
    char holders[]; /* the lease holder's name on each node, NAME_BYTES_MAX bytes apart */
};

static struct restore *restore_of(const struct attempt *a)
{
    return CONTAINER_OF(a->request, struct restore, request);
}

static void unlink_restore(struct quorum *q, struct restore *restore)
{
    list_remove(&restore->link);
    q->n_restores--;
    mem_free(restore);
}

void restores_fini(struct quorum *q)
{
    while (!list_is_empty(&q->restores)) {
        unlink_restore(q, CONTAINER_OF(q->restores.next, struct restore, link));
    }
}

static void on_restore_done(struct election_request *request)
{
    struct restore *restore = request->user;
    struct quorum *q = restore->q;
    bool is_for_resync = restore->is_for_resync;
    bool succeeded = request->err == EA_OK;
    unlink_restore(q, restore);
    if (is_for_resync) {
        resync_restore_done(q, succeeded);
    } else {
        restore_known_leases(q);
    }
}

/* --- Reading the nodes --- */

static void restore_start(struct quorum *q, struct attempt *a)
{
    attempt_start_round(q, a, PHASE_EXECUTE);
}

static void restore_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    if (!a->in_second_step) {
        attempt_command(a, s, QUORUM_READ, a->deadline)->exact = true;
        attempt_send(q, a, s);
    }
}

static void restore_record(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                           const struct quorum_reply *reply)
{
    if (a->request == NULL) { /* the restore has timed out, and its struct restore may be freed */
        return;
    }
    if (s->cmd.verb != QUORUM_READ) {
        s->repair_sent = s->repair_sent && reply->result == QUORUM_OK;
        return;
    }
    bool is_valid = quorum_observe(q, reply->token) && quorum_is_in_range(reply->fence) &&
                    quorum_observe(q, reply->owner.clock);
    s->has_reply = true;
    s->result = is_valid ? reply->result : QUORUM_FAILED;
    s->fence = reply->fence;
    s->raw_fence = reply->raw_fence;
    s->was_recovering = s->was_recovering || reply->result == QUORUM_RECOVERING;
    s->left_ms = reply->left_ms;
    s->seen = (struct quorum_claim){0};
    s->name_hash = s->result == QUORUM_NAME ? attempt_hash_name(q, reply->name) : 0;
    if (s->result != QUORUM_NAME || reply->token == 0) {
        return;
    }
    struct restore *restore = restore_of(a);
    unsigned node = s->cmd.node;
    s->seen = (struct quorum_claim){reply->token, reply->owner};
    restore->holder_lengths[node] = (uint8_t)reply->name.n;
    memcpy(&restore->holders[(size_t)node * NAME_BYTES_MAX], reply->name.p, reply->name.n);
}

/* --- Deciding --- */

/* Clamps a TTL to a valid term. A key that another program wrote can have any TTL. */
static int32_t clamp_ttl_ms(int64_t ms)
{
    return ms < 1 ? 1 : ms > INT32_MAX ? INT32_MAX : (int32_t)ms;
}

/* A summary of the nodes' replies, with respect to one token. */
struct restore_counts {
    unsigned replied;
    unsigned ready;         /* nodes that replied and are not recovering */
    unsigned ready_holding; /* ready nodes that hold the lease with this token */
    unsigned may_hold;      /* nodes that hold that lease, may have lost it, or did not reply */
    /* true if a node lacks that lease and reports a higher token, so a later lease could exist */
    bool may_know_later;
    int64_t left_ms; /* the longest remaining TTL among the nodes with the token */
};

static struct restore_counts count_replies(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    struct restore_counts counts = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool has_result = slot_is_current(a, s) && (s->result == QUORUM_NAME || s->result == QUORUM_NONE ||
                                                    s->result == QUORUM_RECOVERING);
        if (!has_result) {
            counts.may_hold++;
            continue;
        }
        bool holds = token != 0 && s->seen.token == token;
        counts.replied++;
        counts.ready += s->was_recovering ? 0 : 1;
        /*
         * A recovering node may have lost the lease, whatever it holds now. Even a higher token proves nothing,
         * because it can be from a snapshot of a claim that was undone later.
         */
        bool has_other_token = s->seen.token != 0 || s->raw_fence > token;
        bool may_have_lost = s->was_recovering && !(has_other_token && q->faults.trust_old_fence);
        counts.may_hold += holds || may_have_lost ? 1 : 0;
        counts.ready_holding += holds && !s->was_recovering ? 1 : 0;
        /*
         * If a node lacks `token` but has accepted a higher one, a later lease could exist. s->raw_fence is
         * the highest token that the node has accepted. s->fence also includes the minimum token set by
         * recovery (the floor), which belongs to no lease. Ignore the floor on a recovering node. Also ignore
         * it in a single-node deployment, where the hold-off prevents a later lease.
         */
        counts.may_know_later =
            counts.may_know_later ||
            (!holds && (s->was_recovering || q->n == 1 ? s->raw_fence : s->fence) > token);
        if (holds && s->left_ms > counts.left_ms) {
            counts.left_ms = s->left_ms;
        }
    }
    return counts;
}

/*
 * Returns true if the node was recovering when it replied, and this agent has not seen the recovery end.
 * Another agent could have ended it meanwhile. Commands that depend on this result therefore include the
 * recovery's ID (nonce), and the node checks that the ID is still current.
 */
static bool is_recovering(const struct quorum *q, const struct attempt_slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    return s->was_recovering && node_state(node) == QUORUM_NODE_RECOVERING && node->marker.nonce != 0;
}

static void send_repair(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    /* Skip a node that is unusable, has not replied, or is still removing another lease. */
    if (s->in_flight || !slot_is_current(a, s) || !node_usable(node)) {
        return;
    }
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_REPAIR, a->deadline);
    cmd->force = true;
    cmd->nonce = node_state(node) == QUORUM_NODE_RECOVERING ? node->marker.nonce : 0;
    HOLDS(q, I16, a->term_ms > 0);
    /*
     * A lease without a token only blocks other candidates. It must be written to recovering nodes only,
     * which the nonzero nonce ensures.
     */
    HOLDS(q, I17, cmd->token != 0 || cmd->nonce != 0);
    s->repair_sent = true;
    q->repairs++;
    attempt_send_uncounted(q, a, s);
}

static void send_removal(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_UNDO, a->deadline);
    cmd->n_tried = 1;
    cmd->tried[0] = s->seen;
    cmd->nonce = q->nodes[s->cmd.node].marker.nonce;
    HOLDS(q, I18, cmd->nonce != 0 && s->seen.token != 0);
    s->repair_sent = true;
    attempt_send_uncounted(q, a, s);
}

/*
 * Copies the lease with the token in a->claim to the nodes that lack it, without extending it (I16).
 *
 * The copy normally gets `left_ms`, the TTL that was read from the other nodes. That TTL already allows for
 * 1% of clock drift. If this agent has returned a later deadline to the leader, the copy instead lasts until
 * that deadline, plus an allowance for drift. It is then also written to nodes on which the lease would
 * expire before that deadline.
 */
static void copy_grant(struct quorum *q, struct attempt *a, int64_t left_ms, bool recovering_only)
{
    HOLDS(q, I16, a->claim.token != 0);
    int64_t valid_us = mono_sub(restore_of(a)->valid_until, q->now.mono);
    int64_t valid_ms = a->expected_token == a->claim.token && valid_us > 0 ? valid_us / 1000 : 0;
    int64_t guaranteed_ms = valid_ms > 0 ? valid_ms + lease_drift_us(valid_ms) / 1000 : 1;
    a->term_ms = clamp_ttl_ms(left_ms > guaranteed_ms ? left_ms : guaranteed_ms);
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        bool lacks =
            s->seen.token < a->claim.token || (s->seen.token == a->claim.token && s->left_ms < valid_ms);
        if (is_recovering(q, s) || (!recovering_only && lacks)) {
            send_repair(q, a, s);
        }
    }
}

/* Completes the restore after its writes, and records which nodes still lack the lease. */
static void finish(struct quorum *q, struct attempt *a)
{
    bool succeeded = !restore_of(a)->needs_another_pass && !restore_of(a)->is_unsettled;
    uint32_t missing_nodes = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool was_written = s->cmd.verb != QUORUM_READ && slot_is_current(a, s);
        /*
         * A failed write makes the restore fail only if the node is recovering. A ready node is already part
         * of the quorum, and it is expected to reject the copy if it has seen a higher token.
         */
        succeeded = succeeded && (!was_written || s->repair_sent || !s->was_recovering);
        bool holds = was_written ? s->repair_sent : s->seen.token == a->claim.token;
        missing_nodes |= holds ? 0 : UINT32_C(1) << i;
    }
    struct known_lease *lease = known_leases_find(q, &a->names);
    if (lease != NULL && lease->claim.token == a->claim.token) {
        known_lease_set_missing(q, lease, missing_nodes);
    } else if (lease != NULL && lease->claim.token < a->claim.token) {
        /* the nodes have a newer lease, granted by another agent */
        known_leases_remove(q, &a->names, lease->names.candidate);
    }
    attempt_complete(q, a, succeeded ? EA_OK : EA_UNAVAILABLE, NULL);
}

/*
 * Returns true if a majority of ready nodes holds one token, or has no lease of this holder. Nothing less proves
 * that the lease has ended, because nodes with old data or without a token can hide a valid lease's majority.
 */
static bool has_ended(const struct quorum *q, const struct attempt *a, const struct attempt_slot *lease)
{
    unsigned without_holder = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (count_replies(q, a, s->seen.token).ready_holding >= q->majority) {
            return true;
        }
        bool is_reliable = slot_is_current(a, s) && !s->was_recovering &&
                           (s->result == QUORUM_NAME || s->result == QUORUM_NONE);
        without_holder += is_reliable && s->name_hash != lease->name_hash ? 1 : 0;
    }
    return without_holder >= q->majority;
}

/*
 * Handles a lease that appears to have ended. Removes it from the recovering nodes if the ready ones prove that,
 * and otherwise keeps them from rejoining (I18). On ready nodes, the lease is left to expire.
 */
static void remove_from_recovering(struct quorum *q, struct attempt *a, uint64_t token)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        if (!slot_is_current(a, s) || token == 0 || s->seen.token != token || !is_recovering(q, s) ||
            s->in_flight) {
            continue;
        }
        if (!has_ended(q, a, s) && !q->faults.remove_unverified) {
            restore_of(a)->is_unsettled = true;
        } else {
            send_removal(q, a, s);
            restore_of(a)->needs_another_pass = true;
        }
    }
}

/*
 * Sets a->claim to the highest token that could be stored on a majority of nodes, or to zero if there is
 * none. A lease with a higher token is passed to remove_from_recovering().
 */
static void choose_grant(struct quorum *q, struct attempt *a)
{
    uint64_t below = HLC_LIMIT;
    do {
        unsigned holder = 0;
        a->claim = (struct quorum_claim){0};
        for (unsigned i = 0; i < q->n; i++) {
            struct quorum_claim seen = a->slots[i].seen;
            bool same = seen.token == a->claim.token && quorum_owner_cmp(seen.owner, a->claim.owner) > 0;
            if (slot_is_current(a, &a->slots[i]) && seen.token < below &&
                (seen.token > a->claim.token || same)) {
                a->claim = seen;
                holder = i;
            }
        }
        if (a->claim.token == 0) {
            return;
        }
        const struct restore *restore = restore_of(a);
        attempt_set_candidate(
            q, a,
            str_from(&restore->holders[(size_t)holder * NAME_BYTES_MAX], restore->holder_lengths[holder]));
        if (count_replies(q, a, a->claim.token).may_hold >= q->majority) {
            return;
        }
        below = a->claim.token;
        remove_from_recovering(q, a, below);
        /*
         * Stop as soon as remove_from_recovering() has sent a command. The command refers to
         * a->names.candidate, and another iteration would overwrite that name.
         */
    } while (!restore_of(a)->needs_another_pass);
}

/*
 * Tries to restore the lease from this agent's own record (known_leases.c). Called when the nodes hold no
 * lease that could be active, or only one that is older than the recorded lease. The recorded lease is
 * restored only if all nodes replied and none has seen a higher token (I19).
 */
static void evaluate_known_lease(struct quorum *q, struct attempt *a)
{
    struct restore_counts counts = count_replies(q, a, a->expected_token);
    const struct known_lease *lease = known_leases_find(q, &a->names);
    if (lease != NULL && lease->claim.token == a->expected_token && counts.replied == q->n &&
        !counts.may_know_later) {
        a->claim = lease->claim;
        HOLDS(q, I19, mono_before(q->now.mono, lease->valid_until) && counts.ready_holding < q->majority);
        attempt_set_candidate(q, a, lease->names.candidate);
        copy_grant(q, a, 0, false);
        return;
    }
    /*
     * If a node has seen a higher token, the lease that this agent recorded has ended. Any older lease on the
     * nodes has ended too.
     */
    if (a->expected_token != 0 && counts.replied >= q->majority && counts.may_know_later) {
        known_leases_remove(q, &a->names, (struct str){NULL, 0});
        remove_from_recovering(q, a, a->claim.token);
    }
}

/*
 * Called when the replies do not show whether a lease is active, so the recovering nodes must wait (I17).
 * Third-party agents do not wait, and are blocked by a placeholder with the same holder and TTL but no token.
 * A placeholder cannot replace the wait, because it looks like a campaign's reservation and can be undone.
 */
static void write_placeholder(struct quorum *q, struct attempt *a, int64_t left_ms)
{
    uint64_t token = a->claim.token;
    restore_of(a)->is_unsettled |= !q->faults.trust_placeholder;
    a->term_ms = clamp_ttl_ms(left_ms);
    a->claim.token = 0;
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        if (is_recovering(q, s) && s->seen.token != token) {
            send_repair(q, a, s);
        }
    }
    a->claim.token = token;
}

/*
 * Returns true if some node stores a token other than a->claim.token. If neither token is on a majority,
 * either could belong to an unfinished campaign. Copying such a token could elect a second leader. A token
 * that this agent has seen on a majority does not conflict with lower ones.
 */
static bool has_conflicting_grant(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool is_earlier = a->claim.token == a->expected_token && s->seen.token < a->claim.token;
        if (slot_is_current(a, s) && s->seen.token != 0 && s->seen.token != a->claim.token && !is_earlier) {
            return true;
        }
    }
    return false;
}

/*
 * Decides which lease to copy to which nodes, once all have replied. The top of this file explains each case.
 */
static void decide(struct quorum *q, struct attempt *a)
{
    if (mono_sub(q->now.mono, a->sent_at) > q->options.operation_timeout_ms * 1000 / STALE_TIMEOUT_DIVISOR) {
        /* A node stalled, so the other replies may be outdated. Fail, and retry later. */
        attempt_complete(q, a, EA_UNAVAILABLE, NULL);
        return;
    }
    struct restore_counts counts = count_replies(q, a, 0);
    if (counts.replied < q->n && counts.ready < q->recovery_quorum) {
        /* The active lease could be on a node that has not replied. */
        attempt_complete(q, a, EA_UNAVAILABLE, NULL);
        return;
    }
    choose_grant(q, a);
    counts = count_replies(q, a, a->claim.token);
    if (restore_of(a)->needs_another_pass) {
        return;
    }
    if (a->claim.token == 0 || a->claim.token < a->expected_token) {
        evaluate_known_lease(q, a);
    } else if (counts.ready_holding >= q->majority) {
        copy_grant(q, a, counts.left_ms, false);
    } else if (has_conflicting_grant(q, a)) {
        attempt_complete(q, a, EA_UNAVAILABLE, NULL); /* the replies are inconclusive, so retry later */
    } else if (!counts.may_know_later) {
        copy_grant(q, a, counts.left_ms, true);
    } else {
        write_placeholder(q, a, counts.left_ms);
    }
}

static void restore_evaluate(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                             const struct quorum_reply *reply)
{
    if (attempt_pending(q, a) > 0) {
        return;
    }
    if (!a->in_second_step) {
        a->in_second_step = true;
        decide(q, a);
    }
    if (a->request != NULL && attempt_pending(q, a) == 0) {
        finish(q, a);
    }
}

static void restore_clean_up(struct quorum *q, struct attempt *a, struct attempt_slot *s) {}

static void restore_time_out(struct quorum *q, struct attempt *a)
{
    attempt_complete(q, a, EA_UNAVAILABLE, NULL);
}

const struct attempt_ops restore_ops = {
    .start = restore_start,
    .send = restore_send,
    .record = restore_record,
    .evaluate = restore_evaluate,
    .clean_up = restore_clean_up,
    .time_out = restore_time_out,
};

/* --- Starting a restore --- */

static struct attempt *new_restore(struct quorum *q, struct str kind, struct str election)
{
    /* Reserve space in the attempt for the leader's name, which is not known yet. */
    static const char placeholder[NAME_BYTES_MAX];
    struct restore *restore = mem_zalloc(sizeof(*restore) + q->n * (size_t)NAME_BYTES_MAX);
    restore->q = q;
    list_insert(&q->restores, &restore->link);
    q->n_restores++;
    restore->request = (struct election_request){
        .op = OP_INFO,
        .kind = kind,
        .election = election,
        .candidate = {placeholder, sizeof(placeholder)},
        .start = q->now.mono,
        .deadline = mono_add_ms(q->now.mono, q->options.operation_timeout_ms),
        .done = on_restore_done,
        .user = restore,
    };
    struct attempt *a = attempt_new(q, &restore->request, &restore_ops);
    a->names.candidate.n = 0;
    return a;
}

/* Starts a restore attempt. `lease` is the lease that this agent remembers for the election, or NULL. */
static void start_restore(struct quorum *q, struct attempt *a, const struct known_lease *lease)
{
    if (lease != NULL) {
        a->expected_token = lease->claim.token;
        restore_of(a)->valid_until = lease->valid_until;
        attempt_set_candidate(q, a, lease->names.candidate);
    }
    a->ops->start(q, a);
    attempt_release_if_done(q, a);
}

void restore_for_resync(struct quorum *q, struct str kind, struct str election)
{
    struct attempt *a = new_restore(q, kind, election);
    restore_of(a)->is_for_resync = true;
    start_restore(q, a, known_leases_find(q, &a->names));
}

void restore_known_leases(struct quorum *q)
{
    uint32_t usable = nodes_usable(q);
    uint64_t max_count = q->n_under_replicated < SCAN_MAX ? q->n_under_replicated : SCAN_MAX;
    for (uint64_t i = 0;
         i < max_count && q->n_restores < RESTORES_MAX && !q->stopped && q->n_under_replicated > 0; i++) {
        struct known_lease *lease = CONTAINER_OF(q->under_replicated.next, struct known_lease, link);
        known_lease_set_missing(q, lease, lease->missing_nodes); /* moves the lease to the end of the list */
        bool may_retry =
            lease->node_generation != q->node_generation || !mono_before(q->now.mono, lease->restore_at);
        bool due =
            (lease->missing_nodes & usable) != 0 && may_retry && mono_before(q->now.mono, lease->valid_until);
        if (!due) {
            continue;
        }
        lease->restore_at = mono_add_us(q->now.mono, RETRY_DELAY_US);
        lease->node_generation = q->node_generation;
        start_restore(q, new_restore(q, lease->names.kind, lease->names.election), lease);
    }
}
