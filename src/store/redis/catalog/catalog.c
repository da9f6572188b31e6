/*
 * Keeps the catalog up to date, on lane 0. A round scans every server. After that, a server's notices keep
 * the catalog complete as long as the subscription has no gap (feed.c). Every lease is on a majority, so a
 * majority of each group's servers is enough.
 *
 * Periodic rounds remove finished elections and find leases that nobody published: those of other election
 * agents, and those written only by repairs.
 */
#include "store/redis/catalog/catalog.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/worker/state.h"

#define SCAN_COUNT 1000
#define SCAN_SHORT 100            /* where nobody waits: it holds the server up for less */
#define TICK_MS    INT64_C(5)     /* between the steps of a sweep */
#define LISTEN_MS  INT64_C(250)   /* for the listeners to connect, before the first scan */
#define ROUND_MS   INT64_C(30000) /* from round to round, or so many times as long as one took: */
#define ROUND_REST 20
#define SELDOM_MS  INT64_C(3600000) /* the same when nobody has asked for so long */
#define UNUSED_MS  (24 * SELDOM_MS) /* then it forgets all */
#define SWEEP_MOST 1000

static const char scan_word[] = "scan";

struct scan {
    struct redis_call call;
    struct redis_catalog *catalog;
    struct redis_server *server;
    char cursor[24];
};

struct redis_catalog {
    struct redis_store *store;
    struct redis_worker *worker;
    struct redis_names roster;
    struct loop_message message;
    atomic_bool posted;
    atomic_int_least64_t knows_us;  /* what was granted before */
    atomic_int_least64_t wanted_us; /* by the last question */
    atomic_bool full;
    struct loop_timer timer;
    struct mono first_wanted;
    struct mono began; /* the present round, or the last one */
    struct mono ended;
    bool active;
    bool due; /* a round: somebody was deaf */
    bool sweeping;
    struct redis_names_place place;
    unsigned open; /* scans */
    struct scan *scans;
};

/* --- what is known --- */

static struct mono known_of(const struct redis_server *server)
{
    struct mono unknown = {0};
    return server == NULL || server->scanned.us == 0 ? unknown : feed_heard(server, server->scanned);
}

/* Of the servers of one group: up to when a majority of them knows. */
static struct mono majority_knows(const struct mono *known, size_t n)
{
    struct mono best = {0};
    for (size_t i = 0; i < n; i++) {
        size_t as_much = 0;
        for (size_t j = 0; j < n; j++) {
            as_much += !mono_before(known[j], known[i]);
        }
        best = as_much > n / 2 && mono_before(best, known[i]) ? known[i] : best;
    }
    return best;
}

/* In cluster mode there is a group for each slot; neighbours mostly have the same owners. */
static void reckon(struct redis_catalog *catalog)
{
    const struct redis_store *store = catalog->store;
    const struct redis_server *owners[REDIS_NODES_MAX] = {NULL};
    struct mono known[REDIS_NODES_MAX] = {{0}};
    struct mono all = MONO_NEVER;
    for (unsigned group = 0; group < store->groups && catalog->active; group++) {
        bool news = group == 0;
        for (unsigned node = 0; node < store->n_nodes; node++) {
            const struct redis_server *owner = worker_server(catalog->worker, node, group);
            if (owner != owners[node]) {
                owners[node] = owner;
                known[node] = known_of(owner);
                news = true;
            }
        }
        if (news) {
            all = mono_min(all, majority_knows(known, store->n_nodes));
        }
    }
    atomic_store_explicit(&catalog->knows_us, catalog->active ? all.us : 0, memory_order_release);
}

