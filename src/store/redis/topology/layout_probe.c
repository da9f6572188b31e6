/*
 * Detects the key layout (the naming scheme of the Redis keys) before the workers start.
 *
 * Each node stores the layout on its first shard, or in slot 0 of a Redis Cluster. This file reads it from
 * the nodes, and schema/layout.c evaluates the replies. If no node has a layout yet, all servers are scanned
 * for keys written by other implementations of the election agent. While the owner of slot 0 does not respond,
 * the copy in another primary's record is used (primary_record.c). The probe runs on worker 0, with temporary
 * connections. A read-only store polls an empty deployment until another process stores the layout.
 *
 * A cluster's seeds vote first (membership.c), because another cluster's layout would elect second leaders.
 *
 * Storing the layout creates the store. A process with the default key prefix does not do that if the scan finds only
 * a store with REDIS_SCHEMA_PREFIX. It polls instead, until another process creates or restores its store.
 */
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/conn/handshake.h"
#include "store/redis/schema/layout.h"
#include "store/redis/topology/membership.h"
#include "store/redis/topology/topology.h"
#include "store/redis/worker/health.h"
#include "store/redis/worker/scan.h"

/*
 * How long to wait for unreachable servers before continuing without them. The value equals the connect
 * timeout.
 */
#define UNREACHABLE_WAIT_MS INT64_C(1000)
#define RETRY_MS            200
/* A store that was empty appears so for at most this long while its workers start, instead of reporting an outage. */
#define EMPTY_GRACE_MS 3000

struct probed_server {
    struct redis_layout_probe *probe;
    struct probed_server *next;
    unsigned node;
    unsigned position;
    const struct redis_address *address;
    bool owns_address;
    bool stores_layout;
    bool pending; /* a command or scan is in progress */
    bool failed;  /* true if the server's last reply was an error */
    bool paused;  /* if true, nothing is sent to the server until the retry timer fires */
    bool scanned;
    bool poll_due; /* the server had no layout, and is to be read again */
    bool has_copy; /* the server is a primary of a cluster, and `copy_slot` is its last slot */
    unsigned copy_slot;
    bool map_requested; /* limits read_copy() to one slot map per retry interval */
    size_t n_failures;  /* failed connections; for a seed, each is to the next address */
    struct redis_conn conn;
    struct redis_scan scan;
};

struct redis_layout_probe {
    struct redis_store *store;
    struct redis_worker *worker;
    void (*on_layout)(struct redis_store *store, enum redis_layout layout);
    struct probed_server *servers;
    struct cluster_membership *clusters[REDIS_NODES_MAX];
    size_t n_clusters; /* 0 outside cluster mode */
    enum layout_value values[REDIS_NODES_MAX];
    bool found_other_store; /* the scan has found a store with REDIS_SCHEMA_PREFIX */
    bool withholds_layout;  /* for that reason, this store is not created */
    bool scanning;
    /* the number of nodes that replied "flat leases": a process with the flat layout set them up */
    unsigned n_flat_nodes;
    bool rejected;
    bool found_key;
    bool found_foreign_key;
    bool timed_out;
    bool reads_copies; /* the owner of slot 0 has failed or is slow */
    bool finished;
    struct loop_timer timer;
    struct loop_timer empty_timer;
    struct loop_task evaluate;
};

static void schedule_evaluation(struct redis_layout_probe *probe)
{
    loop_at_end(probe->worker->loop, LOOP_STAGE_STORE, &probe->evaluate);
}

/* --- Connections --- */

static void report_state(const struct probed_server *server, enum quorum_node_state state, const char *reason)
{
    health_report_address(server->probe->store, server->node, server->position, &server->conn, state, reason);
}

static void report_rejection(const struct probed_server *server, const struct redis_error *failure,
                             const char *message)
{
    health_report_rejection(server->probe->store, server->node, server->position, &server->conn, "layout",
                            failure, message);
}

static bool is_cluster(const struct redis_layout_probe *probe)
{
    return probe->store->redis.mode == REDIS_CLUSTER;
}

static bool waits_for_layout(const struct redis_layout_probe *probe)
{
    return probe->store->options.read_only && probe->store->redis.waits_for_layout;
}

/* A server that fails no longer shows that the deployment is empty. */
static void forget_empty_reply(const struct probed_server *server)
{
    enum layout_value *value = &server->probe->values[server->node];
    if (waits_for_layout(server->probe) && server->stores_layout && *value == LAYOUT_NONE) {
        *value = LAYOUT_UNKNOWN;
    }
}

