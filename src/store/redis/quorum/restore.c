/*
 * Copies one election's active lease to the Redis nodes that lack it. The copy gets the remaining TTL, so a
 * restore never extends a lease (I16). A restore runs for each lease in known_leases.c that a usable node
 * lacks, and for every election during a resync.
 *
 * A restore reads all nodes, and the first matching case applies:
 *
 *  1. This agent remembers an unexpired grant, and no node can know a later one. It is copied (I19).
 *  2. A majority of ready nodes, or every node, holds one grant. It is copied (I16). While a majority is
 *     recovering, any majority suffices if all other nodes have neither a grant nor a later token.
 *  3. No node holds a grant, so there is nothing to restore.
 *  4. A majority of ready nodes has no lease and rejects the highest token. That grant has ended, and is
 *     removed from the recovering nodes (I17).
 *  5. A majority is recovering, so waiting would stop all elections. A block replaces the grants (I29).
 *     That also follows if a copy was rejected for another lease.
 *  6. The recovering nodes wait until the lease is renewed, replaced or expires (I17).
 */
#include <string.h>

#include "core/lease.h"
#include "store/redis/quorum/internal.h"

#define RESTORES_MAX 256 /* restore_known_leases() starts no restore while this many are running */
/* The number of under-replicated leases that one call of restore_known_leases() examines. */
#define SCAN_MAX       1000
#define RETRY_DELAY_US 1000000
#define REREADS_MAX    4 /* a resync rereads an election this often, in case an operation was in progress */

struct restore {
    struct election_request request;
    struct quorum *q;
    struct list link;         /* in quorum->restores */
    bool is_for_resync;       /* started by resync.c */
    enum delay cause;         /* why the recovering nodes must not rejoin yet */
    uint64_t node_generation; /* when the nodes were read */
    uint64_t contested_token; /* of a copy that a recovering node has rejected for another lease */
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
    enum delay cause = restore->cause == DELAY_NONE && request->err != EA_OK ? DELAY_FAILED : restore->cause;
    unlink_restore(q, restore);
    if (is_for_resync) {
        resync_restore_done(q, q->faults.rejoin_unverified && cause == DELAY_UNVERIFIED ? DELAY_NONE : cause);
    } else {
        restore_known_leases(q);
    }
}

/* --- Reading the nodes --- */

static void restore_start(struct quorum *q, struct attempt *a)
{
    a->in_second_step = false;
    a->claim = (struct quorum_claim){0};
    restore_of(a)->node_generation = q->node_generation;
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
    if (a->request == NULL) { /* after a timeout, struct restore may be freed */
        return;
    }
    if (s->cmd.verb != QUORUM_READ) {
        if (s->was_recovering && reply->result == QUORUM_OTHER) {
            restore_of(a)->contested_token = s->cmd.token;
        }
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
    s->repair_accepted = false;
    s->tracked_at = q->now.mono;
    s->seen = (struct quorum_claim){0};
    if (s->result != QUORUM_NAME || reply->token == 0) {
        return;
    }
    struct restore *restore = restore_of(a);
    unsigned node = s->cmd.node;
    s->seen = (struct quorum_claim){reply->token, reply->owner};
    s->name_hash = attempt_hash_name(q, reply->name);
    restore->holder_lengths[node] = (uint8_t)reply->name.n;
    memcpy(&restore->holders[(size_t)node * NAME_BYTES_MAX], reply->name.p, reply->name.n);
}

/* A summary of the nodes' replies, with respect to one grant. */
struct restore_counts {
    unsigned replied;
    unsigned ready;   /* nodes that replied and are not recovering */
    unsigned holding; /* nodes that hold the lease with this token */
    unsigned without_grant;
    unsigned ready_holding;
    unsigned ready_fenced; /* ready nodes that have no lease and reject the token */
    bool may_know_later;   /* a node lacks the lease and reports a higher token */
    int64_t left_ms;       /* the longest remaining TTL among the nodes with the token */
};

static struct restore_counts count_replies(const struct quorum *q, const struct attempt *a, struct str name,
                                           uint64_t token)
{
    struct restore_counts counts = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (!slot_has_result(a, s)) {
            continue;
        }
        bool holds = slot_holds(a, s, attempt_hash_name(q, name), token);
        counts.replied++;
        counts.ready += s->was_recovering ? 0 : 1;
        counts.holding += holds ? 1 : 0;
        counts.without_grant += s->seen.token == 0 ? 1 : 0;
        counts.ready_holding += holds && !s->was_recovering ? 1 : 0;
        bool is_vacant = s->was_recovering ? q->faults.trust_old_fence && !holds : s->result == QUORUM_NONE;
        counts.ready_fenced += is_vacant && s->fence > token ? 1 : 0;
        /*
         * s->fence includes the floor, which can hide a later token. Ignore the floor on a recovering node,
         * which has just received it, and on a single node, where the hold-off prevents a later lease.
         */
        counts.may_know_later |= !holds && (s->was_recovering || q->n == 1 ? s->raw_fence : s->fence) > token;
        if (holds) { /* the reply may have waited for a slow node */
            counts.left_ms =
                max_i64(counts.left_ms, s->left_ms - mono_sub(q->now.mono, s->tracked_at) / 1000);
        }
    }
    return counts;
}

