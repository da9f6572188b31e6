/* Logs changes in the state of the nodes, and derives the store's status from them. See health.h. */
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/worker/health.h"

static struct redis_health *health_of(struct redis_store *store, unsigned node, unsigned position)
{
    return &store->health[node * store->deployment.shards + position];
}

/*
 * Stores a server's state. Returns true if the state or its reason has changed. The caller holds the store's
 * lock.
 */
static bool set_state(struct redis_health *health, enum quorum_node_state state, const char *reason)
{
    bool changed =
        health->state != state || (state != QUORUM_NODE_READY && strcmp(health->reason, reason) != 0);
    health->state = state;
    (void)snprintf(health->reason, sizeof health->reason, "%.*s", (int)sizeof health->reason - 1, reason);
    return changed;
}

static void log_holdoff(const char *name, enum quorum_node_state state, int64_t wait_ms, const char *reason)
{
    log_warning("redis", "hold-off in effect; leases can be renewed but not granted", LOG_TEXT("node", name),
                LOG_TEXT("state", quorum_node_state_name(state)), LOG_UINT("remaining_ms", (uint64_t)wait_ms),
                LOG_TEXT("why", reason));
}

static void log_state(const char *name, enum quorum_node_state before, enum quorum_node_state state,
                      const char *reason, int64_t holdoff_ms, bool starting)
{
    const char *state_name = quorum_node_state_name(state);
    if (state == QUORUM_NODE_READY) {
        log_info("redis", "node is ready", LOG_TEXT("node", name),
                 LOG_TEXT("was", quorum_node_state_name(before)));
    } else if (state == QUORUM_NODE_CHECKING) {
        log_debug("redis", "checking node", LOG_TEXT("node", name), LOG_TEXT("why", reason));
    } else if (holdoff_ms > 0) {
        log_holdoff(name, state, holdoff_ms, reason);
    } else if (state == QUORUM_NODE_RECOVERING && starting) {
        /* Every node of a new deployment briefly recovers at startup, so this is not a warning. */
        log_info("redis", "node is joining the quorum", LOG_TEXT("node", name), LOG_TEXT("state", state_name),
                 LOG_TEXT("why", reason));
    } else {
        log_warning("redis", "node is excluded from the quorum", LOG_TEXT("node", name),
                    LOG_TEXT("state", state_name), LOG_TEXT("why", reason));
    }
}

static void report_state(struct redis_store *store, struct redis_health *health,
                         const struct redis_conn *conn, enum quorum_node_state state, const char *reason,
                         int64_t holdoff_ms)
{
    const char *name = redis_url_name(conn->options.url, conn->options.address);
    struct error unfit;
    if (state == QUORUM_NODE_UNFIT) {
        (void)error_set(&unfit, EA_CONFIG, "%s", reason);
        conn_name_peer(conn, &unfit);
        reason = unfit.text;
    }
    uv_mutex_lock(&store->lock);
    health->is_ready_withheld = state == QUORUM_NODE_READY && health->is_incomplete;
    if (health->is_ready_withheld) {
        state = health->state == QUORUM_NODE_RECOVERING ? QUORUM_NODE_RECOVERING : QUORUM_NODE_CHECKING;
        reason = "a primary may lack checkpoints and options until they are copied from the other clusters";
    }
    enum quorum_node_state before = health->state;
    bool changed = set_state(health, state, reason) && !health->is_ready_withheld;
    /*
     * A server is unfit if it is a replica, or if its eviction policy can evict any key. The eviction policy
     * is a permanent failure. Being a replica is not, because a replica can be promoted.
     */
    health->permanent =
        state == QUORUM_NODE_UNFIT ? conn->hello.master : state == QUORUM_NODE_DOWN && conn->permanent;
    /*
     * Log under the lock, so that the last line shows the current state even if two workers report at once.
     * If the node rejects writes, health_set_rejects_writes() logs that it is ready once it accepts them.
     */
    if (changed && !store->closing && !(state == QUORUM_NODE_READY && health->rejects_writes)) {
        log_state(name, before, state, reason, holdoff_ms, store->workers_started < store->n_workers);
    }
    uv_mutex_unlock(&store->lock);
}

