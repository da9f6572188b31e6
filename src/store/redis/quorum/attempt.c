/*
 * The machinery that all operations share. An attempt sends commands to the nodes in rounds, evaluates the
 * result after every reply, and completes its request exactly once. It then stays alive until its repairs and
 * undos have finished. Its phases are:
 *
 *   queued   not started yet; a campaign may be waiting behind another one for the same election
 *   blocked  waiting for nodes to become ready, or to store a higher token ceiling or longest term
 *   set      a campaign reserves the lease
 *   renew    a renewal or campaign extends the candidate's existing grant and reads its token
 *   claim    a campaign or renewal commits the lease with a new token
 *   execute  the round of a resignation, handover, read or restore
 *   wait     pausing before a retry, while a campaign undoes its writes
 *   done     the request is complete
 */
#include <assert.h>
#include <string.h>

#include "core/lease.h"
#include "store/redis/quorum/internal.h"

#define REREAD_DELAY_US 1000 /* the nth call of attempt_retry_soon() waits n times this long */
#define ROUND_LIMIT_MS  30   /* attempt_limit_round() waits this long for each earlier reread */
/*
 * How long to wait for the remaining nodes after a request has succeeded. A node that has not replied by then
 * is recorded as lacking the lease.
 */
#define STALL_MS          50
#define SMALL_NAMES_BYTES 192
#define LARGE_NAMES_BYTES (KIND_BYTES_MAX + 3 * NAME_BYTES_MAX)

const struct sm_state attempt_phases[PHASE_COUNT] = {
    [PHASE_QUEUED] = {"queued", SM_TO(PHASE_BLOCKED) | SM_TO(PHASE_SET) | SM_TO(PHASE_RENEW) |
                                    SM_TO(PHASE_EXECUTE) | SM_TO(PHASE_DONE)},
    [PHASE_BLOCKED] = {"blocked", SM_TO(PHASE_BLOCKED) | SM_TO(PHASE_SET) | SM_TO(PHASE_RENEW) |
                                      SM_TO(PHASE_CLAIM) | SM_TO(PHASE_EXECUTE) | SM_TO(PHASE_DONE)},
    [PHASE_SET] = {"set", SM_TO(PHASE_RENEW) | SM_TO(PHASE_CLAIM) | SM_TO(PHASE_BLOCKED) | SM_TO(PHASE_WAIT) |
                              SM_TO(PHASE_DONE)},
    [PHASE_RENEW] = {"renew", SM_TO(PHASE_RENEW) | SM_TO(PHASE_SET) | SM_TO(PHASE_CLAIM) |
                                  SM_TO(PHASE_BLOCKED) | SM_TO(PHASE_WAIT) | SM_TO(PHASE_DONE)},
    [PHASE_CLAIM] = {"claim", SM_TO(PHASE_CLAIM) | SM_TO(PHASE_RENEW) | SM_TO(PHASE_BLOCKED) |
                                  SM_TO(PHASE_WAIT) | SM_TO(PHASE_DONE)},
    [PHASE_WAIT] = {"wait", SM_TO(PHASE_WAIT) | SM_TO(PHASE_BLOCKED) | SM_TO(PHASE_SET) | SM_TO(PHASE_RENEW) |
                                SM_TO(PHASE_EXECUTE) | SM_TO(PHASE_DONE)},
    [PHASE_EXECUTE] = {"execute",
                       SM_TO(PHASE_EXECUTE) | SM_TO(PHASE_BLOCKED) | SM_TO(PHASE_WAIT) | SM_TO(PHASE_DONE)},
    [PHASE_DONE] = {"done", 0, .final = true},
};

/* --- Allocation --- */

static size_t slots_bytes(const struct quorum *q)
{
    return sizeof(struct attempt) + q->n * sizeof(struct attempt_slot);
}

