/*
 * Keeps the catalog, the set of known election names, up to date. Runs on worker 0.
 *
 * A round is one scan of the keys of every server. After a round, the catalog learns of new elections from
 * the leader changes that each server publishes. This works while the pub/sub connection to that server (its
 * feed, see feed.c) stays up. Every lease is stored on a majority of the nodes, so the feeds of a majority
 * are enough.
 *
 * Rounds are repeated periodically, for two reasons:
 *  - They remove the elections that no longer have a lease.
 *  - They find leases that were written without a pub/sub message. Third-party agents and the quorum's
 *    repairs write such leases.
 */
#include "store/redis/catalog/catalog.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/worker/scan.h"

/*
 * The COUNT argument of SCAN while no list request is waiting. A smaller count blocks the server for less
 * time.
 */
#define SCAN_COUNT_BACKGROUND 100
/* the pause between two batches when vacant elections are removed from the catalog */
#define SWEEP_PAUSE_MS INT64_C(5)
/* how long to wait for the pub/sub connections before starting a scan */
#define SUBSCRIBE_WAIT_MS INT64_C(250)
/*
 * The pause between two scans of all servers (rounds) is at least ROUND_PAUSE_MIN_MS, and at least ROUND_PAUSE_FACTOR
 * times the duration of the last scan.
 */
#define ROUND_PAUSE_MIN_MS INT64_C(30000)
#define ROUND_PAUSE_FACTOR 20
/* If no list request has arrived for this long, the pause between scans also grows to this length. */
#define IDLE_ROUND_PAUSE_MS INT64_C(3600000)
/* The catalog is emptied if no list request has arrived for this long. */
#define UNUSED_TIMEOUT_MS (24 * IDLE_ROUND_PAUSE_MS)
#define SWEEP_BATCH       1000

static const char scan_command_name[] = "scan";

struct catalog_scan {
    struct redis_scan keys;
    struct redis_catalog *catalog;
    struct redis_server *server;
};

struct redis_catalog {
    struct redis_store *store;
    struct redis_worker *worker;
    struct redis_names names;
    struct loop_message message;
    atomic_bool update_queued;
    /* every election whose lease was granted before this time is in `names` */
    atomic_int_least64_t complete_until_us;
    atomic_int_least64_t requested_us; /* the time of the latest list request */
    atomic_bool full;
    struct loop_timer timer;
    struct mono first_requested;
    struct mono round_started_at; /* when the current or most recent scan of all servers started */
    struct mono round_ended_at;
    bool active;
    bool rescan_due; /* true if a pub/sub connection was restored, so leader changes may have been missed */
    bool sweeping;
    struct redis_names_cursor sweep_cursor;
    unsigned pending_scans;
    struct catalog_scan *scans;
};

/* --- Tracking how complete the catalog is --- */

static struct mono server_complete_until(const struct redis_server *server)
{
    struct mono unknown = {0};
    return server == NULL || server->scanned.us == 0 ? unknown : feed_complete_until(server, server->scanned);
}

/*
 * The catalog contains every lease that server i granted before until[i]. Returns the latest time that a
 * majority of the n values in `until` have reached.
 */
static struct mono majority_complete_until(const struct mono *until, size_t n)
{
    struct mono best = {0};
    for (size_t i = 0; i < n; i++) {
        size_t at_least = 0;
        for (size_t j = 0; j < n; j++) {
            at_least += !mono_before(until[j], until[i]);
        }
        if (at_least > n / 2 && mono_before(best, until[i])) {
            best = until[i];
        }
    }
    return best;
}

/*
 * Recomputes complete_until_us. The catalog contains every lease that was granted before that time. Each
 * group (a shard or a cluster slot) has its own such time, and the result is the earliest of them.
 *
 * Most cluster slots have the same servers as the slot before, so the loop skips them.
 */
static void update_completeness(struct redis_catalog *catalog)
{
    const struct redis_store *store = catalog->store;
    const struct redis_server *owners[REDIS_NODES_MAX] = {NULL};
    struct mono until[REDIS_NODES_MAX] = {{0}};
    struct mono all = MONO_NEVER;
    for (unsigned group = 0; group < store->groups && catalog->active; group++) {
        bool changed = group == 0;
        for (unsigned node = 0; node < store->deployment.n_nodes; node++) {
            const struct redis_server *owner = worker_server(catalog->worker, node, group);
            if (owner != owners[node]) {
                owners[node] = owner;
                until[node] = server_complete_until(owner);
                changed = true;
            }
        }
        if (changed) {
            all = mono_min(all, majority_complete_until(until, store->deployment.n_nodes));
        }
    }
    atomic_store_explicit(&catalog->complete_until_us, catalog->active ? all.us : 0, memory_order_release);
}

bool catalog_is_current(struct redis_catalog *catalog, struct mono requested_at)
{
    atomic_store_explicit(&catalog->requested_us, requested_at.us, memory_order_relaxed);
    if (atomic_load_explicit(&catalog->complete_until_us, memory_order_acquire) >= requested_at.us) {
        return true;
    }
    if (!atomic_exchange_explicit(&catalog->update_queued, true, memory_order_acq_rel)) {
        loop_post(catalog->store->workers[0].loop, &catalog->message);
    }
    return false;
}

