/*
 * Implements the store interface: opens and closes the store, and connects its layers. Requests continue in
 * request.c.
 */
#include "store/redis/redis.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/random.h"
#include "config/config.h"
#include "core/names.h"
#include "metrics/id.h"
#include "store/redis/catalog/catalog.h"
#include "store/redis/conn/resolver.h"
#include "store/redis/events/pubsub.h"
#include "store/redis/metadata/last_reads.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/metadata/throttle.h"
#include "store/redis/request.h"
#include "store/redis/topology/topology.h"
#include "store/redis/worker/health.h"
#include "store/redis/worker/startup.h"

/* The maximum time that closing the store waits for rollbacks, and for writes to the slower nodes. */
#define CLOSE_TIMEOUT_US INT64_C(500000)
#define STEP_PAUSE_NS    200000
/*
 * The maximum time that opening the store waits to read the key layout from Redis. After that the store opens
 * anyway, and requests fail until the layout is known.
 */
#define OPEN_TIMEOUT_US INT64_C(1500000)

static struct redis_store *redis_of(struct store *store)
{
    return CONTAINER_OF(store, struct redis_store, store);
}

/* --- Store operations --- */

static void submit(struct store *store, unsigned index, struct election_request *request)
{
    redis_request_submit(&redis_of(store)->workers[index], request);
}

static void heartbeat(struct store *store, unsigned worker, const struct election_heartbeat *heartbeat)
{
    struct redis_store *self = redis_of(store);
    if (!self->closing && self->workers[worker].open) {
        redis_candidates_heartbeat(group_of(&self->workers[worker], heartbeat->kind, heartbeat->election),
                                   heartbeat);
    } else if (heartbeat->done != NULL) {
        heartbeat->done(heartbeat->user);
    }
}

static void note_candidate(struct store *store, unsigned worker, const struct election_request *campaign)
{
    struct redis_store *self = redis_of(store);
    if (!self->closing && self->workers[worker].open && self->workers[worker].candidate_throttle != NULL) {
        struct redis_group *group = group_of(&self->workers[worker], campaign->kind, campaign->election);
        const struct quorum_names names = {.kind = campaign->kind,
                                           .election = campaign->election,
                                           .candidate = campaign->candidate,
                                           .hash = redis_hash(campaign->kind, campaign->election)};
        redis_candidates_add(group, &names, campaign->priority);
        group_schedule_update(group);
    }
}

static void publish(struct store *store, unsigned worker, struct str kind, struct str election,
                    struct str text)
{
    struct redis_store *self = redis_of(store);
    if (!self->closing && self->workers[worker].open) {
        pubsub_publish(group_of(&self->workers[worker], kind, election), text);
    }
}

static bool shard_is_up(struct store *store, unsigned index, struct str kind, struct str election)
{
    struct redis_store *self = redis_of(store);
    struct redis_worker *worker = &self->workers[index];
    return self->groups > 1 && worker->open && !self->closing && group_of(worker, kind, election)->is_up;
}

static void status(struct store *store, struct store_status *out)
{
    health_status(redis_of(store), out);
    out->connecting = redis_of(store)->workers_connecting > 0;
    redis_store_id_get(redis_of(store), out);
}

static void count(struct store *store, void (*row)(void *arg, struct str kind, uint64_t elections), void *arg)
{
    struct redis_store *self = redis_of(store);
    for (unsigned i = 0; i < self->n_workers; i++) {
        redis_counts_report(&self->workers[i].counts, row, arg);
    }
}

static void report_counters(struct store *store, uint64_t *out)
{
    struct redis_store *self = CONTAINER_OF(store, struct redis_store, store);
    out[METRICS_ID_claim_retries] = atomic_load_explicit(&self->claims_low, memory_order_relaxed);
    out[METRICS_ID_undo_pending] = atomic_load_explicit(&self->undos, memory_order_relaxed);
    out[METRICS_ID_under_replicated] = atomic_load_explicit(&self->under_replicated, memory_order_relaxed);
    out[METRICS_ID_polling_only] = atomic_load_explicit(&self->polls_only, memory_order_relaxed);
    out[METRICS_ID_store_wait] = health_recovery_left_s(self);
}