void attempts_init(struct quorum *q)
{
    list_init(&q->attempts);
    slab_init(&q->small_attempts, slots_bytes(q) + SMALL_NAMES_BYTES, 64);
    slab_init(&q->large_attempts, slots_bytes(q) + LARGE_NAMES_BYTES, 16);
}

/* Copies the names into the attempt, because its commands can outlive the request that owns the originals. */
static void copy_names(struct quorum *q, struct attempt *a, const struct election_request *request)
{
    char *at = (char *)&a->slots[q->n];
    a->names.kind = copy_name(&at, request->kind);
    a->names.election = copy_name(&at, request->election);
    a->names.candidate = copy_name(&at, request->candidate);
    a->names.from = copy_name(&at, request->from);
    a->names.metadata = request->metadata;
    a->names.hash = str_hash(a->names.election, str_hash(a->names.kind, 0));
}

void attempt_set_candidate(const struct quorum *q, struct attempt *a, struct str name)
{
    char *at = (char *)&a->slots[q->n] + a->names.kind.n + a->names.election.n;
    assert(a->ops == &restore_ops && name.n <= NAME_BYTES_MAX);
    memcpy(at, name.p, name.n);
    a->names.candidate = (struct str){at, name.n};
}

struct attempt *attempt_next(const struct quorum *q, const struct attempt *a)
{
    struct list *next = a != NULL ? a->link.next : q->attempts.next;
    return next != &q->attempts ? CONTAINER_OF(next, struct attempt, link) : NULL;
}

struct attempt *attempt_new(struct quorum *q, struct election_request *request, const struct attempt_ops *ops)
{
    size_t names = request->kind.n + request->election.n + request->candidate.n + request->from.n;
    assert(names <= LARGE_NAMES_BYTES);
    bool small = names <= SMALL_NAMES_BYTES;
    struct attempt *a = slab_alloc(small ? &q->small_attempts : &q->large_attempts);
    memset(a, 0, slots_bytes(q));
    a->is_small = small;
    a->ops = ops;
    a->request = request;
    sm_init(&a->phase, attempt_phases, PHASE_COUNT, PHASE_QUEUED);
    copy_names(q, a, request);
    a->started_at = q->now.mono;
    a->wall = q->now.wall;
    a->term_ms = request->term_ms;
    a->priority = request->priority;
    a->on_behalf = request->on_behalf;
    a->resigned_token = request->past;
    a->deadline = mono_min(request->deadline, mono_add_ms(q->now.mono, q->options.operation_timeout_ms));
    /* Timers can fire late, so time out slightly early to complete the request by its deadline (I25). */
    a->deadline.us -= QUORUM_TIMER_US;
    for (unsigned i = 0; i < q->n; i++) {
        a->slots[i].cmd.node = i;
    }
    list_insert(&q->attempts, &a->link);
    q->n_attempts++;
    wheel_start(&q->wheel, &a->timer, a->deadline);
    return a;
}

void attempt_free(struct quorum *q, struct attempt *a)
{
    wheel_stop(&q->wheel, &a->timer);
    list_remove(&a->link);
    q->n_attempts--;
    q->n_undos -= a->undo_counted ? 1 : 0;
    slab_free(a->is_small ? &q->small_attempts : &q->large_attempts, a);
}

/* --- Pending undos and release --- */

static bool has_pending_undo(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        if (a->slots[i].written != WRITE_NONE) {
            return true;
        }
    }
    return false;
}

/*
 * Abandons the oldest rollback that could not be delivered to its nodes, to bound memory use. This is safe,
 * because the lease that it would have removed expires anyway.
 */
static void forget_oldest_undo(struct quorum *q)
{
    for (struct attempt *a = attempt_next(q, NULL); a != NULL; a = attempt_next(q, a)) {
        if (a->undo_counted) {
            for (unsigned i = 0; i < q->n; i++) {
                a->slots[i].written = WRITE_NONE;
            }
            attempt_release_if_done(q, a);
            return;
        }
    }
}

