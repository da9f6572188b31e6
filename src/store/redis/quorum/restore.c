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

#define RESTORES_MAX          256 /* of what runs through us, at once */
#define SCAN_MAX              1000
#define RETRY_DELAY_US        1000000
#define STALE_TIMEOUT_DIVISOR 8 /* of redis.operation_timeout */

struct restore {
    struct election_request request;
    struct quorum *q;
    struct restore *prev;
    struct restore *next;
    bool is_for_resync;      /* for resync.c */
    bool needs_another_pass; /* something had to go first: another mend does the rest */
    struct mono valid_until; /* of what runs through us */
    uint8_t holder_lengths[QUORUM_NODES_MAX];
    char holders[]; /* NAME_BYTES_MAX for each node */
};

static struct restore *restore_of(const struct attempt *a)
{
    return CONTAINER_OF(a->request, struct restore, request);
}

static void unlink_restore(struct quorum *q, struct restore *restore)
{
    *(restore->prev != NULL ? &restore->prev->next : &q->restores) = restore->next;
    if (restore->next != NULL) {
        restore->next->prev = restore->prev;
    }
    q->n_restores--;
    mem_free(restore);
}

void restores_fini(struct quorum *q)
{
    while (q->restores != NULL) {
        unlink_restore(q, q->restores);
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

/* --- Asking --- */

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
    if (a->request == NULL) { /* it came too late, and there is nothing any more to keep it in */
        return;
    }
    if (s->cmd.verb != QUORUM_READ) {
        s->repair_sent = s->repair_sent && reply->answer == QUORUM_OK;
        return;
    }
    bool is_valid = quorum_observe(q, reply->token) && quorum_is_in_range(reply->fence) &&
                    quorum_observe(q, reply->owner.clock);
    s->has_reply = true;
    s->result = is_valid ? reply->answer : QUORUM_FAILED;
    s->fence = reply->fence;
    s->fence_alone = reply->fence_alone;
    s->was_recovering = s->was_recovering || reply->answer == QUORUM_AMNESIAC;
    s->left_ms = reply->left_ms;
    s->seen = (struct quorum_claim){0};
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

/* A key that somebody else wrote may last for ever. */
static int32_t clamp_ttl_ms(int64_t ms)
{
    return ms < 1 ? 1 : ms > INT32_MAX ? INT32_MAX : (int32_t)ms;
}

struct restore_counts {
    unsigned replied;
    unsigned ready;         /* of them, with memory */
    unsigned ready_holding; /* t, with memory */
    unsigned may_hold;      /* t, if all hold it that may have forgotten it or were not heard */
    bool may_know_later;    /* one without t may know a later token */
    int64_t left_ms;        /* the longest of what is left of t */
};

static struct restore_counts count_replies(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    struct restore_counts counts = {0};
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool has_result = slot_is_current(a, s) && (s->result == QUORUM_NAME || s->result == QUORUM_NONE ||
                                                    s->result == QUORUM_AMNESIAC);
        if (!has_result) {
            counts.may_hold++;
            continue;
        }
        bool holds = token != 0 && s->seen.token == token;
        counts.replied++;
        counts.ready += s->was_recovering ? 0 : 1;
        /* Who holds another tenure did not have this one, and a fence above t was raised when t was not there. */
        bool may_have_lost = s->was_recovering && s->seen.token == 0 && s->fence_alone <= token;
        counts.may_hold += holds || may_have_lost ? 1 : 0;
        counts.ready_holding += holds && !s->was_recovering ? 1 : 0;
        /* A floor on a recovering node is a copy that says nothing of this election. Nor does that of a single node, whose hold-off covers the lease. */
        counts.may_know_later =
            counts.may_know_later ||
            (!holds && (s->was_recovering || q->n == 1 ? s->fence_alone : s->fence) > token);
        counts.left_ms = holds && s->left_ms > counts.left_ms ? s->left_ms : counts.left_ms;
    }
    return counts;
}

/* It was when it answered, and is as far as we know. Another agent may have finished its marker meanwhile: the command
 * names the nonce. */
static bool is_recovering(const struct quorum *q, const struct attempt_slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    return s->was_recovering && node_state(node) == QUORUM_NODE_RECOVERING && node->marker.nonce != 0;
}

static void send_repair(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    const struct node *node = &q->nodes[s->cmd.node];
    if (s->in_flight || !slot_is_current(a, s) ||
        !node_usable(node)) { /* `in_flight`: another tenure goes first */
        return;
    }
    struct quorum_command *cmd = attempt_command(a, s, QUORUM_REPAIR, a->deadline);
    cmd->force = true;
    cmd->nonce = node_state(node) == QUORUM_NODE_RECOVERING ? node->marker.nonce : 0;
    HOLDS(q, I16, a->term_ms > 0);
    HOLDS(q, I17,
          cmd->token != 0 || cmd->nonce != 0); /* a bare lease keeps its place on recovering nodes alone */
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

/* I16. What is left on one node lasts as long on another: no clock is more than 1 % faster than the leader's, which was allowed
 * for when it was granted. What is left by the leader's own counting needs that allowance again. And who has it for less time than
 * it was extended for here gets more. */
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

static void finish(struct quorum *q, struct attempt *a)
{
    bool succeeded = !restore_of(a)->needs_another_pass;
    uint32_t missing_nodes = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool was_written = s->cmd.verb != QUORUM_READ && slot_is_current(a, s);
        /* One with memory may refuse, for its fence: it counts already, and the tenure has its quorum. */
        succeeded = succeeded && (!was_written || s->repair_sent || !s->was_recovering);
        bool holds = was_written ? s->repair_sent : s->seen.token == a->claim.token;
        missing_nodes |= holds ? 0 : UINT32_C(1) << i;
    }
    struct known_lease *lease = known_leases_find(q, &a->names);
    if (lease != NULL && lease->claim.token == a->claim.token) {
        known_lease_set_missing(q, lease, missing_nodes);
    } else if (lease != NULL && lease->claim.token < a->claim.token) {
        known_leases_remove(q, &a->names, lease->names.candidate); /* another agent's tenure came after it */
    }
    attempt_complete(q, a, succeeded ? EA_OK : EA_UNAVAILABLE, NULL);
}

/* I18. Of nodes with memory it goes by itself. */
static void remove_from_recovering(struct quorum *q, struct attempt *a, uint64_t token)
{
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s) && s->seen.token != 0 && s->seen.token == token && is_recovering(q, s) &&
            !s->in_flight) {
            send_removal(q, a, s);
            restore_of(a)->needs_another_pass = true;
        }
    }
}