static bool has_several_seeds(const struct redis_layout_probe *probe, unsigned node)
{
    return is_cluster(probe) && probe->store->deployment.urls[node].n_servers > 1;
}

/* The probe has only one connection for all seeds, so several seeds vote over separate connections. */
static size_t seed_index(const struct probed_server *server)
{
    return server->owns_address || has_several_seeds(server->probe, server->node) ? MEMBERSHIP_NO_SEED : 0;
}

/* A single seed wins with its slot map, which precedes the replies to the probe's commands. */
static bool awaits_vote(const struct probed_server *server)
{
    return has_several_seeds(server->probe, server->node) &&
           membership_ids(server->probe->clusters[server->node]) == NULL;
}

static void on_chosen(void *user, struct redis_conn *conn)
{
    schedule_evaluation(user);
}

static void on_up(struct redis_conn *conn)
{
    struct probed_server *server = conn->options.user;
    if (is_cluster(server->probe)) {
        membership_on_up(server->probe->clusters[server->node], conn, seed_index(server));
    }
    report_state(server, QUORUM_NODE_CHECKING, "connected");
    schedule_evaluation(server->probe);
}

/*
 * Called when the connection to the cluster server that stores the layout fails. Switches to a seed (a
 * configured address), or to the next seed if the failed server was one. The seed then redirects to the
 * server that now stores the layout.
 */
static void try_next_seed(struct probed_server *server)
{
    const struct redis_url *url = &server->probe->store->deployment.urls[server->node];
    struct probed_server *seed = server->probe->servers;
    while (seed->node != server->node || seed->owns_address) {
        seed = seed->next;
    }
    server->stores_layout = false;
    seed->stores_layout = true;
    if (server == seed) {
        seed->address = seed->address + 1 < url->servers + url->n_servers ? seed->address + 1 : url->servers;
        seed->conn.options.address = seed->address;
    }
}

static void on_down(struct redis_conn *conn, const char *reason)
{
    struct probed_server *server = conn->options.user;
    if (is_cluster(server->probe)) {
        membership_on_down(server->probe->clusters[server->node], conn, seed_index(server));
    }
    if (!server->probe->finished) {
        report_state(server, QUORUM_NODE_DOWN, reason);
        forget_empty_reply(server);
        if (is_cluster(server->probe) && server->stores_layout) {
            server->probe->reads_copies = true;
            server->n_failures++;
            try_next_seed(server);
        }
        schedule_evaluation(server->probe);
    }
}

static struct probed_server *add_server(struct redis_layout_probe *probe, unsigned node, unsigned position,
                                        const struct redis_address *address)
{
    struct probed_server *server = mem_zalloc(sizeof *server);
    server->probe = probe;
    server->node = node;
    server->position = position;
    server->address = address;
    server->next = probe->servers;
    probe->servers = server;
    struct redis_conn_options options = redis_conn_options(probe->worker, node, address);
    options.up = on_up;
    options.down = on_down;
    options.user = server;
    conn_init(&server->conn, &options);
    return server;
}

/*
 * Returns the entry for a server that a cluster reported, and connects to it if it is new. An empty host
 * means the host of `from`. Returns NULL for an invalid address.
 */
static struct probed_server *find_or_add_server(struct probed_server *from, struct str host, uint64_t port)
{
    if (host.n == 0) {
        host = str_of(from->address->host);
    }
    if (!redis_address_is_valid(host, port)) {
        return NULL;
    }
    for (struct probed_server *server = from->probe->servers; server != NULL; server = server->next) {
        if (server->node == from->node && server->address->port == port &&
            str_eq(str_of(server->address->host), host)) {
            return server;
        }
    }
    struct probed_server *server =
        add_server(from->probe, from->node, 0, redis_address_new(host, (uint16_t)port));
    server->owns_address = true;
    return server;
}

/* --- Reading the layout and scanning keys --- */

/*
 * Handles an error reply. After MOVED, the layout is read from the server that the error names. Any other
 * error is reported, and the command is retried later.
 */