/*
 * After a successful request, records which nodes did not confirm the lease, so that restore.c can repair
 * them later.
 */
static void record_missing_nodes(struct quorum *q, const struct attempt *a)
{
    uint32_t missing_nodes = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool holds = s->has_reply && s->result == QUORUM_OK && s->seen.token == a->claim.token;
        missing_nodes |= holds || s->repair_accepted || s->refill == REFILL_DONE ? 0 : UINT32_C(1) << i;
    }
    if (!a->won || a->round == 0 || (missing_nodes == 0 && q->n_under_replicated == 0)) {
        return; /* nothing to record: the attempt failed, reused another's result, or reached every node */
    }
    struct known_lease *lease = known_leases_find(q, &a->names);
    if (lease != NULL && lease->claim.token == a->claim.token && lease->missing_nodes != missing_nodes) {
        known_lease_set_missing(q, lease, missing_nodes);
    }
}

void attempt_release_if_done(struct quorum *q, struct attempt *a)
{
    if (a->request != NULL || a->is_queued || attempt_pending(q, a) > 0) {
        return;
    }
    if (!has_pending_undo(q, a)) {
        if (!a->is_finished) { /* defer the free, because a caller may be iterating over the attempts */
            record_missing_nodes(q, a);
            a->is_finished = true;
            a->queue_next = q->finished;
            q->finished = a;
        }
        return;
    }
    if (!a->undo_counted) {
        a->undo_counted = true;
        q->n_undos++;
        if (q->n_undos > q->options.undos_max) {
            forget_oldest_undo(q);
        }
    }
}

void attempt_send_pending_undos(struct quorum *q, unsigned node)
{
    struct attempt *next = NULL;
    for (struct attempt *a = attempt_next(q, NULL); a != NULL; a = next) {
        next = attempt_next(q, a);
        struct attempt_slot *s = &a->slots[node];
        if (s->in_flight || s->written == WRITE_NONE) {
            continue;
        }
        if (a->request == NULL) {
            a->ops->clean_up(q, a, s);
            attempt_release_if_done(q, a);
        } else if (attempt_phase(a) == PHASE_WAIT) {
            a->ops->send(q, a, s);
        }
    }
}

/* --- Sending --- */

struct quorum_command *attempt_command(struct attempt *a, struct attempt_slot *s, enum quorum_verb verb,
                                       struct mono deadline)
{
    assert(!s->in_flight);
    s->cmd = (struct quorum_command){
        .verb = verb,
        .node = s->cmd.node,
        .deadline = deadline,
        .names = &a->names,
        .term_ms = a->term_ms,
        .token = a->claim.token,
        .owner = a->claim.owner,
        .on_behalf = a->on_behalf,
        .priority = a->priority,
        .wall = a->wall,
        .user = NULL,
    };
    return &s->cmd;
}

void attempt_send_uncounted(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    HOLDS(q, I9, !s->in_flight);
    HOLDS(q, I4, node_usable(&q->nodes[s->cmd.node]));
    s->in_flight = true;
    q->hooks.send(q->hooks.arg, &s->cmd);
}

void attempt_send(struct quorum *q, struct attempt *a, struct attempt_slot *s)
{
    s->round = a->round;
    s->has_reply = false;
    s->was_recovering = node_state(&q->nodes[s->cmd.node]) == QUORUM_NODE_RECOVERING;
    attempt_send_uncounted(q, a, s);
}

static bool needs_command(const struct quorum *q, const struct attempt *a, const struct attempt_slot *s)
{
    return !s->in_flight && s->round < a->round && node_usable(&q->nodes[s->cmd.node]);
}

void attempt_start_round(struct quorum *q, struct attempt *a, enum phase phase)
{
    sm_move(&a->phase, phase);
    a->round++;
    a->sent_at = q->now.mono;
    for (unsigned i = 0; i < q->n; i++) {
        if (needs_command(q, a, &a->slots[i])) {
            a->ops->send(q, a, &a->slots[i]);
        }
    }
    if (attempt_pending(q, a) == 0) {
        a->ops->evaluate(q, a, NULL, NULL);
    }
}