/* The greatest token that may have a quorum becomes the attempt's, 0 if there is none; greater ones are taken away. */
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
    } while (!restore_of(a)->needs_another_pass); /* what is under way names the holder */
}

/* I19. No node holds what runs through us, or a later tenure. */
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
    if (a->expected_token != 0 && counts.replied >= q->majority &&
        counts.may_know_later) { /* it ended elsewhere, and what came before it, too */
        known_leases_remove(q, &a->names, (struct str){NULL, 0});
        remove_from_recovering(q, a, a->claim.token);
    } else if (counts.replied < q->n && counts.ready < q->witnesses) {
        attempt_complete(q, a, EA_UNAVAILABLE, NULL);
    }
}

/* I17 */
static void write_placeholder(struct quorum *q, struct attempt *a, int64_t left_ms)
{
    uint64_t token = a->claim.token;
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

/* Another tenure stands as well, and neither has q nodes with memory: one of them may be a claim that is under way. Whoever gave
 * it the node that it lacks would make a second leader. */
static bool has_conflicting_grant(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (slot_is_current(a, s) && s->seen.token != 0 && s->seen.token != a->claim.token) {
            return true;
        }
    }
    return false;
}

static void decide(struct quorum *q, struct attempt *a)
{
    if (mono_sub(q->now.mono, a->sent_at) > q->options.operation_timeout_ms * 1000 / STALE_TIMEOUT_DIVISOR) {
        attempt_complete(q, a, EA_UNAVAILABLE,
                         NULL); /* a node hung: what the others said may be over. Later */
        return;
    }
    choose_grant(q, a);
    struct restore_counts counts = count_replies(q, a, a->claim.token);
    if (restore_of(a)->needs_another_pass) {
        return;
    }
    if (a->claim.token == 0 || a->claim.token < a->expected_token) {
        evaluate_known_lease(q, a);
    } else if (counts.ready_holding >= q->majority) {
        copy_grant(q, a, counts.left_ms, false);
    } else if ((counts.replied < q->n && counts.ready < q->witnesses) || has_conflicting_grant(q, a)) {
        attempt_complete(q, a, EA_UNAVAILABLE, NULL); /* later */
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

/* --- Beginning --- */

static struct attempt *new_restore(struct quorum *q, struct str kind, struct str election)
{
    static const char placeholder[NAME_BYTES_MAX]; /* whose tenure it is the nodes will tell */
    struct restore *restore = mem_zalloc(sizeof(*restore) + q->n * (size_t)NAME_BYTES_MAX);
    restore->q = q;
    restore->next = q->restores;
    if (restore->next != NULL) {
        restore->next->prev = restore;
    }
    q->restores = restore;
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

void restore_for_resync(struct quorum *q, struct str kind, struct str election)
{
    struct attempt *a = new_restore(q, kind, election);
    restore_of(a)->is_for_resync = true;
    const struct known_lease *lease = known_leases_find(q, &a->names);
    if (lease != NULL) {
        a->expected_token = lease->claim.token;
        restore_of(a)->valid_until = lease->valid_until;
        attempt_set_candidate(q, a, lease->names.candidate);
    }
    a->ops->start(q, a);
    attempt_release_if_done(q, a);
}

static uint32_t usable_nodes(const struct quorum *q)
{
    uint32_t nodes = 0;
    for (unsigned i = 0; i < q->n; i++) {
        nodes |= node_usable(&q->nodes[i]) ? UINT32_C(1) << i : 0;
    }
    return nodes;
}

void restore_known_leases(struct quorum *q)
{
    uint32_t usable = usable_nodes(q);
    uint64_t max_count = q->n_under_replicated < SCAN_MAX ? q->n_under_replicated : SCAN_MAX;
    for (uint64_t i = 0;
         i < max_count && q->n_restores < RESTORES_MAX && !q->stopped && q->under_replicated != NULL; i++) {
        struct known_lease *lease = q->under_replicated;
        known_lease_set_missing(q, lease, lease->missing_nodes); /* the next one's turn */
        bool may_retry =
            lease->node_generation != q->node_generation || !mono_before(q->now.mono, lease->restore_at);
        bool due =
            (lease->missing_nodes & usable) != 0 && may_retry && mono_before(q->now.mono, lease->valid_until);
        if (!due) {
            continue;
        }
        lease->restore_at = mono_add_us(q->now.mono, RETRY_DELAY_US);
        lease->node_generation = q->node_generation;
        struct attempt *a = new_restore(q, lease->names.kind, lease->names.election);
        a->expected_token = lease->claim.token;
        restore_of(a)->valid_until = lease->valid_until;
        attempt_set_candidate(q, a, lease->names.candidate);
        a->ops->start(q, a);
        attempt_release_if_done(q, a);
    }
}