static void handle_rejection(struct probed_server *server, struct str error)
{
    const struct redis_error *failure = redis_error_of(error);
    struct str host;
    uint64_t port;
    server->failed = true;
    server->paused = true;
    if (is_cluster(server->probe) && redis_error_is(failure, "MOVED") && redirect_read(error, &host, &port)) {
        struct probed_server *owner = find_or_add_server(server, host, port);
        if (owner != NULL) {
            server->stores_layout = false;
            owner->stores_layout = true;
            return;
        }
    }
    forget_empty_reply(server);
    char message[REDIS_MESSAGE_BYTES];
    redis_error_message(error, message);
    report_rejection(server, failure, message);
    /*
     * CLUSTERDOWN can mean that this server was removed from its cluster. If there are other seeds, drop the
     * connection so that the next one is tried.
     */
    if (redis_error_is(failure, "CLUSTERDOWN") && has_several_seeds(server->probe, server->node)) {
        conn_abort(&server->conn, failure->advice);
    }
}

static enum err on_layout_reply(void *user, const struct resp_value *value)
{
    struct probed_server *server = user;
    struct redis_layout_probe *probe = server->probe;
    server->pending = false;
    if (value == NULL) {
        return EA_OK;
    }
    if (value->type == RESP_ERROR) {
        handle_rejection(server, value->str);
    } else if (value->type != RESP_STRING) {
        return EA_PROTOCOL;
    } else {
        server->failed = false;
        report_rejection(server, NULL, NULL);
        probe->n_flat_nodes += str_eq(value->str, STR("flat leases"));
        probe->values[server->node] = layout_parse(value->str);
    }
    schedule_evaluation(probe);
    return EA_OK;
}

static void send_layout_script(struct probed_server *server, enum layout_value layout)
{
    server->pending = true;
    server->poll_due = false;
    deployment_write_layout(&server->probe->store->deployment, layout,
                            redis_command_begin(&server->conn, on_layout_reply, server));
    conn_flush(&server->conn);
}

/*
 * Returns the COUNT for the next SCAN, or 0 to stop. All scans stop as soon as one of them finds a key of
 * another election agent, because one such key decides the layout.
 */
static unsigned next_scan_count(struct redis_scan *scan)
{
    return CONTAINER_OF(scan, struct probed_server, scan)->probe->found_foreign_key ? 0 : WIRE_SCAN_COUNT;
}

static void on_key(struct redis_scan *scan, struct str key)
{
    struct redis_layout_probe *probe = CONTAINER_OF(scan, struct probed_server, scan)->probe;
    struct str own = probe->store->deployment.keys.prefix;
    size_t prefix = own.n + 1;
    if (!str_starts(key, own) || key.n < prefix || key.p[own.n] != '/') {
        probe->found_other_store |= str_starts(key, STR(REDIS_SCHEMA_PREFIX "/"));
        return;
    }
    probe->found_key = true;
    probe->found_foreign_key |= key.n > prefix && layout_is_foreign(str_from(key.p + prefix, key.n - prefix));
}

static void on_scan_done(struct redis_scan *scan, bool complete, struct str error)
{
    struct probed_server *server = CONTAINER_OF(scan, struct probed_server, scan);
    server->pending = false;
    server->scanned = complete || server->probe->found_foreign_key;
    if (error.n > 0) {
        handle_rejection(server, error);
    }
    schedule_evaluation(server->probe);
}

static void scan_keys(struct probed_server *server)
{
    server->scan = (struct redis_scan){
        .conn = &server->conn, .next_count = next_scan_count, .on_key = on_key, .done = on_scan_done};
    const struct redis_store *store = server->probe->store;
    /* The wider pattern matches REDIS_SCHEMA_PREFIX too. Reading a key of that store could violate the user's ACL. */
    size_t n = store->redis.has_default_prefix && !waits_for_layout(server->probe) ? 1 : 0;
    server->scan.pattern[0] = '*';
    server->scan.pattern_bytes =
        n + redis_key_write_prefix_pattern(&store->deployment.keys, server->scan.pattern + n);
    server->pending = true;
    redis_scan_start(&server->scan);
}

/*
 * Handles the reply to CLUSTER SLOTS. It adds every primary to the servers to scan, because each holds only
 * part of the keys.
 */