void attempt_block(struct quorum *q, struct attempt *a, enum phase resume)
{
    a->resume = resume;
    sm_move(&a->phase, PHASE_BLOCKED);
    q->n_blocked++;
    a->is_blocked = true;
}

static void unblock(struct quorum *q, struct attempt *a)
{
    q->n_blocked -= a->is_blocked ? 1 : 0;
    a->is_blocked = false;
    a->awaits_term = false;
}

void attempt_unblock_all(struct quorum *q)
{
    struct attempt *next = NULL;
    for (struct attempt *a = attempt_next(q, NULL); a != NULL && q->n_blocked > 0; a = next) {
        next = attempt_next(q, a);
        if (attempt_phase(a) == PHASE_BLOCKED) {
            unblock(q, a);
            a->ops->start(q, a);
            attempt_release_if_done(q, a);
        }
    }
}

/* --- Replies and timers --- */

void attempt_reply(struct quorum *q, struct attempt *a, struct attempt_slot *s,
                   const struct quorum_reply *reply)
{
    struct node *node = &q->nodes[s->cmd.node];
    s->in_flight = false;
    if (reply->result == QUORUM_RECOVERING && !s->was_recovering) {
        node_suspect(q, node);
    }
    attempt_remember_reply(a, s, reply);
    if (s->cmd.verb == QUORUM_TERM) {
        holdoff_record_term(q, a, reply);
    } else {
        a->ops->record(q, a, s, reply);
    }
    s->repair_accepted = s->repair_accepted || (s->cmd.verb == QUORUM_REPAIR && reply->result == QUORUM_OK);
    if (a->won || (a->request == NULL && q->faults.undo_before_reply)) {
        s->written = WRITE_NONE;
    }
    /*
     * A failed undo is left for the next periodic poll to retry. Retrying immediately would loop on a server
     * that rejects writes.
     */
    bool undo_failed =
        (s->cmd.verb == QUORUM_UNDO || s->cmd.verb == QUORUM_UNDO_HANDOVER) && s->written != WRITE_NONE;
    if (a->request != NULL && !undo_failed && needs_command(q, a, s)) {
        a->ops->send(q, a, s);
    }
    if (a->awaits_term) {
        unblock(q, a);
        a->ops->start(q, a);
    } else if (a->request != NULL) {
        a->ops->evaluate(q, a, s->cmd.verb != QUORUM_TERM ? s : NULL, reply);
    } else if (!undo_failed && !s->in_flight && node_usable(node)) {
        a->ops->clean_up(q, a, s);
    }
    attempt_release_if_done(q, a);
}

void attempt_timer(struct quorum *q, struct attempt *a)
{
    if (a->request == NULL) {
        record_missing_nodes(q, a); /* the request succeeded, but a node has not replied within STALL_MS */
        return;
    }
    if (!mono_before(q->now.mono, a->deadline)) {
        a->ops->time_out(q, a);
    } else {
        wheel_start(&q->wheel, &a->timer, a->deadline);
        if (attempt_phase(a) == PHASE_WAIT) {
            a->ops->start(q, a);
        } else if (a->limited_round == a->round && !a->is_blocked) {
            attempt_retry_soon(q, a);
        }
    }
    attempt_release_if_done(q, a);
}

/* --- Counting replies --- */

bool attempt_is_unsent(const struct quorum *q, const struct attempt *a)
{
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        if (s->round != 0 && s->round == a->round && (!s->in_flight || s->cmd.sent)) {
            return false;
        }
    }
    return true;
}

unsigned attempt_pending(const struct quorum *q, const struct attempt *a)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += a->slots[i].in_flight ? 1 : 0;
    }
    return n;
}