static void report_nodes(struct store *store, void (*row)(void *arg, const char *node, int state), void *arg)
{
    struct redis_store *self = redis_of(store);
    for (size_t i = 0; i < self->deployment.n_nodes * self->deployment.shards; i++) {
        uv_mutex_lock(&self->lock);
        enum quorum_node_state state = self->health[i].state;
        bool rejects_writes = self->health[i].rejects_writes;
        uv_mutex_unlock(&self->lock);
        if (self->is_empty && state == QUORUM_NODE_CHECKING) {
            state = QUORUM_NODE_READY;
        }
        bool recovering = state == QUORUM_NODE_RECOVERING || state == QUORUM_NODE_CHECKING;
        row(arg, self->health[i].name,
            rejects_writes               ? 2
            : state == QUORUM_NODE_READY ? 0
            : recovering                 ? 1
                                         : 2);
    }
}

static void metrics(struct store *store, const struct store_metrics *out)
{
    if (out->node != NULL) {
        report_nodes(store, out->node, out->arg);
    }
    static_assert(REDIS_NODES_MAX <= STORE_SERVERS_MAX, "each node needs a server ID");
    for (size_t i = 0; out->server_ids != NULL && i < REDIS_NODES_MAX; i++) {
        out->server_ids[i] = redis_of(store)->server_ids[i];
    }
    if (out->numbers != NULL) {
        report_counters(store, out->numbers);
    }
}

static void reload(struct store *store)
{
    struct redis_store *self = redis_of(store);
    if (self->deployment.tls != NULL) {
        tls_identity_reload(self->deployment.tls);
    }
}

static void subscribe_message(struct loop *loop, struct loop_message *message)
{
    struct redis_store *self = CONTAINER_OF(message, struct redis_store, subscribe_message);
    bool is_open = self->workers[0].open; /* if worker 0 is not open yet, start_worker() subscribes later */
    if (!self->closing && is_open && self->pubsub == NULL) {
        self->pubsub = pubsub_new(self);
        pubsub_follow_cluster(&self->workers[0]);
    }
    atomic_store_explicit(&self->subscribe_posted, false, memory_order_release);
}

static void subscribe(struct store *store, unsigned mask)
{
    struct redis_store *self = redis_of(store);
    if ((mask & STORE_EVENTS) != 0 && self->options.on_event != NULL) {
        atomic_store_explicit(&self->events_subscribed, true, memory_order_release);
    }
    if (!atomic_load_explicit(&self->subscription_requested, memory_order_relaxed) &&
        !atomic_exchange_explicit(&self->subscription_requested, true, memory_order_acq_rel)) {
        atomic_store_explicit(&self->subscribe_posted, true, memory_order_relaxed);
        loop_post(self->workers[0].loop, &self->subscribe_message);
    }
}

/* Runs one iteration of every worker's loop. Call it only while the worker threads are not running. */
static void step_loops(struct redis_store *self)
{
    bool any = false;
    for (unsigned i = 0; i < self->n_workers; i++) {
        any = loop_step(self->workers[i].loop) || any;
    }
    if (!any) {
        (void)nanosleep(&(struct timespec){.tv_nsec = STEP_PAUSE_NS}, NULL);
    }
}

/* --- Opening --- */

static void init_health(struct redis_store *self)
{
    for (unsigned i = 0; i < self->deployment.n_nodes * self->deployment.shards; i++) {
        struct redis_health *health = &self->health[i];
        const struct redis_url *url = &self->deployment.urls[i / self->deployment.shards];
        health->name = redis_url_name(url, &url->servers[i % self->deployment.shards]);
        health->state = QUORUM_NODE_DOWN;
        (void)snprintf(health->reason, sizeof health->reason, "not connected yet");
    }
}

