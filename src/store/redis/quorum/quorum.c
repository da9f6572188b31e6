/*
 * The entry points of the quorum (quorum.h). They dispatch requests, replies and timers, and run the
 * completion callbacks.
 */
#include "store/redis/quorum/quorum.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/fatal.h"
#include "store/redis/quorum/internal.h"

#define UNDOS_DEFAULT 65536

void quorum_fail(const struct quorum *q, const char *message)
{
    if (q->faults.broken != NULL) {
        if (*q->faults.broken == NULL) {
            *q->faults.broken = message;
        }
        return;
    }
    /* stopping is safe, because the leases expire; continuing could elect two leaders */
    fatal_error("quorum invariant violated: %s", message);
}

bool quorum_observe(struct quorum *q, uint64_t value)
{
    return hlc_observe(&q->hlc, value);
}

bool quorum_is_in_range(uint64_t value)
{
    return value < HLC_SEEN_LIMIT;
}

bool quorum_is_plausible_token(const struct quorum *q, uint64_t token)
{
    uint64_t wall = (uint64_t)max_i64(q->now.wall.us, 0);
    return token <= wall + (uint64_t)QUORUM_CLIENT_TOKEN_AHEAD_US;
}

uint64_t quorum_clock_next(struct quorum *q)
{
    return hlc_next(&q->hlc, q->now.wall);
}

struct quorum_owner quorum_owner_new(struct quorum *q)
{
    uint64_t clock = q->faults.owner_clock_frozen ? 1 : quorum_clock_next(q);
    /*
     * I3: the hybrid clock has advanced past every operation ID read from the nodes. The new ID must use the
     * clock's latest value, so that it is higher than all of them.
     */
    HOLDS(q, I3, clock == 0 || clock == q->hlc.last);
    return clock != 0 ? (struct quorum_owner){clock, q->options.agent} : (struct quorum_owner){0};
}

struct quorum *quorum_new(const struct quorum_options *options, struct quorum_now now)
{
    assert(options->nodes >= 1 && options->nodes <= QUORUM_NODES_MAX && options->agent != 0);
    assert(options->operation_timeout_ms > 0 && options->max_term_ms > 0 && options->hooks.send != NULL);
    struct quorum *q = mem_zalloc(sizeof(*q));
    q->options = *options;
    q->options.undos_max = options->undos_max != 0 ? options->undos_max : UNDOS_DEFAULT;
    q->n = options->nodes;
    q->majority = q->n / 2 + 1;
    q->recovery_quorum = q->n - q->majority + 1;
    q->now = now;
    q->hooks = options->hooks;
    rng_seed(&q->rng, options->seed);
    q->seed = rng_next(&q->rng);
    wheel_init(&q->wheel, now.mono);
    attempts_init(q);
    map_init(&q->queue_heads);
    map_init(&q->coalescable);
    list_init(&q->restores);
    /*
     * Each node's poll_number starts at 0. Start at 1, so that no node appears to have replied to the current
     * poll.
     */
    q->poll_number = 1;
    known_leases_init(q);
    for (unsigned i = 0; i < q->n; i++) {
        node_init(q, i);
    }
    return q;
}

void quorum_free(struct quorum *q)
{
    if (q == NULL) {
        return;
    }
    while (!list_is_empty(&q->attempts)) {
        attempt_free(q, attempt_next(q, NULL));
    }
    map_fini(&q->queue_heads);
    map_fini(&q->coalescable);
    slab_fini(&q->small_attempts);
    slab_fini(&q->large_attempts);
    restores_fini(q);
    resync_fini(q);
    known_leases_fini(q);
    mem_free(q);
}

void quorum_set_faults(struct quorum *q, const struct quorum_faults *faults)
{
    q->faults = *faults;
}

/* --- Work that is deferred to the end of each call --- */