const char *catalog_reason(const struct redis_catalog *catalog)
{
    return atomic_load_explicit(&catalog->full, memory_order_relaxed)
               ? "too many elections to list"
               : "still scanning Redis for elections; retry in a few seconds";
}

struct redis_names *catalog_names(struct redis_catalog *catalog)
{
    return &catalog->names;
}

/* --- Scanning the servers --- */

/* Makes the timer fire within `ms` milliseconds. An earlier deadline is kept. */
static void schedule_within(struct redis_catalog *catalog, int64_t ms)
{
    struct loop *loop = catalog->worker->loop;
    struct mono at = mono_add_ms(loop_now(loop), ms);
    if (!wheel_started(&catalog->timer.entry) || mono_before(at, catalog->timer.entry.at)) {
        loop_timer_start(loop, &catalog->timer, at);
    }
}

static bool has_waiting_list(const struct redis_catalog *catalog)
{
    return atomic_load_explicit(&catalog->requested_us, memory_order_relaxed) >
           atomic_load_explicit(&catalog->complete_until_us, memory_order_relaxed);
}

static void add_name(struct redis_catalog *catalog, struct str kind, struct str election)
{
    if (!redis_names_add(&catalog->names, kind, election, clock_mono(loop_clock(catalog->worker->loop))) &&
        !atomic_exchange_explicit(&catalog->full, true, memory_order_relaxed)) {
        log_warning("redis", "too many elections to list");
    }
}

static unsigned next_scan_count(struct redis_scan *keys)
{
    const struct catalog_scan *scan = CONTAINER_OF(keys, struct catalog_scan, keys);
    return has_waiting_list(scan->catalog) ? WIRE_SCAN_COUNT : SCAN_COUNT_BACKGROUND;
}

static void on_key(struct redis_scan *keys, struct str key)
{
    struct redis_catalog *catalog = CONTAINER_OF(keys, struct catalog_scan, keys)->catalog;
    struct str kind;
    struct str election;
    if (redis_key_parse_names(&catalog->store->deployment.keys, key, &kind, &election)) {
        add_name(catalog, kind, election);
    }
}

static void on_scan_done(struct redis_scan *keys, bool complete, struct str error)
{
    const struct catalog_scan *scan = CONTAINER_OF(keys, struct catalog_scan, keys);
    struct redis_catalog *catalog = scan->catalog;
    if (complete) {
        scan->server->scanned = catalog->round_started_at;
        write_probe_note_accepted(scan->server, scan_command_name);
    } else if (error.n > 0) {
        write_probe_note_error(scan->server, scan_command_name, error);
    }
    /* Update after each server's scan, because scans of a majority are enough to answer a list request. */
    update_completeness(catalog);
    if (--catalog->pending_scans > 0) {
        return;
    }
    catalog->round_ended_at = loop_now(catalog->worker->loop);
    mem_free(catalog->scans);
    catalog->scans = NULL;
    /*
     * Start removing the elections that this round did not find, because they no longer have a lease. That is
     * certain only if the round scanned a majority of the servers of every shard or cluster slot.
     */
    catalog->sweeping = atomic_load_explicit(&catalog->complete_until_us, memory_order_relaxed) >=
                        catalog->round_started_at.us;
    catalog->sweep_cursor = (struct redis_names_cursor){.kind_n = 0};
    schedule_within(catalog, SWEEP_PAUSE_MS);
}

static bool is_scannable(const struct redis_server *server)
{
    return conn_is_ready(&server->conn) && server->conn.hello.master;
}

static void start_round(struct redis_catalog *catalog)
{
    size_t n = 0;
    size_t i = 0;
    struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        n += is_scannable(server);
    }
    catalog->round_started_at = clock_mono(loop_clock(catalog->worker->loop));
    catalog->round_ended_at = catalog->round_started_at;
    catalog->rescan_due = false;
    if (n == 0) {
        schedule_within(catalog, SUBSCRIBE_WAIT_MS);
        return;
    }
    catalog->scans = mem_zalloc(n * sizeof *catalog->scans);
    catalog->pending_scans = (unsigned)n;
    while ((server = worker_next_server(catalog->worker, server)) != NULL && i < n) {
        if (is_scannable(server)) {
            struct catalog_scan *scan = &catalog->scans[i++];
            *scan = (struct catalog_scan){.keys = {.conn = &server->conn,
                                                   .next_count = next_scan_count,
                                                   .on_key = on_key,
                                                   .done = on_scan_done},
                                          .catalog = catalog,
                                          .server = server};
            scan->keys.pattern_bytes =
                redis_key_write_names_pattern(&catalog->store->deployment.keys, scan->keys.pattern);
            redis_scan_start(&scan->keys);
        }
    }
}

/* --- Scheduling scans --- */