/* --- Writing --- */

/* Sends REPAIR or UNDO for a->claim. A recovering node accepts it only during the recovery that was read. */
static void send_write(struct quorum *q, struct attempt *a, struct attempt_slot *s, enum quorum_verb verb)
{
    const struct node *node = &q->nodes[s->cmd.node];
    HOLDS(q, I16, a->claim.token != 0);
    if (!node_usable(node) || (verb == QUORUM_UNDO && node->marker.nonce == 0)) {
        return;
    }
    struct quorum_command *cmd = attempt_command(a, s, verb, a->deadline);
    cmd->nonce = node->marker.nonce;
    if (verb == QUORUM_UNDO) {
        cmd->term_ms = 0; /* spares a lease without a token */
        cmd->tried[cmd->n_tried++] = s->seen;
    } else {
        cmd->force = true;
        q->repairs++;
    }
    s->repair_sent = true;
    attempt_send_uncounted(q, a, s);
}

/*
 * Copies the grant a->claim to the recovering nodes and to those that lack it, with the TTL that was read (I16).
 * If this agent has returned a later deadline to the leader, the copy lasts until then, plus an allowance for
 * clock drift, and is also written to the nodes on which the lease would expire earlier.
 */
static void copy_grant(struct quorum *q, struct attempt *a, const struct known_lease *known)
{
    bool is_known = known != NULL && known->claim.token == a->claim.token;
    int64_t valid_ms = is_known ? mono_sub(known->valid_until, q->now.mono) / 1000 : 0;
    int64_t guaranteed_ms = is_known ? valid_ms + lease_drift_us(valid_ms) / 1000 : 1;
    int64_t left_ms = max_i64(count_replies(q, a, a->names.candidate, a->claim.token).left_ms, guaranteed_ms);
    a->term_ms = left_ms < INT32_MAX ? (int32_t)left_ms : INT32_MAX; /* another program can set any TTL */
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        bool lacks =
            s->seen.token < a->claim.token || (s->seen.token == a->claim.token && s->left_ms < valid_ms);
        if (slot_is_current(a, s) && (s->was_recovering || lacks)) {
            send_write(q, a, s, QUORUM_REPAIR);
        }
    }
}

/* Returns the time until every grant that was read has expired. */
static int64_t longest_left_ms(const struct quorum *q, const struct attempt *a)
{
    int64_t left_ms = 1;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s) && s->seen.token != 0) {
            left_ms = max_i64(left_ms, s->left_ms);
        }
    }
    return left_ms < INT32_MAX ? left_ms : INT32_MAX;
}

/*
 * Replaces the election's grants with a block: a grant that no candidate holds, and that lasts as long as any of
 * them. That is safe whether or not one of them is valid (I29). The next read verifies it like any other grant.
 */
static void block_election(struct quorum *q, struct attempt *a)
{
    uint64_t block_hash = attempt_hash_name(q, STR(NAME_DISPUTED));
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        /* A partial block keeps its token, so that concurrent restores write the same grant. */
        uint64_t token = s->name_hash == block_hash ? s->seen.token : s->seen.token + 1;
        a->claim.token = max_u64(a->claim.token, max_u64(token, s->raw_fence));
    }
    a->term_ms = (int32_t)longest_left_ms(q, a);
    if (q->hooks.disputed != NULL && !str_eq(a->names.candidate, STR(NAME_DISPUTED))) {
        q->hooks.disputed(q->hooks.arg, &(struct quorum_dispute){
                                            .names = &a->names, .left_ms = a->term_ms, .is_blocked = true});
    }
    attempt_set_candidate(q, a, STR(NAME_DISPUTED));
    for (unsigned i = 0; i < q->n; i++) {
        send_write(q, a, &a->slots[i], QUORUM_REPAIR);
    }
}

/* Removes the grant a->claim from the recovering nodes. */
static void remove_grant(struct quorum *q, struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s) && s->was_recovering && s->seen.token == a->claim.token) {
            send_write(q, a, s, QUORUM_UNDO);
        }
    }
}

/* --- Deciding --- */

static void note_decision(const struct quorum *q, const struct attempt *a, const char *action,
                          const char *reason)
{
    if (q->hooks.decided != NULL) {
        q->hooks.decided(q->hooks.arg,
                         &(struct quorum_decision){.names = &a->names, .action = action, .reason = reason});
    }
}