static enum err on_slots_reply(void *user, const struct resp_value *value)
{
    struct probed_server *server = user;
    server->pending = false;
    if (value == NULL) {
        return EA_OK;
    }
    if (value->type == RESP_ERROR) {
        handle_rejection(server, value->str);
        return EA_OK;
    }
    for (size_t i = 0; value->type == RESP_ARRAY && i < value->n; i++) {
        struct slot_range range;
        if (cluster_read_range(&value->items[i], &range)) {
            (void)find_or_add_server(server, range.host, range.port);
        }
    }
    scan_keys(server);
    return EA_OK;
}

static void start_scan(struct probed_server *server)
{
    if (is_cluster(server->probe) && server->stores_layout) {
        server->pending = true;
        cluster_request_slots(&server->conn, on_slots_reply, server);
    } else {
        scan_keys(server);
    }
}

/* --- Reading a copy of the layout --- */

static enum err on_copy_reply(void *user, const struct resp_value *value)
{
    struct probed_server *server = user;
    if (value != NULL && value->type == RESP_STRING &&
        server->probe->values[server->node] == LAYOUT_UNKNOWN) {
        return on_layout_reply(server, value);
    }
    server->pending = false;
    schedule_evaluation(server->probe);
    return EA_OK;
}

static enum err on_copy_slots_reply(void *user, const struct resp_value *value)
{
    struct probed_server *server = user;
    server->pending = false;
    for (size_t i = 0; value != NULL && value->type == RESP_ARRAY && i < value->n; i++) {
        struct slot_range range;
        struct probed_server *owner = cluster_read_range(&value->items[i], &range)
                                          ? find_or_add_server(server, range.host, range.port)
                                          : NULL;
        if (owner != NULL && (!owner->has_copy || range.last > owner->copy_slot)) {
            owner->has_copy = true;
            owner->copy_slot = range.last;
        }
    }
    schedule_evaluation(server->probe);
    return EA_OK;
}

/* Reads the server's copy if it is known to be a primary, and otherwise finds the primaries. */
static void read_copy(struct probed_server *server)
{
    const struct redis_deployment *deployment = &server->probe->store->deployment;
    server->pending = true;
    if (!server->has_copy) {
        server->map_requested = true;
        cluster_request_slots(&server->conn, on_copy_slots_reply, server);
        return;
    }
    char key[REDIS_KEY_BYTES_MAX];
    size_t n =
        redis_key_write_node(&deployment->keys, deployment_slot_tag(deployment, server->copy_slot), key);
    server->has_copy = false; /* if there is no copy, the next attempt starts with a new slot map */
    redis_command(&server->conn, RESP_ARGV(STR("HGET"), str_from(key, n), STR("layout_copy")), on_copy_reply,
                  server);
    conn_flush(&server->conn);
}

/* --- Deciding on the layout --- */

static void scan_all_shards(struct redis_layout_probe *probe)
{
    const struct redis_store *store = probe->store;
    probe->scanning = true;
    for (unsigned i = 0; i < store->deployment.n_nodes; i++) {
        for (unsigned j = 1; j < store->deployment.shards; j++) {
            (void)add_server(probe, i, j, &store->deployment.urls[i].servers[j]);
        }
    }
}

/* Returns true if the server is responding, or if its first connection attempt is still in progress. */
static bool may_respond(const struct probed_server *server)
{
    bool responds = conn_is_ready(&server->conn) && !server->failed;
    return responds || conn_is_first_attempt(&server->conn);
}

/* Returns true once every reachable server has been scanned. A cluster whose vote is open counts as unreachable. */
static bool is_scan_complete(const struct redis_layout_probe *probe)
{
    for (const struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        if (!server->scanned && ((may_respond(server) && !awaits_vote(server)) || !probe->timed_out)) {
            return false;
        }
    }
    return true;
}

static enum layout_value layout_for_new_deployment(const struct redis_layout_probe *probe)
{
    if (probe->store->redis.layout == REDIS_FLAT) {
        return LAYOUT_FLAT;
    }
    if (probe->store->redis.layout == REDIS_SHARED || probe->found_foreign_key) {
        return LAYOUT_KIND;
    }
    if (!probe->scanning || !is_scan_complete(probe)) {
        return LAYOUT_UNKNOWN;
    }
    /* Early releases stored elections in a cluster without a layout, and a shard can have lost it. */
    return (waits_for_layout(probe) || probe->found_other_store) && !probe->found_key ? LAYOUT_NONE
                                                                                      : LAYOUT_FLAT;
}