bool catalog_knows(struct redis_catalog *catalog, struct mono asked)
{
    atomic_store_explicit(&catalog->wanted_us, asked.us, memory_order_relaxed);
    if (atomic_load_explicit(&catalog->knows_us, memory_order_acquire) >= asked.us) {
        return true;
    }
    if (!atomic_exchange_explicit(&catalog->posted, true, memory_order_acq_rel)) {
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

struct redis_names *catalog_roster(struct redis_catalog *catalog)
{
    return &catalog->roster;
}

/* --- a round --- */

/* Not later than that. */
static void plan(struct redis_catalog *catalog, int64_t ms)
{
    struct loop *loop = catalog->worker->loop;
    struct mono at = mono_add_ms(loop_now(loop), ms);
    if (!wheel_started(&catalog->timer.entry) || mono_before(at, catalog->timer.entry.at)) {
        loop_timer_start(loop, &catalog->timer, at);
    }
}

static bool is_waited_for(const struct redis_catalog *catalog)
{
    return atomic_load_explicit(&catalog->wanted_us, memory_order_relaxed) >
           atomic_load_explicit(&catalog->knows_us, memory_order_relaxed);
}

static void add(struct redis_catalog *catalog, struct str kind, struct str election)
{
    if (!redis_names_add(&catalog->roster, kind, election, clock_mono(loop_clock(catalog->worker->loop))) &&
        !atomic_exchange_explicit(&catalog->full, true, memory_order_relaxed)) {
        log_warning("redis", "too many elections to list");
    }
}

static void scan_over(struct scan *scan, bool whole)
{
    struct redis_catalog *catalog = scan->catalog;
    scan->server->scanned = whole ? catalog->began : scan->server->scanned;
    scan->server = NULL;
    if (--catalog->open > 0) {
        reckon(catalog); /* a majority may do */
        return;
    }
    reckon(catalog);
    catalog->ended = loop_now(catalog->worker->loop);
    mem_free(catalog->scans);
    catalog->scans = NULL;
    /* What this round did not find has ended. */
    catalog->sweeping = atomic_load_explicit(&catalog->knows_us, memory_order_relaxed) >= catalog->began.us;
    catalog->place = (struct redis_names_place){.kind_n = 0};
    plan(catalog, TICK_MS);
}

static void scan_on(struct scan *scan)
{
    char pattern[REDIS_PATTERN_BYTES_MAX];
    if (!conn_is_ready(&scan->server->conn)) {
        scan_over(scan, false);
        return;
    }
    size_t n = redis_key_write_names_pattern(&scan->catalog->store->keys, pattern);
    scan->call.replies = 1;
    struct buf *out = server_call(scan->server, &scan->call);
    resp_begin(out, 6);
    resp_add(out, STR("SCAN"));
    resp_add(out, str_of(scan->cursor));
    resp_add(out, STR("MATCH"));
    resp_add(out, (struct str){pattern, n});
    resp_add(out, STR("COUNT"));
    resp_add_u64(out, is_waited_for(scan->catalog) ? SCAN_COUNT : SCAN_SHORT);
}

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct scan *scan = CONTAINER_OF(call, struct scan, call);
    struct redis_catalog *catalog = scan->catalog;
    const struct resp_value *items = value->items;
    if (value->type == RESP_ERROR) {
        char words[REDIS_WORDS_BYTES];
        redis_error_words(value->str, words);
        write_probe_refused(scan->server, scan_word, redis_error_of(value->str), words);
        scan_over(scan, false);
        return EA_OK;
    }
    if (value->type != RESP_ARRAY || value->n != 2 || items[0].type != RESP_STRING ||
        items[0].str.n >= sizeof scan->cursor || items[1].type != RESP_ARRAY) {
        scan_over(scan, false);
        return EA_PROTOCOL;
    }
    write_probe_took(scan->server, scan_word);
    for (size_t i = 0; i < items[1].n; i++) {
        struct str kind;
        struct str election;
        if (items[1].items[i].type == RESP_STRING &&
            redis_key_names(&catalog->store->keys, items[1].items[i].str, &kind, &election)) {
            add(catalog, kind, election);
        }
    }
    (void)snprintf(scan->cursor, sizeof scan->cursor, "%.*s", STR_ARG(items[0].str));
    if (strcmp(scan->cursor, "0") == 0) {
        scan_over(scan, true);
    } else {
        scan_on(scan);
    }
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    scan_over(CONTAINER_OF(call, struct scan, call), false);
}

/* Whom a round would ask. */
static bool is_asked(const struct redis_server *server)
{
    return conn_is_ready(&server->conn) && server->conn.hello.master;
}

static void begin(struct redis_catalog *catalog)
{
    size_t n = 0;
    size_t i = 0;
    struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        n += is_asked(server);
    }
    catalog->began = clock_mono(loop_clock(catalog->worker->loop));
    catalog->ended = catalog->began;
    catalog->due = false;
    if (n == 0) {
        plan(catalog, LISTEN_MS);
        return;
    }
    catalog->scans = mem_zalloc(n * sizeof *catalog->scans);
    catalog->open = (unsigned)n;
    while ((server = worker_next_server(catalog->worker, server)) != NULL && i < n) {
        if (is_asked(server)) {
            catalog->scans[i] = (struct scan){.call = {.reply = on_reply, .lost = on_lost},
                                              .catalog = catalog,
                                              .server = server,
                                              .cursor = "0"};
            scan_on(&catalog->scans[i++]);
        }
    }
}

