/*
 * Connects one instance of the quorum protocol to its servers, its timer and the store's status. See group.h.
 */

#include "store/redis/worker/group.h"
#include "base/mem.h"
#include "store/redis/worker/copy.h"
#include "store/redis/worker/failure_report.h"
#include "store/redis/worker/health.h"
#include "store/redis/worker/recovery_log.h"

/*
 * The maximum numbers of remembered leases and pending rollbacks per quorum in cluster mode. They are lower
 * than the defaults, because each of the 16,384 slots can have its own quorum.
 */
#define CLUSTER_KNOWN_LEASES 65536
#define CLUSTER_UNDOS        4096

/*
 * How long a cluster slot's group must be unused before it is freed. This is longer than any request takes.
 * The group is created again at the slot's next use.
 */
#define UNUSED_MS INT64_C(60000)
/* How often an unused group polls its nodes if it cannot be freed yet, for example during a recovery. */
#define UNUSED_POLL_MS INT64_C(10000)

/* --- Callbacks from the quorum --- */

static void send_command(void *arg, struct quorum_command *command)
{
    struct redis_group *group = arg;
    struct redis_member *member = &group->members[command->node];
    command->user = member;
    if (member->moving && command->names != NULL) {
        redirect_hold(member, command, 0);
    } else if (member->server != NULL && !member->moving) {
        server_queue(member->server, command);
    } else {
        queue_put(&group->unrouted, command);
        group_schedule_update(group);
    }
}

static void event(void *arg, const struct election_event *event)
{
    struct redis_group *group = arg;
    const struct store_options *options = &group->worker->store->options;
    if (event->action == ACTION_RESIGNED) {
        redis_counts_remove(&group->worker->counts, redis_hash(event->kind, event->election));
    }
    bool watched = atomic_load_explicit(&group->worker->store->events_subscribed, memory_order_relaxed);
    if (options->on_event != NULL && !watched) {
        options->on_event(options->user, group->worker->index, event);
    }
}

static void lost(void *arg, const struct quorum_names *names, int32_t priority)
{
    struct redis_group *group = arg;
    group->worker->store->hooks.campaign_lost(group, names, priority);
}

static void node(void *arg, unsigned index, enum quorum_node_state state, const char *reason)
{
    struct redis_group *group = arg;
    group->members[index].state = state;
    group->members[index].wire.is_checked = state == QUORUM_NODE_READY || state == QUORUM_NODE_RECOVERING;
    size_t n_nodes = group->worker->store->deployment.n_nodes;
    size_t recovering = 0;
    for (size_t i = 0; i < n_nodes; i++) {
        recovering += group->members[i].state == QUORUM_NODE_RECOVERING;
    }
    group->had_joint_recovery = group->had_joint_recovery || recovering > n_nodes / 2;
    health_report_member(group, index, state, reason);
}

static bool copy_data(void *arg, unsigned index, const struct quorum_copy *copy)
{
    const struct redis_group *group = arg;
    return copy_advance(group->members[index].server, copy);
}

static void holdoff(void *arg, int64_t start_ms, int64_t wait_ms, const char *reason)
{
    health_report_holdoff(arg, start_ms, wait_ms, reason);
}

static const char *explain(void *arg)
{
    const struct redis_group *group = arg;
    return health_explain_group(group);
}

/* --- Calls into the quorum --- */

void group_schedule_update(struct redis_group *group)
{
    loop_at_end(group->worker->loop, LOOP_STAGE_STORE, &group->update);
}

static void mark_used(struct redis_group *group, int64_t term_ms)
{
    const struct redis_worker *worker = group->worker;
    if (worker->clusters == NULL) {
        return; /* groups are freed only in cluster mode */
    }
    int64_t ms = UNUSED_MS + worker->store->redis.operation_timeout_ms + term_ms;
    struct mono until = mono_add_ms(loop_now(worker->loop), ms);
    if (mono_before(group->used_until, until)) {
        group->used_until = until;
    }
}

bool group_is_permanent(const struct redis_group *group)
{
    return group->worker->clusters == NULL || group->index == 0 || group == group->worker->own_group;
}

/* Returns true if this is the group of a cluster slot that has not been used recently. */
static bool is_unused(const struct redis_group *group)
{
    return !group_is_permanent(group) && mono_before(group->used_until, loop_now(group->worker->loop));
}

void group_submit(struct redis_group *group, struct election_request *request)
{
    mark_used(group, request->term_ms);
    quorum_submit(group->quorum, redis_now(group->worker), request);
    group_schedule_update(group);
}