unsigned attempt_count(const struct quorum *q, const struct attempt *a, enum quorum_result result)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        n += slot_is_current(a, &a->slots[i]) && a->slots[i].result == result ? 1 : 0;
    }
    return n;
}

uint64_t attempt_hash_name(const struct quorum *q, struct str name)
{
    uint64_t hash = str_hash(name, q->seed);
    return hash != 0 ? hash : 1;
}

unsigned attempt_count_same_name(const struct quorum *q, const struct attempt *a,
                                 const struct attempt_slot *s, unsigned *same_token)
{
    unsigned names = 0;
    *same_token = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *other = &a->slots[i];
        if (slot_is_current(a, other) && other->result == s->result && other->name_hash == s->name_hash) {
            names++;
            *same_token += other->seen.token == s->seen.token ? 1 : 0;
        }
    }
    return names;
}

void attempt_retry_after(struct quorum *q, struct attempt *a, int64_t delay_us)
{
    wheel_start(&q->wheel, &a->timer, mono_min(mono_add_us(q->now.mono, delay_us), a->deadline));
    attempt_start_round(q, a, PHASE_WAIT);
}

void attempt_retry_soon(struct quorum *q, struct attempt *a)
{
    a->rereads++;
    attempt_retry_after(q, a, REREAD_DELAY_US * (int64_t)a->rereads);
}

void attempt_limit_round(struct quorum *q, struct attempt *a)
{
    a->limited_round = a->round;
    struct mono limit = mono_add_ms(q->now.mono, ROUND_LIMIT_MS * (int64_t)a->rereads);
    wheel_start(&q->wheel, &a->timer, mono_min(limit, a->deadline));
}

/* --- Completing the request --- */

/*
 * Copies the first request's result to the identical requests that were coalesced with it. The leader's name
 * can point into the first request, which may be freed before the others. Each request whose candidate is the
 * leader therefore uses its own copy of the name.
 */
static void share_result(struct election_request *first)
{
    for (struct election_request *r = first->next; r != NULL; r = r->next) {
        r->elected = first->elected;
        r->lease = first->lease;
        if (str_eq(r->lease.leader, r->candidate)) {
            r->lease.leader = r->candidate;
        }
    }
}

/*
 * Chooses the error message for a failed request. If there is no quorum, returns the explanation for that,
 * since `reason` (such as a timeout) is then only a symptom. Otherwise returns `reason`.
 */
static const char *root_cause(const struct quorum *q, const char *reason)
{
    bool no_quorum = q->rejecting || node_count(q, QUORUM_NODE_READY) < q->majority ||
                     mono_before(q->now.mono, q->migrating_until);
    const char *cause = no_quorum && q->hooks.explain != NULL ? q->hooks.explain(q->hooks.arg) : NULL;
    return cause != NULL ? cause : reason;
}

void attempt_complete(struct quorum *q, struct attempt *a, enum err err, const char *reason)
{
    struct election_request *request = a->request;
    HOLDS(q, I25, request != NULL);
    struct quorum_node_report nodes[QUORUM_NODES_MAX];
    bool reports_nodes = false;
    if (err == EA_UNAVAILABLE && reason != NULL) {
        const char *cause = root_cause(q, reason);
        /* The explanation for a missing quorum is complete if there is no other node or no command was sent. */
        bool is_explained = cause != reason && (q->n == 1 || a->round == 0);
        reports_nodes = q->hooks.failed != NULL && !is_explained && !q->stopped && a->ops != &restore_ops;
        attempt_describe_nodes(q, a, nodes);
        reason = cause;
    }
    coalesce_close(q, a);
    share_result(request);
    a->request = NULL;
    a->names.metadata = STR("");
    wheel_stop(&q->wheel, &a->timer);
    unblock(q, a);
    sm_move(&a->phase, PHASE_DONE);
    while (request != NULL) { /* complete the request and all that were coalesced with it */
        struct election_request *next = request->next;
        request->err = err;
        request->reason = str_of(reason);
        if (reports_nodes) {
            q->hooks.failed(q->hooks.arg, request, nodes);
        }
        /*
         * If a read fails during a hold-off, report the hold-off in its result. Clients read before their
         * first campaign, and must be able to distinguish a hold-off from an outage.
         */
        if (err == EA_UNAVAILABLE && (request->op == OP_GET || request->op == OP_INFO) &&
            holdoff_is_active(q)) {
            election_request_block(request, BLOCK_HOLD_OFF, mono_add_ms(q->now.mono, holdoff_left_ms(q)));
        }
        request->decided = q->now.mono;
        QUEUE_PUSH(&q->completed, request, next);
        request = next;
    }
    for (unsigned i = 0; i < q->n; i++) {
        struct attempt_slot *s = &a->slots[i];
        if (!s->in_flight && node_usable(&q->nodes[i])) {
            a->ops->clean_up(q, a, s);
        }
    }
}