void health_report_address(struct redis_store *store, unsigned node, unsigned position,
                           const struct redis_conn *conn, enum quorum_node_state state, const char *reason)
{
    report_state(store, health_of(store, node, position), conn, state, reason, 0);
}

void health_report_server(struct redis_server *server, enum quorum_node_state state, const char *reason)
{
    health_report_address(server->worker->store, server->node, server->position, &server->conn, state,
                          reason);
}

void health_set_incomplete(struct redis_server *server, bool is_incomplete)
{
    struct redis_store *store = server->worker->store;
    struct redis_health *health = health_of(store, server->node, 0);
    uv_mutex_lock(&store->lock);
    bool is_ready = health->state == QUORUM_NODE_READY || health->is_ready_withheld;
    health->is_incomplete = is_incomplete;
    uv_mutex_unlock(&store->lock);
    if (is_ready) {
        health_report_server(server, QUORUM_NODE_READY, "ready");
    }
}

void health_report_member(struct redis_group *group, unsigned node, enum quorum_node_state state,
                          const char *reason)
{
    struct redis_store *store = group->worker->store;
    const struct redis_server *server = group->members[node].server;
    if (state == QUORUM_NODE_DOWN || server == NULL) {
        return; /* server.c reports a lost connection itself, because it knows the reason */
    }
    const struct redis_group *own = group->worker->own_group;
    if (own != NULL && group != own) {
        return;
    }
    /*
     * In cluster mode, each slot gets a new group on first use, and every new group starts by checking its
     * nodes. These initial states do not indicate a change on the server. Report them only for a group that
     * always exists. A hold-off is always reported.
     */
    struct quorum_status status;
    quorum_status(group->quorum, &status);
    bool joining = state == QUORUM_NODE_CHECKING ||
                   (state == QUORUM_NODE_RECOVERING && group_is_new(group) && !status.holding_off);
    if (joining && !group_is_permanent(group)) {
        return;
    }
    unsigned position = store->redis.mode == REDIS_CLUSTER ? 0 : server->position;
    report_state(store, health_of(store, node, position), &server->conn, state, reason,
                 status.holding_off ? status.wait_ms : 0);
}

void health_report_holdoff(struct redis_group *group, int64_t start_ms, int64_t wait_ms, const char *reason)
{
    struct redis_store *store = group->worker->store;
    const struct redis_member *member = &group->members[0];
    if (member->server == NULL) {
        return;
    }
    struct redis_health *health = health_of(store, 0, member->server->position);
    uv_mutex_lock(&store->lock);
    bool is_new = health->holdoff_start_ms != start_ms;
    health->holdoff_start_ms = start_ms;
    uv_mutex_unlock(&store->lock);
    if (is_new) {
        log_holdoff(server_name(member->server), member->state, wait_ms, reason);
    }
}

/*
 * To avoid flooding the log, a rejection is logged only if its error code differs from the previous one.
 * Errors without a code are compared by their text.
 */