/* Selects the verified grant and returns true, or else selects the highest one. Takes its newest owner. */
static bool choose_grant(struct quorum *q, struct attempt *a)
{
    const struct restore *restore = restore_of(a);
    bool has_verified = false;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool is_verified = leader_is_verified(q, a, s, s->seen.token);
        bool is_better = has_verified ? is_verified && quorum_owner_cmp(s->seen.owner, a->claim.owner) > 0
                                      : is_verified || s->seen.token > a->claim.token;
        if (slot_is_current(a, s) && is_better) {
            has_verified = is_verified;
            a->claim = s->seen;
            attempt_set_candidate(
                q, a, str_from(&restore->holders[(size_t)i * NAME_BYTES_MAX], restore->holder_lengths[i]));
        }
    }
    return has_verified;
}

/* Copies the grant that this agent remembers, if all nodes replied and none can know a later one (I19). */
static bool restore_from_memory(struct quorum *q, struct attempt *a, const struct known_lease *known)
{
    struct restore_counts counts = count_replies(q, a, known->names.candidate, known->claim.token);
    if (counts.replied < q->n || counts.may_know_later || a->claim.token > known->claim.token) {
        return false;
    }
    if (a->claim.token != known->claim.token || quorum_owner_cmp(known->claim.owner, a->claim.owner) > 0) {
        a->claim = known->claim;
    }
    attempt_set_candidate(q, a, known->names.candidate);
    copy_grant(q, a, known);
    return true;
}

/* Returns true if a recovering node has a grant that fewer than `n` replies show. */
static bool has_grant_on_fewer_than(const struct quorum *q, const struct attempt *a, unsigned n)
{
    bool found = false;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        unsigned holding = 0;
        (void)attempt_count_same_name(q, a, s, &holding);
        found |= slot_is_current(a, s) && s->was_recovering && s->seen.token != 0 && holding < n;
    }
    return found;
}

/* The first read does not suffice, because it can have met an operation in progress. */
static bool may_block(const struct quorum *q, const struct attempt *a, const struct restore_counts *counts)
{
    return a->rereads > 0 && counts->replied == q->n && !mono_before(q->now.mono, recovery_blocks_at(q));
}

/* Applies cases 4 to 6 to the highest grant, which cannot be copied. */
static enum delay decide_unverified(struct quorum *q, struct attempt *a, const struct restore_counts *counts)
{
    bool has_old_grant = has_grant_on_fewer_than(q, a, q->n + 1);
    if (counts->ready_fenced >= q->majority) {
        note_decision(q, a, "discard the lease", "a majority of ready nodes shows that it has ended");
        remove_grant(q, a);
        return has_old_grant ? DELAY_OLD_GRANT : DELAY_NONE; /* the next read confirms a removal */
    }
    if (may_block(q, a, counts)) {
        note_decision(q, a, "block the election", "the nodes disagree, and a majority is recovering");
        block_election(q, a);
        return DELAY_OLD_GRANT;
    }
    if (q->faults.remove_unverified) {
        remove_grant(q, a);
    }
    return has_old_grant ? DELAY_OLD_GRANT : DELAY_UNVERIFIED;
}

/* Applies the cases at the top of this file. Returns why the recovering nodes must wait. */
static enum delay decide(struct quorum *q, struct attempt *a)
{
    struct restore_counts counts = count_replies(q, a, STR(""), 0);
    if (restore_of(a)->is_for_resync && !nodes_cover_every_majority(q)) { /* such a resync never succeeds */
        return has_grant_on_fewer_than(q, a, q->majority) ? DELAY_OLD_GRANT : DELAY_NONE;
    }
    if (restore_of(a)->node_generation != q->node_generation) {
        return DELAY_FAILED; /* the replies can predate a loss of data */
    }
    if (counts.replied < q->n && counts.ready < q->recovery_quorum) { /* they can miss the active lease */
        return has_grant_on_fewer_than(q, a, q->n) ? DELAY_FAILED : DELAY_UNREADABLE;
    }
    bool is_verified = choose_grant(q, a);
    if (a->claim.token != 0 && a->claim.token == restore_of(a)->contested_token && may_block(q, a, &counts)) {
        note_decision(q, a, "block the election", "a node has another lease, and a majority is recovering");
        block_election(q, a);
        return DELAY_OLD_GRANT;
    }
    const struct known_lease *known = known_leases_find(q, &a->names);
    if (known != NULL && restore_from_memory(q, a, known)) {
        note_decision(q, a, "copy the lease", "this thread has seen it win, and no node has a later token");
        return DELAY_NONE;
    }
    if (a->claim.token == 0) {
        note_decision(q, a, "skip the election", "no node has a grant");
        return DELAY_NONE;
    }
    counts = count_replies(q, a, a->names.candidate, a->claim.token);
    bool is_undisputed = counts.holding + counts.without_grant == q->n && !counts.may_know_later;
    if (is_verified) {
        note_decision(q, a, "copy the lease", "a majority of ready nodes, or every node, holds it");
    } else if (counts.ready < q->majority && counts.holding >= q->majority && is_undisputed) {
        note_decision(q, a, "copy the lease",
                      "a majority holds it, and no node has another grant or a later token");
    } else {
        return decide_unverified(q, a, &counts);
    }
    copy_grant(q, a, known);
    return DELAY_NONE;
}

