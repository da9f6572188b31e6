/* A quorum object and the servers that are its nodes: see state.h. */
#include "store/redis/worker/state.h"

#include "base/mem.h"

/* In cluster mode there may be a quorum for each of 16384 slots, each with few elections. */
#define CLUSTER_RUNNING 65536
#define CLUSTER_UNDOS   4096

/* A slot that nobody uses costs nothing: its quorum is freed, and made anew at its next use. One that still has to bring
 * nodes back is looked at now and then. */
#define UNUSED_MS      INT64_C(60000) /* longer than any request takes */
#define UNUSED_POLL_MS INT64_C(10000)

/* --- the quorum's hooks --- */

static void send_command(void *arg, struct quorum_command *command)
{
    struct redis_group *group = arg;
    struct redis_seat *seat = &group->seats[command->node];
    command->user = seat;
    if (seat->arriving && command->names != NULL) {
        redirect_hold(seat, command, 0);
    } else if (seat->server != NULL && !seat->arriving) {
        server_queue(seat->server, command);
    } else {
        queue_put(&group->homeless, command);
        group_touch(group);
    }
}

static void event(void *arg, const struct election_event *event)
{
    struct redis_group *group = arg;
    const struct store_options *options = &group->worker->store->options;
    if (event->action == ACTION_RESIGNED) {
        redis_counts_ended(&group->worker->tally, redis_hash(event->kind, event->election));
    }
    bool watched = atomic_load_explicit(&group->worker->store->watched, memory_order_relaxed);
    if (options->on_event != NULL && !watched) {
        options->on_event(options->user, group->worker->index, event);
    }
}

static void lost(void *arg, const struct quorum_names *names, int32_t priority)
{
    redis_candidates_add(arg, names, priority);
}

static void node(void *arg, unsigned index, enum quorum_node_state state, const char *reason)
{
    struct redis_group *group = arg;
    group->seats[index].state = state;
    health_group_node(group, index, state, reason);
}

static const char *explain(void *arg)
{
    const struct redis_group *group = arg;
    return health_explain(group->worker);
}

/* --- calls into the quorum --- */

void group_touch(struct redis_group *group)
{
    loop_at_end(group->worker->loop, LOOP_STAGE_STORE, &group->settle);
}

static void use(struct redis_group *group, int64_t term_ms)
{
    const struct redis_worker *worker = group->worker;
    if (worker->clusters == NULL) {
        return; /* it is never freed */
    }
    int64_t ms = UNUSED_MS + worker->store->redis.operation_timeout_ms + term_ms;
    struct mono until = mono_add_ms(loop_now(worker->loop), ms);
    group->used_until = mono_before(group->used_until, until) ? until : group->used_until;
}

/* The first slot's says whether a quorum can be had at all, and stays. */
static bool is_unused(const struct redis_group *group)
{
    return group->worker->clusters != NULL && group->index != 0 &&
           mono_before(group->used_until, loop_now(group->worker->loop));
}

void group_submit(struct redis_group *group, struct election_request *request)
{
    use(group, request->term_ms);
    quorum_submit(group->quorum, redis_now(group->worker), request);
    group_touch(group);
}

void group_reply(struct redis_seat *seat, struct quorum_command *command, const struct quorum_reply *reply)
{
    quorum_reply(seat->group->quorum, redis_now(seat->group->worker), command, reply);
    group_touch(seat->group);
}

bool group_is_new(const struct redis_group *group)
{
    const struct redis_worker *worker = group->worker;
    int64_t age_ms = mono_sub(loop_now(worker->loop), group->made_at) / 1000;
    return !group->was_up && age_ms < worker->store->redis.operation_timeout_ms;
}

/* What was no news while it was new. */
static void tell_slow_start(struct redis_group *group)
{
    for (unsigned i = 0; i < group->worker->store->n_nodes; i++) {
        if (group->seats[i].state == QUORUM_NODE_RECOVERING) {
            health_group_node(group, i, QUORUM_NODE_RECOVERING, quorum_reason_recovering);
        }
    }
}

static void fire(struct loop *loop, struct loop_timer *timer)
{
    struct redis_group *group = CONTAINER_OF(timer, struct redis_group, timer);
    group->timer_at = MONO_NEVER;
    group->fired_at = loop_now(loop);
    quorum_timer(group->quorum, redis_now(group->worker));
    if (group->worker->clusters != NULL && group->index != 0 && !group->was_up && !group_is_new(group)) {
        tell_slow_start(group);
    }
    redis_counts_sweep(&group->worker->tally, loop_now(loop));
    group_touch(group);
}

static void drop_homeless(struct redis_group *group)
{
    struct quorum_command *command = queue_take(&group->homeless);
    while (command != NULL) {
        struct quorum_command *next = command->next;
        group_reply(command->user, command, &(struct quorum_reply){.answer = QUORUM_DROPPED});
        command = next;
    }
}