void health_report_rejection(struct redis_store *store, unsigned node, unsigned position,
                             const struct redis_conn *conn, const char *command_name,
                             const struct redis_error *failure, const char *message)
{
    struct redis_health *health = health_of(store, node, position);
    const char *name = redis_url_name(conn->options.url, conn->options.address);
    struct error error = ERROR_NONE;
    struct error rejection = ERROR_NONE;
    if (failure != NULL) {
        (void)error_set(&error, EA_UNAVAILABLE, "%s", message[0] != '\0' ? message : failure->code.p);
        conn_name_peer(conn, &error);
        (void)error_set(&rejection, EA_UNAVAILABLE, "%s (%s)", error.text, failure->advice);
    }
    uv_mutex_lock(&store->lock);
    bool changed = health->failure != failure || (failure != NULL && failure->code.n == 0 &&
                                                  strcmp(health->rejection, rejection.text) != 0);
    health->failure = failure;
    memcpy(health->rejection, rejection.text, sizeof health->rejection);
    uv_mutex_unlock(&store->lock);
    if (!changed) {
        return;
    }
    if (failure != NULL) {
        log_warning("redis", "node rejects commands", LOG_TEXT("node", name),
                    LOG_TEXT("command", command_name), LOG_TEXT("error", error.text),
                    LOG_TEXT("why", failure->advice));
    } else {
        log_info("redis", "node accepts commands again", LOG_TEXT("node", name));
    }
}

void health_report_server_rejection(struct redis_server *server, const char *command_name,
                                    const struct redis_error *failure, const char *message)
{
    health_report_rejection(server->worker->store, server->node, server->position, &server->conn,
                            command_name, failure, message);
}

void health_set_rejects_writes(struct redis_server *server, bool rejects_writes)
{
    struct redis_store *store = server->worker->store;
    struct redis_health *health = health_of(store, server->node, server->position);
    uv_mutex_lock(&store->lock);
    bool recovered = health->rejects_writes && !rejects_writes && health->state == QUORUM_NODE_READY;
    health->rejects_writes = rejects_writes;
    uv_mutex_unlock(&store->lock);
    if (recovered && conn_is_ready(&server->conn)) {
        log_info("redis", "node is ready", LOG_TEXT("node", server_name(server)),
                 LOG_TEXT("was", "refusing"));
    }
}

/* --- The status of the whole store --- */

void health_on_status_message(struct loop *loop, struct loop_message *message)
{
    struct redis_store *store = CONTAINER_OF(message, struct redis_store, status_message);
    uv_mutex_lock(&store->lock);
    bool has_started = store->workers_started == store->n_workers;
    uv_mutex_unlock(&store->lock);
    if (has_started) {
        health_set_empty(store, false);
    }
    atomic_store_explicit(&store->status_posted, false, memory_order_release);
    if (store->options.on_status != NULL && !store->closing) {
        store->options.on_status(store->options.user);
    }
}

void health_post_status(struct redis_store *store)
{
    if (!atomic_exchange_explicit(&store->status_posted, true, memory_order_acq_rel)) {
        loop_post(store->workers[0].loop, &store->status_message);
    }
}

void health_set_empty(struct redis_store *store, bool is_empty)
{
    if (atomic_exchange(&store->is_empty, is_empty) == is_empty || !store->has_opened || store->closing) {
        return;
    }
    health_post_status(store);
    /* An empty store has no subscription, so observers have missed the first leaders. */
    if (!is_empty && store->options.on_lagged != NULL) {
        store->options.on_lagged(store->options.user, STR(""), STR(""));
    }
}

void health_update_worker(struct redis_worker *worker)
{
    struct redis_store *store = worker->store;
    bool up = store->topology->is_up(worker);
    if (up == worker->is_up) {
        return;
    }
    worker->is_up = up;
    uv_mutex_lock(&store->lock);
    bool was_all = store->workers_up == store->n_workers;
    store->workers_up += up ? 1U : UINT_MAX;
    store->workers_started += up && !worker->was_up;
    bool is_all = store->workers_up == store->n_workers;
    uv_mutex_unlock(&store->lock);
    worker->was_up = true;
    if (was_all != is_all) {
        health_post_status(store);
    }
}

static bool is_usable(const struct redis_health *health)
{
    return health->state == QUORUM_NODE_READY && !health->rejects_writes;
}

uint64_t health_recovery_left_s(const struct redis_store *store)
{
    int64_t now_us = clock_mono(&clock_system).us;
    int64_t ends_us = now_us;
    for (unsigned i = 0; i < store->n_workers; i++) {
        int64_t us = atomic_load_explicit(&store->workers[i].recovery_ends_us, memory_order_relaxed);
        ends_us = us > ends_us ? us : ends_us;
    }
    return (uint64_t)(ends_us - now_us + 999999) / 1000000;
}