/* --- when --- */

static void rest(struct redis_catalog *catalog)
{
    struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        server->scanned.us = 0;
    }
    catalog->active = false;
    catalog->sweeping = false;
    atomic_store_explicit(&catalog->full, false, memory_order_relaxed);
    reckon(catalog);
    redis_names_clear(&catalog->roster);
}

static bool all_hear(const struct redis_catalog *catalog)
{
    const struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        if (is_asked(server) && !feed_hears(server)) {
            return false;
        }
    }
    return true;
}

static void fire(struct loop *loop, struct loop_timer *timer)
{
    struct redis_catalog *catalog = CONTAINER_OF(timer, struct redis_catalog, timer);
    struct mono now = loop_now(loop);
    struct mono wanted = {atomic_load_explicit(&catalog->wanted_us, memory_order_relaxed)};
    int64_t took_ms = mono_sub(catalog->ended, catalog->began) / 1000;
    int64_t rest_ms = took_ms * ROUND_REST > ROUND_MS ? took_ms * ROUND_REST : ROUND_MS;
    rest_ms = mono_sub(now, wanted) > SELDOM_MS * 1000 && rest_ms < SELDOM_MS ? SELDOM_MS : rest_ms;
    if (catalog->open > 0 || !catalog->active || catalog->store->closing) {
        return;
    }
    if (catalog->sweeping) {
        catalog->sweeping = !redis_names_sweep(&catalog->roster, catalog->began, &catalog->place, SWEEP_MOST);
        plan(catalog, TICK_MS);
    } else if (mono_sub(now, wanted) > UNUSED_MS * 1000) {
        rest(catalog);
    } else if (catalog->began.us == 0 && !all_hear(catalog) &&
               mono_sub(now, catalog->first_wanted) < LISTEN_MS * 1000) {
        plan(catalog, 1);
    } else if (catalog->began.us == 0 || catalog->due || is_waited_for(catalog) ||
               mono_sub(now, catalog->ended) >= rest_ms * 1000) {
        begin(catalog);
    } else {
        plan(catalog, rest_ms - mono_sub(now, catalog->ended) / 1000);
    }
}

/* A list waits: who listens is asked whether it has heard all; where it has not, or cannot, a round is due. */
static void wanted(struct loop *loop, struct loop_message *message)
{
    struct redis_catalog *catalog = CONTAINER_OF(message, struct redis_catalog, message);
    atomic_store_explicit(&catalog->posted, false, memory_order_release);
    if (catalog->store->closing || !catalog->worker->open) {
        return;
    }
    if (!catalog->active) {
        catalog->active = true;
        catalog->began.us = 0;
        catalog->first_wanted = loop_now(loop);
    }
    struct redis_server *server = NULL;
    while ((server = worker_next_server(catalog->worker, server)) != NULL) {
        if (is_asked(server)) {
            feed_ask(server);
        }
    }
    plan(catalog, all_hear(catalog) ? LISTEN_MS : 0);
}

/* --- what is heard --- */

void catalog_changed(struct redis_catalog *catalog, bool began_to_hear)
{
    reckon(catalog);
    if (began_to_hear && catalog->active && catalog->began.us != 0) {
        catalog->due = true; /* what was published before is lost */
        plan(catalog, LISTEN_MS);
    }
}

void catalog_heard(struct redis_catalog *catalog, const struct merge_notice *notice)
{
    if (catalog->active && notice->action != ACTION_RESIGNED) {
        add(catalog, notice->kind, notice->election);
    }
}

/* --- life --- */

struct redis_catalog *catalog_new(struct redis_store *store)
{
    struct redis_catalog *catalog = mem_zalloc(sizeof *catalog);
    catalog->store = store;
    catalog->worker = &store->workers[0];
    catalog->message.deliver = wanted;
    catalog->timer.fire = fire;
    if (!redis_names_init(&catalog->roster)) {
        mem_free(catalog);
        return NULL;
    }
    return catalog;
}

bool catalog_is_quiet(const struct redis_catalog *catalog)
{
    return !atomic_load_explicit(&catalog->posted, memory_order_acquire);
}

void catalog_free(struct redis_catalog *catalog)
{
    loop_timer_stop(catalog->worker->loop, &catalog->timer);
    mem_free(catalog->scans);
    redis_names_fini(&catalog->roster);
    mem_free(catalog);
}