bool group_forget(struct redis_seat *seat, struct redis_queue *queue)
{
    struct quorum_command *command = queue_take(queue);
    bool any = false;
    while (command != NULL) {
        struct quorum_command *next = command->next;
        if (command->user == seat) {
            any = true;
            group_reply(seat, command, &(struct quorum_reply){.answer = QUORUM_DROPPED, .left_ms = -1});
        } else {
            queue_put(queue, command);
        }
        command = next;
    }
    return any;
}

/* Nothing is under way or owed, no seat is on its way anywhere; and what a recovering node waits for is known to the
 * group alone. */
static bool is_at_rest(const struct redis_group *group)
{
    if (!quorum_idle(group->quorum) || group->homeless.first != NULL) {
        return false;
    }
    for (size_t i = 0; i < group->worker->store->n_nodes; i++) {
        const struct redis_seat *seat = &group->seats[i];
        bool coming = seat->state == QUORUM_NODE_CHECKING || seat->state == QUORUM_NODE_RECOVERING;
        if (coming || seat->arriving || seat->held.first != NULL) {
            return false;
        }
    }
    return true;
}

static void leave_server(struct redis_seat *seat)
{
    struct redis_seat **at = &seat->server->seats;
    while (*at != seat) {
        at = &(*at)->next;
    }
    *at = seat->next;
    seat->server = NULL;
}

static void retire(struct redis_group *group)
{
    struct redis_worker *worker = group->worker;
    for (size_t i = 0; i < worker->store->n_nodes; i++) {
        if (group->seats[i].server != NULL) {
            leave_server(&group->seats[i]);
        }
    }
    worker->groups_waited_for -= group->was_up && !group->is_up;
    worker->groups[group->index] = NULL;
    group_free(group);
    health_worker(worker);
}

static void plan_timer(struct redis_group *group, bool unused)
{
    struct mono next = quorum_next(group->quorum);
    struct mono rarely = mono_add_ms(group->fired_at, UNUSED_POLL_MS);
    next = unused && mono_before(next, rarely) ? rarely : next;
    if (next.us != group->timer_at.us) {
        group->timer_at = next;
        loop_timer_start(group->worker->loop, &group->timer, next); /* MONO_NEVER stops it */
    }
}

/* For the metrics: what has changed since the last turn. An unsigned difference takes away, too. */
static void tell_counts(struct redis_group *group, uint64_t claims_low, uint64_t undos, uint64_t thin)
{
    struct redis_store *store = group->worker->store;
    if (thin != group->told_thin) {
        atomic_fetch_add_explicit(&store->thin, thin - group->told_thin, memory_order_relaxed);
        group->told_thin = thin;
    }
    if (claims_low != group->told_claims_low) {
        atomic_fetch_add_explicit(&store->claims_low, claims_low - group->told_claims_low,
                                  memory_order_relaxed);
        group->told_claims_low = claims_low;
    }
    if (undos != group->told_undos) {
        atomic_fetch_add_explicit(&store->undos, undos - group->told_undos, memory_order_relaxed);
        group->told_undos = undos;
    }
}

/* The lane tells of the group that takes longest. */
static void tell_wait(struct redis_group *group, int64_t wait_ms)
{
    struct redis_worker *worker = group->worker;
    int64_t at = wait_ms > 0 ? loop_now(worker->loop).us + wait_ms * 1000 : 0;
    if (worker->recovering == group || at > atomic_load_explicit(&worker->counts_at, memory_order_relaxed)) {
        atomic_store_explicit(&worker->counts_at, at, memory_order_relaxed);
        worker->recovering = at > 0 ? group : NULL;
    }
}

/* True if a majority can be counted on. Where one is ready and refuses what elections need, requests are told so. */
static bool weigh(struct redis_group *group, const struct quorum_status *status)
{
    struct redis_worker *worker = group->worker;
    unsigned refusing = 0;
    for (size_t i = 0; i < worker->store->n_nodes; i++) {
        const struct redis_seat *seat = &group->seats[i];
        bool serves = seat->state == QUORUM_NODE_READY || status->holding_off;
        refusing += serves && seat->server != NULL && seat->server->refuses;
    }
    /* The agent stays ready during a hold-off, so that load balancers still deliver renewals. */
    unsigned serving = status->holding_off ? 1 : status->ready;
    bool up = serving >= status->quorum + refusing;
    quorum_set_rejecting(group->quorum, !up && serving >= status->quorum);
    return up;
}

static void settle(struct loop *loop, struct loop_task *task)
{
    struct redis_group *group = CONTAINER_OF(task, struct redis_group, settle);
    struct quorum_status status;
    drop_homeless(group);
    redis_candidates_flush(group);
    bool unused = is_unused(group);
    if (unused && is_at_rest(group)) {
        retire(group);
        return;
    }
    plan_timer(group, unused);
    quorum_status(group->quorum, &status);
    tell_counts(group, status.claims_low, status.undos, status.thin);
    tell_wait(group, status.wait_ms);
    bool up = weigh(group, &status);
    if (up != group->is_up) {
        group->is_up = up;
        group->worker->groups_waited_for += !up;
        group->worker->groups_waited_for -= up && group->was_up;
        group->was_up = true;
        health_worker(group->worker);
    }
}

/* --- seats --- */