/* Returns true if a majority of a shard's nodes is running, but cannot recover without another node. */
static bool awaits_missing_node(const struct redis_store *store)
{
    size_t n = store->deployment.n_nodes;
    for (size_t shard = 0; shard < store->deployment.shards; shard++) {
        size_t ready = 0;
        size_t recovering = 0;
        size_t missing = 0;
        for (size_t node = 0; node < n; node++) {
            const struct redis_health *health = &store->health[node * store->deployment.shards + shard];
            ready += health->state == QUORUM_NODE_READY;
            recovering += health->state == QUORUM_NODE_RECOVERING;
            missing += health->state == QUORUM_NODE_DOWN || health->state == QUORUM_NODE_UNFIT ||
                       (health->state == QUORUM_NODE_CHECKING && health->rejects_writes);
        }
        if (ready <= n / 2 && ready + recovering > n / 2 && missing > 0) {
            return true;
        }
    }
    return false;
}

/* Describes the time left for a recovery of several nodes, and the way out. Returns the length, like snprintf(). */
static int explain_wait(const struct redis_store *store, char *out, size_t cap)
{
    uint64_t left_s = store->deployment.n_nodes > 1 ? health_recovery_left_s(store) : 0;
    if (!awaits_missing_node(store)) {
        return left_s > 0 ? snprintf(out, cap, "; recovery needs about %" PRIu64 " s more", left_s) : 0;
    }
    if (left_s > 0) {
        return snprintf(out, cap,
                        "; recovery waits %" PRIu64 " s more for a missing node: " HEALTH_MISSING_NODE_ADVICE,
                        left_s);
    }
    return snprintf(out, cap,
                    "; recovery waits indefinitely for a missing node: " HEALTH_MISSING_NODE_ADVICE);
}

/* Describes the servers that are not ready, and returns their number. The caller holds the store's lock. */
static size_t explain(const struct redis_store *store, char *out, size_t cap)
{
    size_t n = store->deployment.n_nodes * store->deployment.shards;
    size_t not_ready = 0;
    for (size_t i = 0; i < n; i++) {
        not_ready += !is_usable(&store->health[i]);
    }
    int at = snprintf(out, cap, "%zu of %zu %s ready, %zu required%s", n - not_ready, n,
                      store->deployment.shards > 1 ? "Redis servers" : "Redis nodes",
                      store->deployment.n_nodes / 2 + 1, store->deployment.shards > 1 ? " per shard" : "");
    if (at > 0 && (size_t)at < cap) {
        at += explain_wait(store, out + at, cap - (size_t)at);
    }
    for (size_t i = 0; i < n && at > 0 && (size_t)at < cap; i++) {
        const struct redis_health *health = &store->health[i];
        bool connected = health->state != QUORUM_NODE_DOWN && health->state != QUORUM_NODE_UNFIT;
        if (health->state != QUORUM_NODE_READY) {
            at += snprintf(out + at, cap - (size_t)at, "; %s %s: %s", health->name,
                           quorum_node_state_name(health->state), health->reason);
        }
        if (connected && !is_usable(health) && health->failure != NULL && at > 0 && (size_t)at < cap) {
            const char *subject = health->state == QUORUM_NODE_READY ? health->name : "and it";
            at += snprintf(out + at, cap - (size_t)at, "%s %s rejects commands: %s",
                           health->state == QUORUM_NODE_READY ? ";" : ",", subject, health->rejection);
        }
    }
    return not_ready;
}