static void send_commands(struct redis_layout_probe *probe, const struct layout_decision *decision)
{
    for (struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        if (awaits_vote(server)) {
            continue;
        }
        bool needs_copy = probe->reads_copies && probe->values[server->node] == LAYOUT_UNKNOWN;
        if (needs_copy && !server->pending && conn_is_ready(&server->conn) &&
            (server->has_copy || !server->map_requested)) {
            read_copy(server);
        }
        if (server->pending || server->paused || !conn_is_ready(&server->conn)) {
            continue;
        }
        bool writes = decision->step == LAYOUT_WRITE && server->node == decision->node;
        enum layout_value value = probe->values[server->node];
        bool polls = server->poll_due && value == LAYOUT_NONE && decision->step == LAYOUT_EMPTY;
        if (server->stores_layout && (writes || polls || value == LAYOUT_UNKNOWN)) {
            send_layout_script(server, writes ? decision->layout : LAYOUT_NONE);
        } else if (probe->scanning && !server->scanned && !probe->found_foreign_key) {
            start_scan(server);
        }
    }
}

static void reject(struct redis_layout_probe *probe, bool is_kind_layout)
{
    struct error error;
    (void)handshake_layout_error(is_kind_layout, &error);
    probe->rejected = true;
    for (const struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        report_state(server, QUORUM_NODE_UNFIT, error.text);
    }
}

static void report_other_store(const struct redis_layout_probe *probe)
{
    for (const struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        if (server->stores_layout && conn_is_ready(&server->conn)) {
            report_state(server, QUORUM_NODE_UNFIT,
                         "store not created: Redis has a store with the key prefix " REDIS_SCHEMA_PREFIX
                         "; set key_prefix to " REDIS_SCHEMA_PREFIX
                         " to use it, or to ela for a separate store");
        }
    }
}

static void on_empty_timer(struct loop *loop, struct loop_timer *timer)
{
    health_set_empty(CONTAINER_OF(timer, struct redis_layout_probe, empty_timer)->store, false);
}

static void start_empty_timer(struct redis_layout_probe *probe)
{
    struct loop *loop = probe->worker->loop;
    loop_timer_start(loop, &probe->empty_timer, mono_add_ms(loop_now(loop), EMPTY_GRACE_MS));
}

static void finish(struct redis_layout_probe *probe, bool is_kind_layout)
{
    enum redis_layout configured = probe->store->redis.layout;
    layout_probe_close(probe);
    if (probe->store->is_empty) {
        start_empty_timer(probe);
    }
    if (is_kind_layout
            ? configured == REDIS_FLAT
            : configured == REDIS_SHARED && probe->n_flat_nodes > probe->store->deployment.n_nodes / 2) {
        reject(probe, is_kind_layout);
        return;
    }
    if (probe->found_foreign_key) {
        log_info("redis",
                 "another election agent's keys are here; using key layout kind to respect its leases");
    } else {
        log_debug("redis", "key layout detected", LOG_TEXT("layout", is_kind_layout ? "kind" : "flat"));
    }
    if (configured == REDIS_SHARED && !is_kind_layout && probe->store->redis.mode != REDIS_SINGLE) {
        log_warning("redis", "this deployment uses an older key layout that other election agents do not "
                             "share in this redis.mode; running both can result in two leaders");
    }
    probe->on_layout(probe->store, is_kind_layout               ? REDIS_SHARED
                                   : configured == REDIS_SHARED ? REDIS_KIND
                                                                : REDIS_FLAT);
}

static void evaluate(struct loop *loop, struct loop_task *task)
{
    struct redis_layout_probe *probe = CONTAINER_OF(task, struct redis_layout_probe, evaluate);
    unsigned n = (unsigned)probe->store->deployment.n_nodes;
    if (probe->finished || probe->store->closing) {
        return;
    }
    struct layout_decision decision =
        layout_decide(probe->values, n, probe->timed_out, layout_for_new_deployment(probe));
    if (decision.step == LAYOUT_DECIDED) {
        finish(probe, decision.layout == LAYOUT_KIND);
        return;
    }
    probe->withholds_layout = decision.step == LAYOUT_EMPTY && probe->found_other_store;
    if (probe->withholds_layout) {
        report_other_store(probe);
    } else if (decision.step == LAYOUT_EMPTY) {
        start_empty_timer(probe);
        health_set_empty(probe->store, true);
    } else if (decision.step == LAYOUT_WAIT) {
        health_set_empty(probe->store, false);
    }
    if (decision.step == LAYOUT_SCAN && !probe->scanning) {
        scan_all_shards(probe);
    }
    send_commands(probe, &decision);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct redis_layout_probe *probe = CONTAINER_OF(timer, struct redis_layout_probe, timer);
    probe->timed_out = true;
    probe->reads_copies = is_cluster(probe);
    for (size_t i = 0; i < probe->n_clusters; i++) {
        membership_recheck(probe->clusters[i]);
    }
    for (struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        server->paused = false;
        server->poll_due = true;
        server->map_requested = false;
    }
    loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), RETRY_MS));
    schedule_evaluation(probe);
}