void group_reply(struct redis_member *member, struct quorum_command *command,
                 const struct quorum_reply *reply)
{
    quorum_reply(member->group->quorum, redis_now(member->group->worker), command, reply);
    group_schedule_update(member->group);
}

bool group_is_new(const struct redis_group *group)
{
    const struct redis_worker *worker = group->worker;
    int64_t age_ms = mono_sub(loop_now(worker->loop), group->created_at) / 1000;
    return !group->was_up && age_ms < worker->store->redis.operation_timeout_ms;
}

/*
 * Logs each node of the group that is still recovering. Called when a cluster slot's group has had no quorum
 * for its first operation timeout. During that time, health_report_member() does not log recoveries.
 */
static void report_slow_start(struct redis_group *group)
{
    for (unsigned i = 0; i < group->worker->store->deployment.n_nodes; i++) {
        if (group->members[i].state == QUORUM_NODE_RECOVERING) {
            health_report_member(group, i, QUORUM_NODE_RECOVERING, quorum_reason_recovering);
        }
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct redis_group *group = CONTAINER_OF(timer, struct redis_group, timer);
    group->timer_at = MONO_NEVER;
    group->fired_at = loop_now(loop);
    quorum_timer(group->quorum, redis_now(group->worker));
    if (!group_is_permanent(group) && !group->was_up && !group_is_new(group)) {
        report_slow_start(group);
    }
    redis_counts_sweep(&group->worker->counts, loop_now(loop));
    group_schedule_update(group);
}

static void drop_unrouted(struct redis_group *group)
{
    struct quorum_command *command = queue_take(&group->unrouted);
    while (command != NULL) {
        struct quorum_command *next = command->next;
        group_reply(command->user, command, &(struct quorum_reply){.result = QUORUM_DROPPED});
        command = next;
    }
}

bool group_drop_commands(struct redis_member *member, struct redis_queue *queue)
{
    struct quorum_command *command = queue_take(queue);
    bool any = false;
    while (command != NULL) {
        struct quorum_command *next = command->next;
        if (command->user == member) {
            any = true;
            group_reply(member, command, &(struct quorum_reply){.result = QUORUM_DROPPED, .left_ms = -1});
        } else {
            queue_put(queue, command);
        }
        command = next;
    }
    return any;
}

/*
 * Returns true if the group can be freed without losing anything. A group with a recovering node must stay,
 * because only the group knows how far the recovery has progressed.
 */
static bool is_idle(const struct redis_group *group)
{
    if (!quorum_idle(group->quorum) || group->unrouted.head != NULL) {
        return false;
    }
    for (size_t i = 0; i < group->worker->store->deployment.n_nodes; i++) {
        const struct redis_member *member = &group->members[i];
        bool joining = member->state == QUORUM_NODE_CHECKING || member->state == QUORUM_NODE_RECOVERING;
        if (joining || member->moving || member->redirected.head != NULL) {
            return false;
        }
    }
    return true;
}

static void leave_server(struct redis_member *member)
{
    struct redis_member **at = &member->server->members;
    while (*at != member) {
        at = &(*at)->next;
    }
    *at = member->next;
    member->server = NULL;
}

static void retire(struct redis_group *group)
{
    struct redis_worker *worker = group->worker;
    for (size_t i = 0; i < worker->store->deployment.n_nodes; i++) {
        if (group->members[i].server != NULL) {
            leave_server(&group->members[i]);
        }
    }
    worker->groups_down -= group->was_up && !group->is_up;
    worker->groups[group->index] = NULL;
    group_free(group);
    health_update_worker(worker);
}

static void schedule_timer(struct redis_group *group, bool unused)
{
    struct mono next = quorum_next_timer(group->quorum);
    struct mono slow_poll_at = mono_add_ms(group->fired_at, UNUSED_POLL_MS);
    if (unused && mono_before(next, slow_poll_at)) {
        next = slow_poll_at;
    }
    if (next.us != group->timer_at.us) {
        group->timer_at = next;
        loop_timer_start(group->worker->loop, &group->timer, next); /* MONO_NEVER stops the timer */
    }
}

/*
 * Adds the change since the last call to the store's metrics. A decrease works too, because unsigned
 * arithmetic wraps around.
 */
static void publish_counts(struct redis_group *group, uint64_t claims_low, uint64_t undos,
                           uint64_t under_replicated)
{
    struct redis_store *store = group->worker->store;
    if (under_replicated != group->reported_under_replicated) {
        atomic_fetch_add_explicit(&store->under_replicated,
                                  under_replicated - group->reported_under_replicated, memory_order_relaxed);
        group->reported_under_replicated = under_replicated;
    }
    if (claims_low != group->reported_claims_low) {
        atomic_fetch_add_explicit(&store->claims_low, claims_low - group->reported_claims_low,
                                  memory_order_relaxed);
        group->reported_claims_low = claims_low;
    }
    if (undos != group->reported_undos) {
        atomic_fetch_add_explicit(&store->undos, undos - group->reported_undos, memory_order_relaxed);
        group->reported_undos = undos;
    }
}

/*
 * Updates worker->recovery_ends_us, which is exported as a metric. `wait_ms` is the estimated time until this
 * group's recovering nodes rejoin. The worker keeps the latest end time among its groups.
 */
static void publish_recovery_wait(struct redis_group *group, int64_t wait_ms)
{
    struct redis_worker *worker = group->worker;
    int64_t at = wait_ms > 0 ? loop_now(worker->loop).us + wait_ms * 1000 : 0;
    if (worker->slowest_group == group ||
        at > atomic_load_explicit(&worker->recovery_ends_us, memory_order_relaxed)) {
        atomic_store_explicit(&worker->recovery_ends_us, at, memory_order_relaxed);
        worker->slowest_group = at > 0 ? group : NULL;
    }
}

/*
 * Returns true if a majority of the nodes is ready and accepts writes. If a majority is ready but too few of
 * those nodes accept writes, this function also tells the quorum to fail campaigns without retrying.
 */
static bool check_quorum(struct redis_group *group, const struct quorum_status *status)
{
    struct redis_worker *worker = group->worker;
    unsigned rejecting = 0;
    for (size_t i = 0; i < worker->store->deployment.n_nodes; i++) {
        const struct redis_member *member = &group->members[i];
        bool serves = member->state == QUORUM_NODE_READY || status->holding_off;
        rejecting += serves && member->server != NULL && member->server->rejects_writes;
    }
    /*
     * During a hold-off, the deployment's single node is recovering but still renews leases. Count it as
     * serving, so that the agent stays ready and load balancers keep sending it renewals.
     */
    unsigned serving = status->holding_off ? 1 : status->ready;
    bool up = serving >= status->quorum + rejecting;
    quorum_set_rejecting(group->quorum, !up && serving >= status->quorum);
    return up;
}

/*
 * Runs at the end of a loop iteration in which the group was used. It frees an unused group, and otherwise
 * updates its timer, metrics and status.
 */
static void update_group(struct loop *loop, struct loop_task *task)
{
    struct redis_group *group = CONTAINER_OF(task, struct redis_group, update);
    struct quorum_status status;
    drop_unrouted(group);
    group->worker->store->hooks.group_updated(group);
    bool unused = is_unused(group);
    if (unused && is_idle(group)) {
        retire(group);
        return;
    }
    schedule_timer(group, unused);
    quorum_status(group->quorum, &status);
    publish_counts(group, status.claims_low, status.undos, status.under_replicated);
    publish_recovery_wait(group, status.wait_ms);
    bool up = check_quorum(group, &status);
    if (up != group->is_up) {
        group->is_up = up;
        group->worker->groups_down += !up;
        group->worker->groups_down -= up && group->was_up;
        group->was_up = true;
        health_update_worker(group->worker);
    }
}

/* --- Members --- */

static void publish_server_id(const struct redis_member *member, uint64_t id)
{
    if (member->group->index == 0 && member->group->worker->index == 0) {
        member->group->worker->store->server_ids[member->node] = id;
    }
}

void member_up(struct redis_member *member)
{
    struct redis_group *group = member->group;
    const struct redis_store *store = group->worker->store;
    const struct redis_conn *conn = &member->server->conn;
    wire_node_init(&member->wire, conn->edition, &conn->hello,
                   deployment_slot_tag(&store->deployment, group->index));
    member->wire.database = conn->options.url->db;
    bool usable = conn->hello.master && (!conn->hello.evicts || store->redis.allow_eviction);
    if (member->moving && (!usable || member->state == QUORUM_NODE_UNFIT)) {
        member_down(member);
    }
    publish_server_id(member, usable ? str_hash(str_of(conn->hello.run_id), 0) : 0);
    if (member->moving) {
        member->moving = false;
        quorum_node_moved(group->quorum, redis_now(group->worker), member->node, &conn->hello);
    } else {
        member->up = true;
        quorum_node_up(group->quorum, redis_now(group->worker), member->node, &conn->hello);
    }
    group_schedule_update(group);
}

void member_replication_changed(struct redis_member *member)
{
    struct redis_group *group = member->group;
    if (member->up && !member->moving) {
        quorum_node_update_replication_id(group->quorum, redis_now(group->worker), member->node,
                                          &member->server->conn.hello);
        group_schedule_update(group);
    }
}

void member_down(struct redis_member *member)
{
    if (member->up) {
        redirect_drop_all(member);
        publish_server_id(member, 0);
        member->up = false;
        member->moving = false;
        quorum_node_down(member->group->quorum, redis_now(member->group->worker), member->node);
        group_schedule_update(member->group);
    }
}

void member_move(struct redis_member *member, struct redis_server *server)
{
    if (member->server == server) {
        return;
    }
    if (server == NULL) {
        member_down(member);
    }
    if (member->server != NULL) {
        leave_server(member);
    }
    member->server = server;
    if (server != NULL) {
        member->next = server->members;
        server->members = member;
        /*
         * If the quorum was using the old server, the quorum must be notified of the move. Leave that to the
         * retry timer, because this function can be called while a reply from the old server is being
         * handled.
         */
        if (member->up) {
            /* refresh the new server's role, because it may have been a replica until now */
            conn_recheck(&server->conn);
            member->moving = true;
            loop_timer_start(member->group->worker->loop, &member->retry,
                             loop_now(member->group->worker->loop));
        } else if (conn_is_ready(&server->conn)) {
            member_up(member);
        }
    }
}

/* --- Creating and finding groups --- */

struct redis_group *group_new(struct redis_worker *worker, unsigned index)
{
    const struct redis_store *store = worker->store;
    struct redis_group *group =
        mem_zalloc(sizeof *group + store->deployment.n_nodes * sizeof group->members[0]);
    bool is_cluster = store->redis.mode == REDIS_CLUSTER;
    group->worker = worker;
    group->index = index;
    group->timer.fire = on_timer;
    group->timer_at = MONO_NEVER;
    group->created_at = loop_now(worker->loop);
    group->update.run = update_group;
    for (unsigned i = 0; i < store->deployment.n_nodes; i++) {
        group->members[i] = (struct redis_member){.group = group, .node = i};
        redirect_init(&group->members[i]);
    }
    struct quorum_options options = {
        .nodes = (unsigned)store->deployment.n_nodes,
        .agent = worker->agent,
        .seed = rng_next(loop_rng(worker->loop)),
        .operation_timeout_ms = store->redis.operation_timeout_ms,
        .max_term_ms = store->options.max_term_ms,
        .holdoff_ms = store->redis.holdoff_ms,
        .allow_eviction = store->redis.allow_eviction,
        .has_foreign_agents = store->deployment.keys.layout != REDIS_FLAT,
        .known_leases_max = is_cluster ? CLUSTER_KNOWN_LEASES : 0,
        .undos_max = is_cluster ? CLUSTER_UNDOS : 0,
        .hooks = {.send = send_command,
                  .event = event,
                  .lost = worker->candidate_throttle != NULL ? lost : NULL,
                  .node = node,
                  .holdoff = holdoff,
                  .explain = explain,
                  .failed = failure_report,
                  .decided = recovery_log_decision,
                  .disputed = recovery_log_dispute,
                  .copy_data = is_cluster ? NULL : copy_data, /* see topology/copy_stamp.c */
                  .arg = group},
    };
    group->quorum = quorum_new(&options, redis_now(worker));
    group_schedule_update(group);
    return group;
}

void group_free(struct redis_group *group)
{
    loop_timer_stop(group->worker->loop, &group->timer);
    for (size_t i = 0; i < group->worker->store->deployment.n_nodes; i++) {
        loop_timer_stop(group->worker->loop, &group->members[i].retry);
    }
    publish_counts(group, group->reported_claims_low, 0, 0);
    publish_recovery_wait(group, 0);
    quorum_free(group->quorum);
    buf_fini(&group->lost_keys);
    buf_fini(&group->lost_candidates);
    mem_free(group);
}

struct redis_group *group_of(struct redis_worker *worker, struct str kind, struct str election)
{
    struct redis_store *store = worker->store;
    if (store->redis.mode != REDIS_CLUSTER) {
        return worker
            ->groups[store->deployment.shards == 1
                         ? 0
                         : redis_shard_of(&store->deployment.keys, kind, election, store->deployment.shards)];
    }
    unsigned slot = redis_slot_of(&store->deployment.keys, kind, election);
    if (worker->groups[slot] == NULL) {
        struct redis_group *group = group_new(worker, slot);
        worker->groups[slot] = group;
        for (unsigned i = 0; i < store->deployment.n_nodes; i++) {
            member_move(&group->members[i], worker_server(worker, i, slot));
        }
    }
    mark_used(worker->groups[slot], 0);
    return worker->groups[slot];
}