static void *read_settings(const struct config *config, struct arena *arena)
{
    static const enum redis_mode modes[] = {
        [CONFIG_REDIS_SINGLE] = REDIS_SINGLE,
        [CONFIG_REDIS_SHARDING] = REDIS_SHARDING,
        [CONFIG_REDIS_CLUSTER] = REDIS_CLUSTER,
    };
    static const enum redis_layout layouts[] = {
        [CONFIG_REDIS_AUTO] = REDIS_AUTO,
        [CONFIG_REDIS_FLAT] = REDIS_FLAT,
        [CONFIG_REDIS_KIND] = REDIS_SHARED,
    };
    struct redis_options *options = arena_alloc(arena, sizeof *options);
    *options = (struct redis_options){
        .mode = modes[config->redis_mode],
        .layout = layouts[config->redis_key_layout],
        .waits_for_layout = true,
        .urls = (const char *const *)config->redis_urls.items,
        .n_urls = config->redis_urls.n,
        .prefix = config->key_prefix,
        .has_default_prefix = config->origin[CONFIG_SETTING_key_prefix] == NULL,
        .operation_timeout_ms = config->redis_operation_timeout_us / 1000,
        .holdoff_ms = config->store_holdoff_us / 1000,
        .allow_eviction = config->redis_allow_eviction,
        .tls_ca = config->redis_tls_ca,
        .tls_cert = config->redis_tls_cert,
        .tls_key = config->redis_tls_key,
        .tls_server_name = config->redis_tls_server_name,
    };
    return options;
}

static enum err configure(struct redis_store *self, struct error *error)
{
    const struct redis_options *redis = &self->redis;
    enum err err = deployment_init(&self->deployment, redis, error);
    if (err != EA_OK) {
        return err;
    }
    self->topology = redis->mode == REDIS_CLUSTER ? &redis_topology_cluster : &redis_topology_static;
    self->groups = redis->mode == REDIS_CLUSTER ? REDIS_SLOTS : self->deployment.shards;
    self->store.is_sharded = self->groups > 1;
    self->wire = (struct wire){.keys = &self->deployment.keys,
                               .channel = str_of(self->deployment.channel),
                               .single_node = self->deployment.n_nodes == 1,
                               .allow_eviction = redis->allow_eviction};
    init_health(self);
    return EA_OK;
}

static void start_worker(struct loop *loop, struct loop_message *message);

static void prepare_worker(struct redis_store *self, unsigned index)
{
    struct redis_worker *worker = &self->workers[index];
    struct rng random;
    worker->store = self;
    worker->index = index;
    worker->loop = self->options.workers[index];
    worker->start.deliver = start_worker;
    if (self->options.seed != 0) {
        rng_seed(&random, self->options.seed + index);
    } else {
        rng_seed_system(&random);
    }
    worker->agent = rng_next(&random) | 1; /* the ID must not be 0 */
    worker->groups = mem_zalloc(self->groups * sizeof(struct redis_group *));
    redis_counts_init(&worker->counts);
    redis_requests_init(worker);
    worker->candidate_throttle =
        self->redis.heartbeats ? NULL : mem_zalloc(sizeof *worker->candidate_throttle);
}

static void open_worker(struct redis_worker *worker)
{
    worker->open = true;
    worker->store->topology->open(worker);
    redis_startup_begin(worker);
    if (worker->index == 0) {
        redis_store_id_start(worker->store);
    }
}

static void start_worker(struct loop *loop, struct loop_message *message)
{
    struct redis_worker *worker = CONTAINER_OF(message, struct redis_worker, start);
    struct redis_store *self = worker->store;
    if (!self->closing) {
        open_worker(worker);
        if (worker->index == 0 && atomic_load_explicit(&self->subscription_requested, memory_order_relaxed) &&
            !atomic_load_explicit(&self->subscribe_posted, memory_order_relaxed)) {
            self->pubsub = pubsub_new(self);
        }
    }
    atomic_fetch_sub_explicit(&self->pending_starts, 1, memory_order_release);
}