static void start_queued_campaigns(struct quorum *q)
{
    while (q->startable.head != NULL) {
        struct attempt *a = q->startable.head;
        QUEUE_REMOVE_HEAD(&q->startable, queue_next);
        a->queue_next = NULL;
        a->is_queued = false;
        if (a->request != NULL) {
            a->ops->start(q, a);
        }
        attempt_release_if_done(q, a);
    }
}

static void free_finished(struct quorum *q)
{
    while (q->finished != NULL) {
        struct attempt *a = q->finished;
        q->finished = a->queue_next;
        attempt_free(q, a);
    }
}

/*
 * Starts the campaigns that have reached the head of their queue, and runs the callbacks of completed
 * requests. A callback may call the quorum again. The nested call then leaves this work to the outer one.
 */
static void leave_call(struct quorum *q)
{
    if (q->is_completing) {
        return;
    }
    q->is_completing = true;
    start_queued_campaigns(q);
    while (q->completed.head != NULL) {
        struct election_request *request = q->completed.head;
        QUEUE_REMOVE_HEAD(&q->completed, next);
        request->next = NULL;
        request->done(request);
        start_queued_campaigns(q);
    }
    free_finished(q);
    q->is_completing = false;
}

static void enter_call(struct quorum *q, struct quorum_now now)
{
    assert(!mono_before(now.mono, q->now.mono));
    q->now = now;
}

/* --- Requests --- */

static void reject(struct quorum *q, struct election_request *request, const char *reason)
{
    HOLDS(q, I25, request->next == NULL);
    request->err = EA_UNAVAILABLE;
    request->reason = str_of(reason);
    request->elected = false;
    request->lease = (struct election_lease){0};
    request->decided = q->now.mono;
    QUEUE_PUSH(&q->completed, request, next);
}

static const struct attempt_ops *ops_of(enum election_op op)
{
    switch (op) {
    case OP_CAMPAIGN:
        return &campaign_ops;
    case OP_RENEW:
        return &renew_ops;
    case OP_RESIGN:
        return &resign_ops;
    case OP_HANDOVER:
        return &handover_ops;
    case OP_GET:
    case OP_INFO:
        return &read_ops;
    default:
        return NULL;
    }
}

static void submit(struct quorum *q, struct election_request *request)
{
    const struct attempt_ops *ops = ops_of(request->op);
    assert(ops != NULL && request->done != NULL);
    request->next = NULL;
    if (q->stopped) {
        reject(q, request, "the store is shutting down");
        return;
    }
    /* A request whose deadline has passed must not change anything (S5 in core/DESIGN.md). */
    if (!mono_before(mono_add_us(q->now.mono, QUORUM_TIMER_US), request->deadline)) {
        reject(q, request, "deadline expired before the request was sent to Redis");
        return;
    }
    bool is_coalescable = ops == &read_ops || ops == &renew_ops;
    if (is_coalescable && coalesce_request(q, request)) {
        return;
    }
    struct attempt *a = attempt_new(q, request, ops);
    if (ops == &campaign_ops) {
        campaign_queue_enter(q, a);
        return;
    }
    if (is_coalescable) {
        coalesce_open(q, a);
    }
    ops->start(q, a);
    attempt_release_if_done(q, a);
}

void quorum_submit(struct quorum *q, struct quorum_now now, struct election_request *request)
{
    enter_call(q, now);
    submit(q, request);
    leave_call(q);
}

/* --- Nodes --- */

void quorum_reply(struct quorum *q, struct quorum_now now, struct quorum_command *command,
                  const struct quorum_reply *reply)
{
    enter_call(q, now);
    assert(command->node < q->n && reply->result < QUORUM_RESULT_COUNT);
    struct node *node = &q->nodes[command->node];
    if (command == &node->cmd) {
        node_reply(q, node, reply);
    } else {
        struct attempt_slot *s = CONTAINER_OF(command, struct attempt_slot, cmd);
        struct attempt_slot *first = s - command->node;
        struct attempt *a = CONTAINER_OF(first, struct attempt, slots[0]);
        assert(s->in_flight);
        attempt_reply(q, a, s, reply);
    }
    leave_call(q);
}