void seat_up(struct redis_seat *seat)
{
    struct redis_group *group = seat->group;
    const struct redis_store *store = group->worker->store;
    const struct redis_conn *conn = &seat->server->conn;
    wire_node_init(&seat->wire, conn->edition, &conn->hello,
                   store->slot_tags != NULL ? store->slot_tags[group->index] : 0);
    bool fit = conn->hello.master && (!conn->hello.evicts || store->redis.allow_eviction);
    if (seat->arriving && (!fit || seat->state == QUORUM_NODE_UNFIT)) {
        seat_down(seat);
    }
    if (seat->arriving) {
        seat->arriving = false;
        quorum_node_moved(group->quorum, redis_now(group->worker), seat->node, &conn->hello);
    } else {
        seat->up = true;
        quorum_node_up(group->quorum, redis_now(group->worker), seat->node, &conn->hello);
    }
    group_touch(group);
}

void seat_renewed(struct redis_seat *seat)
{
    struct redis_group *group = seat->group;
    if (seat->up && !seat->arriving) {
        quorum_node_renewed(group->quorum, redis_now(group->worker), seat->node, &seat->server->conn.hello);
        group_touch(group);
    }
}

void seat_down(struct redis_seat *seat)
{
    if (seat->up) {
        redirect_recall(seat);
        seat->up = false;
        seat->arriving = false;
        quorum_node_down(seat->group->quorum, redis_now(seat->group->worker), seat->node);
        group_touch(seat->group);
    }
}

void seat_move(struct redis_seat *seat, struct redis_server *server)
{
    if (seat->server == server) {
        return;
    }
    if (server == NULL) {
        seat_down(seat);
    }
    if (seat->server != NULL) {
        leave_server(seat);
    }
    seat->server = server;
    if (server != NULL) {
        seat->next = server->seats;
        server->seats = seat;
        if (seat->up) {                  /* in a moment, and not within an answer of the old server */
            conn_recheck(&server->conn); /* it may have been a replica until now */
            seat->arriving = true;
            loop_timer_start(seat->group->worker->loop, &seat->retry, loop_now(seat->group->worker->loop));
        } else if (conn_is_ready(&server->conn)) {
            seat_up(seat);
        }
    }
}

/* --- life --- */

struct redis_group *group_new(struct redis_worker *worker, unsigned index)
{
    const struct redis_store *store = worker->store;
    struct redis_group *group = mem_zalloc(sizeof *group + store->n_nodes * sizeof group->seats[0]);
    bool small = store->redis.mode == REDIS_CLUSTER;
    group->worker = worker;
    group->index = index;
    group->timer.fire = fire;
    group->timer_at = MONO_NEVER;
    group->made_at = loop_now(worker->loop);
    group->settle.run = settle;
    queue_init(&group->homeless);
    for (unsigned i = 0; i < store->n_nodes; i++) {
        group->seats[i] = (struct redis_seat){.group = group, .node = i};
        redirect_init(&group->seats[i]);
    }
    struct quorum_options options = {
        .nodes = (unsigned)store->n_nodes,
        .agent = worker->agent,
        .seed = rng_next(loop_rng(worker->loop)),
        .operation_timeout_ms = store->redis.operation_timeout_ms,
        .max_term_ms = store->options.max_term_ms,
        .holdoff_ms = store->redis.holdoff_ms,
        .allow_eviction = store->redis.allow_eviction,
        .shared = store->keys.layout != REDIS_FLAT,
        .running_max = small ? CLUSTER_RUNNING : 0,
        .undos_max = small ? CLUSTER_UNDOS : 0,
        .hooks = {.send = send_command,
                  .event = event,
                  .lost = worker->losers != NULL ? lost : NULL,
                  .node = node,
                  .explain = explain,
                  .arg = group},
    };
    group->quorum = quorum_new(&options, redis_now(worker));
    group_touch(group);
    return group;
}

void group_free(struct redis_group *group)
{
    loop_timer_stop(group->worker->loop, &group->timer);
    for (size_t i = 0; i < group->worker->store->n_nodes; i++) {
        loop_timer_stop(group->worker->loop, &group->seats[i].retry);
    }
    tell_counts(group, group->told_claims_low, 0, 0);
    tell_wait(group, 0);
    quorum_free(group->quorum);
    buf_fini(&group->lost_keys);
    buf_fini(&group->lost_members);
    mem_free(group);
}

struct redis_group *group_of(struct redis_worker *worker, struct str kind, struct str election)
{
    struct redis_store *store = worker->store;
    if (store->redis.mode != REDIS_CLUSTER) {
        return worker
            ->groups[store->shards == 1 ? 0 : redis_shard_of(&store->keys, kind, election, store->shards)];
    }
    unsigned slot = redis_slot_of(&store->keys, kind, election);
    if (worker->groups[slot] == NULL) {
        struct redis_group *group = group_new(worker, slot);
        worker->groups[slot] = group;
        for (unsigned i = 0; i < store->n_nodes; i++) {
            seat_move(&group->seats[i], worker_server(worker, i, slot));
        }
    }
    use(worker->groups[slot], 0);
    return worker->groups[slot];
}