/* --- Opening and closing --- */

struct redis_layout_probe *layout_probe_new(struct redis_store *store,
                                            void (*on_layout)(struct redis_store *store,
                                                              enum redis_layout layout))
{
    struct redis_layout_probe *probe = mem_zalloc(sizeof *probe);
    struct loop *loop = store->workers[0].loop;
    probe->store = store;
    probe->on_layout = on_layout;
    probe->worker = &store->workers[0];
    probe->evaluate.run = evaluate;
    probe->timer.fire = on_timer;
    probe->empty_timer.fire = on_empty_timer;
    loop_timer_start(loop, &probe->timer, mono_add_ms(loop_now(loop), UNREACHABLE_WAIT_MS));
    for (unsigned i = 0; i < store->deployment.n_nodes; i++) {
        add_server(probe, i, 0, &store->deployment.urls[i].servers[0])->stores_layout = true;
    }
    probe->n_clusters = is_cluster(probe) ? store->deployment.n_nodes : 0;
    for (unsigned i = 0; i < probe->n_clusters; i++) {
        probe->clusters[i] = membership_new(&(struct membership_options){
            .worker = probe->worker,
            .node = i,
            .connects_to_seeds = has_several_seeds(probe, i),
            .on_chosen = on_chosen,
            .user = probe,
        });
    }
    return probe;
}

const struct node_ids *layout_probe_cluster_ids(const struct redis_layout_probe *probe, unsigned node)
{
    return membership_ids(probe->clusters[node]);
}

/* Any connected server can lead to a copy of the layout, and so can a seed that has not been tried yet. */
static bool may_cluster_respond(const struct redis_layout_probe *probe, unsigned node)
{
    size_t n_seeds = probe->store->deployment.urls[node].n_servers;
    for (const struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        if (server->node == node &&
            (conn_is_ready(&server->conn) || (!server->owns_address && server->n_failures < n_seeds))) {
            return true;
        }
    }
    return false;
}

bool layout_probe_can_succeed(const struct redis_layout_probe *probe)
{
    unsigned reachable = 0;
    for (const struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        bool may_reply = is_cluster(probe) ? may_cluster_respond(probe, server->node) : may_respond(server);
        reachable += server->stores_layout && may_reply ? 1 : 0;
    }
    return probe->finished ? !probe->rejected
                           : !probe->withholds_layout && reachable > probe->store->deployment.n_nodes / 2;
}

void layout_probe_close(struct redis_layout_probe *probe)
{
    probe->finished = true;
    loop_timer_stop(probe->worker->loop, &probe->timer);
    loop_timer_stop(probe->worker->loop, &probe->empty_timer);
    for (struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        conn_close(&server->conn);
    }
    for (size_t i = 0; i < probe->n_clusters; i++) {
        membership_close(probe->clusters[i]);
    }
}

bool layout_probe_is_closed(const struct redis_layout_probe *probe)
{
    for (const struct probed_server *server = probe->servers; server != NULL; server = server->next) {
        if (!conn_is_closed(&server->conn)) {
            return false;
        }
    }
    for (size_t i = 0; i < probe->n_clusters; i++) {
        if (!membership_is_closed(probe->clusters[i])) {
            return false;
        }
    }
    return !probe->evaluate.queued;
}

void layout_probe_free(struct redis_layout_probe *probe)
{
    while (probe->servers != NULL) {
        struct probed_server *server = probe->servers;
        probe->servers = server->next;
        conn_fini(&server->conn);
        if (server->owns_address) {
            redis_address_free((struct redis_address *)server->address);
        }
        mem_free(server);
    }
    for (size_t i = 0; i < probe->n_clusters; i++) {
        membership_free(probe->clusters[i]);
    }
    mem_free(probe);
}