void quorum_node_up(struct quorum *q, struct quorum_now now, unsigned index, const struct quorum_hello *hello)
{
    enter_call(q, now);
    assert(index < q->n);
    node_up(q, &q->nodes[index], hello);
    leave_call(q);
}

void quorum_node_moved(struct quorum *q, struct quorum_now now, unsigned index,
                       const struct quorum_hello *hello)
{
    enter_call(q, now);
    assert(index < q->n);
    node_moved(q, &q->nodes[index], hello);
    leave_call(q);
}

void quorum_node_update_replication_id(struct quorum *q, struct quorum_now now, unsigned index,
                                       const struct quorum_hello *hello)
{
    enter_call(q, now);
    struct node *node = &q->nodes[index];
    assert(index < q->n && hello->never_promoted && strcmp(node->hello.run_id, hello->run_id) == 0);
    node->hello = *hello;
    leave_call(q);
}

void quorum_node_down(struct quorum *q, struct quorum_now now, unsigned index)
{
    enter_call(q, now);
    assert(index < q->n);
    node_down(q, &q->nodes[index]);
    leave_call(q);
}

/* --- Timers and shutdown --- */

void quorum_set_rejecting(struct quorum *q, bool rejecting)
{
    q->rejecting = rejecting;
}

void quorum_note_migration(struct quorum *q, struct mono now)
{
    q->migrating_until = mono_add_ms(now, q->options.operation_timeout_ms);
}

void quorum_timer(struct quorum *q, struct quorum_now now)
{
    enter_call(q, now);
    struct wheel_entry *entry = NULL;
    while ((entry = wheel_pop(&q->wheel, now.mono)) != NULL) {
        if (entry == &q->poll_timer) {
            node_poll(q);
        } else {
            attempt_timer(q, CONTAINER_OF(entry, struct attempt, timer));
        }
    }
    leave_call(q);
}

struct mono quorum_next_timer(const struct quorum *q)
{
    return wheel_next(&q->wheel);
}

void quorum_stop(struct quorum *q, struct quorum_now now)
{
    enter_call(q, now);
    q->stopped = true;
    for (struct attempt *a = attempt_next(q, NULL); a != NULL; a = attempt_next(q, a)) {
        if (a->request != NULL) {
            a->ops->time_out(q, a);
            attempt_release_if_done(q, a);
        }
    }
    leave_call(q);
}

bool quorum_idle(const struct quorum *q)
{
    bool in_flight = false;
    for (unsigned i = 0; i < q->n; i++) {
        in_flight = in_flight || q->nodes[i].in_flight;
    }
    return q->n_attempts == 0 && q->completed.head == NULL && !in_flight;
}

/* --- Status --- */

void quorum_status(const struct quorum *q, struct quorum_status *out)
{
    *out = (struct quorum_status){
        .nodes = q->n,
        .ready = node_count(q, QUORUM_NODE_READY),
        .recovering = node_count(q, QUORUM_NODE_RECOVERING),
        .quorum = q->majority,
        .memory_was_lost = q->memory_was_lost,
        .attempts = q->n_attempts,
        .undos = q->n_undos,
        .retries = q->retries,
        .claims_low = q->claims_low,
        .repairs = q->repairs,
        .under_replicated = q->n_under_replicated,
        .holding_off = holdoff_is_active(q),
        .wait_ms =
            mono_before(q->now.mono, q->holdoff_until) ? mono_sub(q->holdoff_until, q->now.mono) / 1000 : 0,
    };
    for (unsigned i = 0; i < q->n; i++) {
        int64_t wait_ms = delay_left_ms(q, &q->nodes[i]);
        out->wait_ms = max_i64(out->wait_ms, wait_ms);
    }
}

enum quorum_node_state quorum_node_state(const struct quorum *q, unsigned node)
{
    assert(node < q->n);
    return node_state(&q->nodes[node]);
}