/* Records which nodes still lack the lease that this agent remembers, or forgets it if it has ended. */
static void update_known_lease(struct quorum *q, const struct attempt *a, uint32_t missing_nodes)
{
    struct known_lease *known = known_leases_find(q, &a->names);
    if (known == NULL || restore_of(a)->cause == DELAY_FAILED || restore_of(a)->cause == DELAY_UNREADABLE) {
        return;
    }
    struct restore_counts counts = count_replies(q, a, known->names.candidate, known->claim.token);
    bool is_absent = counts.holding == 0 || counts.ready - counts.ready_holding >= q->majority;
    if (counts.may_know_later && is_absent) {
        known_leases_remove(q, &a->names, known->names.candidate);
    } else if (known->claim.token == a->claim.token) {
        known_lease_set_missing(q, known, missing_nodes);
    }
}

/* Completes or repeats the restore after its writes. */
static void finish(struct quorum *q, struct attempt *a)
{
    struct restore *restore = restore_of(a);
    uint32_t missing_nodes = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool holds = slot_is_current(a, s) && s->cmd.verb == QUORUM_REPAIR
                         ? s->repair_accepted
                         : slot_holds(a, s, attempt_hash_name(q, a->names.candidate), a->claim.token);
        missing_nodes |= holds ? 0 : UINT32_C(1) << i;
        /* A ready node may reject the copy, because it is already part of the quorum. */
        if (s->was_recovering && !slot_has_result(a, s) && restore->cause != DELAY_OLD_GRANT) {
            restore->cause = DELAY_FAILED;
        } else if (s->was_recovering && s->cmd.verb == QUORUM_REPAIR && !holds &&
                   restore->cause == DELAY_NONE) {
            restore->cause = DELAY_REJECTED;
        }
    }
    update_known_lease(q, a, missing_nodes);
    if (restore->cause != DELAY_NONE && restore->is_for_resync && a->rereads < REREADS_MAX) {
        attempt_retry_soon(q, a);
        return;
    }
    if (restore->cause != DELAY_NONE && restore->is_for_resync) {
        note_decision(q, a, "wait for the lease", delay_text(restore->cause));
        resync_set_blocker(q, &a->names, longest_left_ms(q, a));
    }
    attempt_complete(q, a, EA_OK, NULL);
}

static void restore_evaluate(struct quorum *q, struct attempt *a, struct attempt_slot *latest,
                             const struct quorum_reply *reply)
{
    if (attempt_phase(a) != PHASE_EXECUTE || attempt_pending(q, a) > 0) {
        return;
    }
    if (!a->in_second_step) {
        a->in_second_step = true;
        /* A slow node would never rejoin if its read and write shared one timeout. */
        a->deadline = mono_add_ms(q->now.mono, q->options.operation_timeout_ms);
        restore_of(a)->cause = decide(q, a);
    }
    if (attempt_pending(q, a) == 0) {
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

void restore_election(struct quorum *q, struct str kind, struct str election, bool is_for_resync)
{
    /* Reserve space in the attempt for the leader's name, which is not known yet. */
    static const char no_name[NAME_BYTES_MAX];
    struct restore *restore = mem_zalloc(sizeof(*restore) + q->n * (size_t)NAME_BYTES_MAX);
    restore->q = q;
    restore->is_for_resync = is_for_resync;
    list_insert(&q->restores, &restore->link);
    q->n_restores++;
    restore->request = (struct election_request){
        .op = OP_INFO,
        .kind = kind,
        .election = election,
        .candidate = {no_name, sizeof(no_name)},
        .start = q->now.mono,
        .deadline = mono_add_ms(q->now.mono, q->options.operation_timeout_ms),
        .done = on_restore_done,
        .user = restore,
    };
    struct attempt *a = attempt_new(q, &restore->request, &restore_ops);
    a->names.candidate.n = 0;
    a->ops->start(q, a);
    attempt_release_if_done(q, a);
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
        restore_election(q, lease->names.kind, lease->names.election, false);
    }
}