const char *health_explain(struct redis_worker *worker)
{
    if (worker->explained_at.us != loop_now(worker->loop).us) {
        worker->explained_at = loop_now(worker->loop);
        uv_mutex_lock(&worker->store->lock);
        if (explain(worker->store, worker->explanation, sizeof worker->explanation) == 0) {
            worker->explanation[0] = '\0';
        }
        uv_mutex_unlock(&worker->store->lock);
    }
    return worker->explanation[0] != '\0' ? worker->explanation : NULL;
}

/* Describes a failure that is specific to a cluster slot's primary. Returns false if none is known. */
static bool explain_member(const struct redis_member *member, struct error *out)
{
    const struct redis_server *server = member->server;
    if (server == NULL) {
        bool has_map = member->group->worker->was_up;
        if (has_map) {
            (void)error_set(out, EA_UNAVAILABLE,
                            "it has no primary with an address; run redis-cli --cluster check");
        }
        return has_map;
    }
    const char *cause = NULL;
    if (member->state == QUORUM_NODE_UNFIT) {
        cause = server->conn.hello.master ? quorum_hello_unfit(&server->conn.hello, false)
                                          : "server is a replica; waiting for the new primary";
    } else if (member->state == QUORUM_NODE_DOWN && server->down_reason[0] != '\0') {
        (void)error_set(out, EA_UNAVAILABLE, "%s", server->down_reason); /* it already names the server */
        return true;
    } else if (redirect_is_migrating(member)) {
        cause = "slot migration in progress; if it was interrupted, run redis-cli --cluster fix";
    }
    if (cause != NULL) {
        (void)error_set(out, EA_UNAVAILABLE, "%s", cause);
        conn_name_peer(&server->conn, out);
    }
    return cause != NULL;
}

/* A cluster has a single redis_health, which shows only the latest change of any of its primaries. */
const char *health_explain_group(const struct redis_group *group)
{
    struct redis_worker *worker = group->worker;
    char *text = worker->slot_explanation;
    size_t cap = sizeof worker->slot_explanation;
    size_t at = 0;
    for (size_t i = 0; worker->clusters != NULL && i < worker->store->deployment.n_nodes && at < cap; i++) {
        struct error cause = ERROR_NONE;
        if (!explain_member(&group->members[i], &cause)) {
            continue;
        }
        at += (size_t)(at == 0 ? snprintf(text, cap, "Redis Cluster slot %u is unavailable: %s", group->index,
                                          cause.text)
                               : snprintf(text + at, cap - at, "; %s", cause.text));
    }
    return at > 0 ? text : health_explain(worker);
}

/*
 * Sets out->permanent if most nodes of a shard fail in a way that retrying cannot fix, and out->readmitting
 * if a node is waiting to rejoin the quorum. The caller holds the store's lock.
 */
static void classify(struct redis_store *store, struct store_status *out)
{
    for (unsigned shard = 0; shard < store->deployment.shards; shard++) {
        size_t rejected = 0;
        for (unsigned node = 0; node < store->deployment.n_nodes; node++) {
            const struct redis_health *health = health_of(store, node, shard);
            bool denied = health->failure != NULL && redis_error_is_permanent(health->failure);
            bool joining = health->state == QUORUM_NODE_CHECKING || health->state == QUORUM_NODE_RECOVERING;
            rejected += health->permanent || (denied && !is_usable(health));
            out->readmitting |=
                store->deployment.n_nodes > 1 && joining && !store->is_empty && health->failure == NULL;
        }
        out->permanent |= out->state != STORE_UP && rejected > store->deployment.n_nodes / 2;
    }
}

void health_status(struct redis_store *store, struct store_status *out)
{
    *out = (struct store_status){.state = STORE_UP};
    uv_mutex_lock(&store->lock);
    if (store->closing) {
        out->state = STORE_CLOSING;
    } else if (store->workers_up < store->n_workers && !store->is_empty) {
        out->state = store->workers_started < store->n_workers ? STORE_STARTING : STORE_DOWN;
        explain(store, out->reason, sizeof out->reason);
    }
    classify(store, out);
    uv_mutex_unlock(&store->lock);
}