static void open_workers(struct redis_store *store, enum redis_layout layout)
{
    deployment_set_layout(&store->deployment, layout);
    store->layout_known = true;
    for (unsigned i = 0; i < store->n_workers; i++) {
        loop_post(store->workers[i].loop, &store->workers[i].start);
    }
}

static void free_store(struct redis_store *self)
{
    for (size_t i = 0; i < self->deployment.n_nodes; i++) {
        resolver_free(self->resolvers[i]);
    }
    deployment_fini(&self->deployment);
    mem_free(self->standby_state);
    mem_free(self->id);
    uv_mutex_destroy(&self->lock);
    mem_free(self);
}

static void log_start(const struct redis_store *self)
{
    static const char *const modes[] = {"single", "sharding", "cluster"};
    log_info("redis", "opened", LOG_TEXT("mode", modes[self->redis.mode]),
             LOG_UINT("nodes", self->deployment.n_nodes), LOG_UINT("shards", self->deployment.shards),
             LOG_TEXT("prefix", self->deployment.prefix));
    const struct redis_url *secure = redis_urls_first_tls(self->deployment.urls, self->deployment.n_nodes);
    if (secure != NULL && secure->skip_verify) {
        log_warning(
            "redis",
            "Redis certificates are not verified, as the URL specifies, so connections can be intercepted");
    } else if (secure != NULL && secure->skip_host_name) {
        log_warning("redis", "Redis host names are not verified, as the URL specifies, so any certificate "
                             "from a trusted CA is accepted");
    }
    for (size_t i = 0; i < self->deployment.n_nodes; i++) {
        if (self->deployment.urls[i].unknown != NULL) {
            log_warning("redis", "ignoring an unknown parameter of the Redis URL",
                        LOG_TEXT("parameter", self->deployment.urls[i].unknown));
        }
    }
    if (self->deployment.n_nodes == 1) {
        log_warning("redis", "only one Redis node is configured; no leader can be elected while it is down "
                             "or during the hold-off that follows (docs/stores/redis-hosted.md)");
    }
}

static enum err check_options(const struct store_options *options, struct error *error)
{
    struct redis_deployment *deployment = mem_zalloc(sizeof *deployment);
    enum err err = deployment_init(deployment, options->driver_options, error);
    deployment_fini(deployment);
    mem_free(deployment);
    return err;
}

static void find_layout(struct redis_store *self)
{
    /*
     * In two configurations, the workers start without first reading the key layout from Redis: REDIS_KIND,
     * and REDIS_FLAT outside cluster mode. With REDIS_FLAT, each connection's handshake still rejects a
     * server that is set up for `redis.key_layout: kind`.
     */
    if ((self->redis.layout == REDIS_FLAT && self->redis.mode != REDIS_CLUSTER) ||
        self->redis.layout == REDIS_KIND) {
        deployment_set_layout(&self->deployment, self->redis.layout);
        for (unsigned i = 0; i < self->n_workers; i++) {
            open_worker(&self->workers[i]);
        }
        return;
    }
    struct mono deadline = mono_add_us(clock_mono(&clock_system), OPEN_TIMEOUT_US);
    atomic_store_explicit(&self->pending_starts, self->n_workers, memory_order_relaxed);
    self->layout_probe = layout_probe_new(self, open_workers);
    while (atomic_load_explicit(&self->pending_starts, memory_order_relaxed) > 0 && !self->is_empty &&
           layout_probe_can_succeed(self->layout_probe) && mono_before(clock_mono(&clock_system), deadline)) {
        step_loops(self);
    }
}