static void deactivate(struct redis_catalog *catalog)
{
    struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        server->scanned.us = 0;
    }
    catalog->active = false;
    catalog->sweeping = false;
    atomic_store_explicit(&catalog->full, false, memory_order_relaxed);
    update_completeness(catalog);
    redis_names_clear(&catalog->names);
}

static bool all_subscribed(const struct redis_catalog *catalog)
{
    const struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        if (is_scannable(server) && !feed_is_subscribed(server)) {
            return false;
        }
    }
    return true;
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct redis_catalog *catalog = CONTAINER_OF(timer, struct redis_catalog, timer);
    struct mono now = loop_now(loop);
    struct mono requested = {atomic_load_explicit(&catalog->requested_us, memory_order_relaxed)};
    int64_t took_ms = mono_sub(catalog->round_ended_at, catalog->round_started_at) / 1000;
    int64_t pause_ms =
        took_ms * ROUND_PAUSE_FACTOR > ROUND_PAUSE_MIN_MS ? took_ms * ROUND_PAUSE_FACTOR : ROUND_PAUSE_MIN_MS;
    if (mono_sub(now, requested) > IDLE_ROUND_PAUSE_MS * 1000 && pause_ms < IDLE_ROUND_PAUSE_MS) {
        pause_ms = IDLE_ROUND_PAUSE_MS;
    }
    if (catalog->pending_scans > 0 || !catalog->active || catalog->store->closing) {
        return;
    }
    if (catalog->sweeping) {
        catalog->sweeping = !redis_names_sweep(&catalog->names, catalog->round_started_at,
                                               &catalog->sweep_cursor, SWEEP_BATCH);
        schedule_within(catalog, SWEEP_PAUSE_MS);
    } else if (mono_sub(now, requested) > UNUSED_TIMEOUT_MS * 1000) {
        deactivate(catalog);
    } else if (catalog->round_started_at.us == 0 && !all_subscribed(catalog) &&
               mono_sub(now, catalog->first_requested) < SUBSCRIBE_WAIT_MS * 1000) {
        schedule_within(catalog, 1);
    } else if (catalog->round_started_at.us == 0 || catalog->rescan_due || has_waiting_list(catalog) ||
               mono_sub(now, catalog->round_ended_at) >= pause_ms * 1000) {
        start_round(catalog);
    } else {
        schedule_within(catalog, pause_ms - mono_sub(now, catalog->round_ended_at) / 1000);
    }
}

/*
 * Runs on worker 0 when a list request is waiting for the catalog. Sends a PING on each server's pub/sub
 * connection. The replies confirm that all earlier leader changes have arrived. Also starts the catalog's
 * timer, which scans the servers if the request is still waiting by then.
 */
static void on_list_requested(struct loop *loop, struct loop_message *message)
{
    struct redis_catalog *catalog = CONTAINER_OF(message, struct redis_catalog, message);
    atomic_store_explicit(&catalog->update_queued, false, memory_order_release);
    if (catalog->store->closing || !catalog->worker->open) {
        return;
    }
    if (!catalog->active) {
        catalog->active = true;
        catalog->round_started_at.us = 0;
        catalog->first_requested = loop_now(loop);
    }
    struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        if (is_scannable(server)) {
            feed_sync(server);
        }
    }
    schedule_within(catalog, all_subscribed(catalog) ? SUBSCRIBE_WAIT_MS : 0);
}

/* --- Input from the pub/sub connections (feed.c) --- */

void catalog_on_feed_changed(struct redis_catalog *catalog, bool subscribed)
{
    update_completeness(catalog);
    if (subscribed && catalog->active && catalog->round_started_at.us != 0) {
        catalog->rescan_due = true; /* leader changes published while the connection was down were missed */
        schedule_within(catalog, SUBSCRIBE_WAIT_MS);
    }
}

void catalog_on_notice(struct redis_catalog *catalog, const struct merge_notice *notice)
{
    /*
     * Skip election names that this agent's key layout does not allow. An agent with another layout can
     * publish such a name. Reading that election would fail, and so would the whole list request.
     */
    if (catalog->active && notice->action != ACTION_RESIGNED &&
        redis_keys_check_name(&catalog->store->deployment.keys, notice->kind, notice->election, NULL) ==
            EA_OK) {
        add_name(catalog, notice->kind, notice->election);
    }
}

/* --- Creating and freeing --- */

struct redis_catalog *catalog_new(struct redis_store *store)
{
    struct redis_catalog *catalog = mem_zalloc(sizeof *catalog);
    catalog->store = store;
    catalog->worker = &store->workers[0];
    catalog->message.deliver = on_list_requested;
    catalog->timer.fire = on_timer;
    if (!redis_names_init(&catalog->names)) {
        mem_free(catalog);
        return NULL;
    }
    return catalog;
}

bool catalog_is_idle(const struct redis_catalog *catalog)
{
    return !atomic_load_explicit(&catalog->update_queued, memory_order_acquire);
}

void catalog_free(struct redis_catalog *catalog)
{
    loop_timer_stop(catalog->worker->loop, &catalog->timer);
    mem_free(catalog->scans);
    redis_names_fini(&catalog->names);
    mem_free(catalog);
}