void attempt_fail(struct quorum *q, struct attempt *a, enum err err, const char *reason)
{
    a->request->elected = false;
    a->request->lease = (struct election_lease){0};
    attempt_complete(q, a, err, reason);
}

void attempt_fail_held(struct quorum *q, struct attempt *a, struct str leader, uint64_t token)
{
    a->request->elected = false;
    a->request->lease = (struct election_lease){.leader = leader, .token = token};
    attempt_complete(q, a, EA_HELD, NULL);
}

/*
 * Counts the nodes on which this attempt has written or renewed a lease with this token. attempt_win() uses
 * the count to double-check the majority before a lease is granted.
 */
static unsigned count_holders(const struct quorum *q, const struct attempt *a, uint64_t token)
{
    unsigned n = 0;
    for (unsigned i = 0; i < q->n; i++) {
        const struct attempt_slot *s = &a->slots[i];
        bool holds = slot_is_current(a, s) && s->result == QUORUM_OK && s->seen.token == token &&
                     quorum_owner_equal(s->seen.owner, a->claim.owner);
        n += holds || s->refill == REFILL_DONE ? 1 : 0;
    }
    return n;
}

void attempt_win(struct quorum *q, struct attempt *a, uint64_t token)
{
    assert(token > 0 && token < HLC_LIMIT);
    struct election_request *request = a->request;
    assert(request != NULL && !a->won); /* I25: a request completes only once */
    /*
     * A majority must hold the token (I2, I3). An attempt with round == 0 sent no commands and reuses another
     * attempt's result, so it is exempt.
     */
    HOLDS(q, I2, a->round == 0 || count_holders(q, a, token) >= q->majority);
    HOLDS(q, I6, mono_before(q->now.mono, a->valid_until));
    HOLDS(q, I7, request->op != OP_CAMPAIGN || token > a->resigned_token || attempt_tried(a, token));
    a->won = true;
    a->claim.token = token;
    for (unsigned i = 0; i < q->n; i++) {
        a->slots[i].written = WRITE_NONE; /* I10: a lease that a majority holds is never undone */
    }
    request->elected = request->op == OP_CAMPAIGN;
    request->lease = (struct election_lease){
        .leader = request->candidate,
        .token = token,
        .version = {.at = a->claim.owner.clock, .by = a->claim.owner.agent},
        .replaced = {.at = a->replaced.clock, .by = a->replaced.agent},
        .expires = mono_add_ms(a->started_at, a->term_ms),
        .term_ms = a->term_ms,
        .elected_at = {(int64_t)token}, /* an estimate: a token is roughly a timestamp in us */
        .renewed_at = q->now.wall,
    };
    q->recent_term_ms = max_i64(q->recent_term_ms, a->term_ms);
    known_leases_put(q, &a->names, a->claim, a->valid_until);
    attempt_complete(q, a, EA_OK, NULL);
    if (attempt_pending(q, a) > 0) {
        wheel_start(&q->wheel, &a->timer, mono_add_ms(q->now.mono, STALL_MS));
    }
}