static enum err open_store(struct store **out, const struct store_options *options, struct error *error)
{
    assert(options->n_workers > 0 && options->workers != NULL && options->clock != NULL &&
           options->driver_options != NULL);
    struct redis_store *self = mem_zalloc(sizeof *self + options->n_workers * sizeof self->workers[0]);
    self->store.ops = &store_redis_ops;
    self->hooks = (struct redis_hooks){
        .cluster_changed = pubsub_follow_cluster,
        .publish_rejected = pubsub_check,
        .campaign_lost = redis_candidates_add,
        .group_updated = redis_candidates_flush,
        .before_metadata = leader_metadata_announce,
        .after_metadata = leader_metadata_store,
        .renewed = redis_meta_refresh_ttl,
        .options_received = redis_options_on_reply,
    };
    self->options = *options;
    self->redis = *(const struct redis_options *)options->driver_options;
    self->n_workers = options->n_workers;
    self->status_message.deliver = health_on_status_message;
    self->subscribe_message.deliver = subscribe_message;
    int failed = uv_mutex_init(&self->lock);
    if (failed != 0) {
        mem_free(self);
        return error_set(error, EA_IO, "cannot create a mutex: %s", uv_strerror(failed));
    }
    self->id = redis_store_id_new(self);
    enum err err = configure(self, error);
    if (err == EA_OK) {
        self->catalog = catalog_new(self);
        err = self->catalog != NULL ? EA_OK : error_set(error, EA_IO, "cannot create a mutex");
    }
    if (err != EA_OK) {
        free_store(self);
        return err;
    }
    log_start(self);
    for (unsigned i = 0; i < self->n_workers; i++) {
        prepare_worker(self, i);
    }
    for (size_t i = 0; i < self->deployment.n_nodes; i++) {
        self->resolvers[i] = resolver_new(self->workers[0].loop, &self->deployment.urls[i],
                                          self->deployment.tls, str_of(self->redis.tls_server_name));
    }
    find_layout(self);
    self->has_opened = true;
    if (self->is_empty) {
        health_post_status(self);
    }
    self->store.operation_timeout_ms = self->redis.operation_timeout_ms;
    self->options.driver_options = NULL;
    self->options.workers = NULL; /* the caller owns this array, and each worker already has its loop */
    self->redis.urls = NULL;
    *out = &self->store;
    return EA_OK;
}

/* --- Closing --- */

/* A checkpoint or option is written outside the quorum protocol, and its request completes with a majority. */
static bool awaits_replies(const struct redis_worker *worker)
{
    for (const struct redis_server *server = worker_next_server(worker, NULL); server != NULL;
         server = worker_next_server(worker, server)) {
        if (conn_is_ready(&server->conn) && server->conn.calls.head != NULL) {
            return true;
        }
    }
    return false;
}

static bool is_idle(const struct redis_store *self)
{
    for (unsigned i = 0; i < self->n_workers; i++) {
        if (self->deployment.n_nodes > 1 && awaits_replies(&self->workers[i])) {
            return false;
        }
        for (unsigned j = 0; j < self->groups; j++) {
            const struct redis_group *group = self->workers[i].groups[j];
            if (group != NULL && !quorum_idle(group->quorum)) {
                return false;
            }
        }
    }
    return true;
}

/* Returns true if a worker has been sent its start message and has not processed it yet. */
static bool is_starting(const struct redis_store *self)
{
    return self->layout_known && atomic_load_explicit(&self->pending_starts, memory_order_acquire) > 0;
}

static bool is_closed(struct redis_store *self)
{
    for (unsigned i = 0; i < self->n_workers; i++) {
        for (struct redis_server *server = worker_next_server(&self->workers[i], NULL); server != NULL;
             server = worker_next_server(&self->workers[i], server)) {
            if (!server_is_closed(server)) {
                return false;
            }
        }
    }
    for (size_t i = 0; i < self->deployment.n_nodes; i++) {
        if (!resolver_is_closed(self->resolvers[i])) {
            return false;
        }
    }
    return identity_probes_are_closed(&self->workers[0]) &&
           (self->pubsub == NULL || pubsub_is_closed(self->pubsub)) &&
           (self->layout_probe == NULL || layout_probe_is_closed(self->layout_probe)) && !is_starting(self) &&
           !atomic_load_explicit(&self->subscribe_posted, memory_order_acquire) &&
           catalog_is_idle(self->catalog) &&
           atomic_load_explicit(&self->pending_updates, memory_order_acquire) == 0 &&
           !atomic_load_explicit(&self->status_posted, memory_order_acquire);
}

static void stop_quorums(struct redis_store *self)
{
    for (unsigned i = 0; i < self->n_workers; i++) {
        struct redis_worker *worker = &self->workers[i];
        for (unsigned j = 0; j < self->groups; j++) {
            if (worker->groups[j] != NULL) {
                quorum_stop(worker->groups[j]->quorum, redis_now(worker));
                group_schedule_update(worker->groups[j]);
            }
        }
    }
}

static void close_worker(struct redis_worker *worker)
{
    struct redis_store *self = worker->store;
    struct redis_server *next;
    for (unsigned j = 0; j < self->groups; j++) {
        if (worker->groups[j] != NULL) {
            group_free(worker->groups[j]);
        }
    }
    for (struct redis_server *server = worker_next_server(worker, NULL); server != NULL; server = next) {
        next = worker_next_server(worker, server);
        server_free(server);
    }
    self->topology->close(worker);
    redis_requests_fini(worker);
    redis_counts_fini(&worker->counts);
    checkpoint_scan_free(worker->checkpoints);
    mem_free(worker->candidate_throttle);
    mem_free(worker->options_cache);
    leader_metadata_fini(worker);
    last_reads_fini(worker);
    mem_free(worker->groups);
}

static void close_store(struct store *store)
{
    struct redis_store *self = redis_of(store);
    struct mono deadline = mono_add_us(clock_mono(&clock_system), CLOSE_TIMEOUT_US);
    uv_mutex_lock(&self->lock);
    self->closing = true;
    uv_mutex_unlock(&self->lock);
    for (unsigned i = 0; i < self->n_workers; i++) {
        redis_requests_restart_deferred(&self->workers[i]);
        redis_startup_stop(&self->workers[i]);
        redis_lists_close(&self->workers[i]);
    }
    redis_store_id_stop(self);
    stop_quorums(self);
    while (!is_idle(self) && mono_before(clock_mono(&clock_system), deadline)) {
        step_loops(self);
    }
    for (unsigned i = 0; i < self->n_workers; i++) {
        for (struct redis_server *server = worker_next_server(&self->workers[i], NULL); server != NULL;
             server = worker_next_server(&self->workers[i], server)) {
            server_close(server);
        }
    }
    for (size_t i = 0; i < self->deployment.n_nodes; i++) {
        resolver_close(self->resolvers[i]);
    }
    identity_probes_close(&self->workers[0]);
    if (self->pubsub != NULL) {
        pubsub_close(self->pubsub);
    }
    if (self->layout_probe != NULL) {
        layout_probe_close(self->layout_probe);
    }
    while (!is_closed(self)) {
        step_loops(self);
    }
    step_loops(self); /* runs the tasks that the last callbacks scheduled */
    for (unsigned i = 0; i < self->n_workers; i++) {
        close_worker(&self->workers[i]);
    }
    if (self->pubsub != NULL) {
        pubsub_free(self->pubsub);
    }
    if (self->layout_probe != NULL) {
        layout_probe_free(self->layout_probe);
    }
    catalog_free(self->catalog);
    free_store(self);
}

const struct store_ops store_redis_ops = {
    .name = "redis",
    .sharing = STORE_SHARED,
    .remembers_terms = true,
    .is_pipelined = true,
    .partial_count = true,
    .settings = read_settings,
    .open = open_store,
    .check = check_options,
    .submit = submit,
    .status = status,
    .shard_is_up = shard_is_up,
    .count = count,
    .close = close_store,
    .standby_state = redis_standby_state,
    .metrics = metrics,
    .reload = reload,
    .peers = {.publish = publish,
              .subscribe = subscribe,
              .heartbeat = heartbeat,
              .note_candidate = note_candidate},
};
