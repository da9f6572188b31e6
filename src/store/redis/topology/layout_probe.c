/*
 * Reads the key layout before the lanes open; schema/layout.c evaluates the replies. Each node stores it on
 * its first shard, or in slot 0 of a Redis Cluster. If no node has one, all servers are scanned for the keys
 * of other election agents. Runs on lane 0 with temporary connections.
 */
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/conn/handshake.h"
#include "store/redis/schema/layout.h"
#include "store/redis/worker/state.h"

#define PATIENCE_MS INT64_C(1000) /* for servers that can't be reached: as long as a connection may take */
#define RETRY_MS    200
#define SCAN_COUNT  1000

struct visit {
    struct redis_layout_probe *survey;
    struct visit *next;
    unsigned node;
    unsigned position;
    const struct redis_address *address;
    bool own_address;
    bool keeps_word;
    bool asked;    /* the call is under way */
    bool troubled; /* its last answer was an error */
    bool pauses;   /* until the timer fires */
    bool explored;
    struct redis_conn conn;
    struct redis_call call;
};

struct redis_layout_probe {
    struct redis_store *store;
    struct redis_worker *worker;
    struct visit *visits;
    enum layout_word words[REDIS_NODES_MAX];
    bool exploring;
    unsigned flat_leases; /* nodes that were initialized by a process with the flat layout */
    bool rejected;
    bool foreign;
    bool patient;
    bool over;
    struct loop_timer timer;
    struct loop_task judge;
};

static void touch(struct redis_layout_probe *survey)
{
    loop_at_end(survey->worker->loop, LOOP_STAGE_STORE, &survey->judge);
}

/* --- visits --- */

static void tell(const struct visit *visit, enum quorum_node_state state, const char *reason)
{
    health_address(visit->survey->store, visit->node, visit->position, &visit->conn, state, reason);
}

static void tell_refusal(const struct visit *visit, const struct redis_error *failure, const char *words)
{
    health_refusal(visit->survey->store, visit->node, visit->position, &visit->conn, "layout", failure,
                   words);
}

static bool is_cluster(const struct redis_layout_probe *survey)
{
    return survey->store->redis.mode == REDIS_CLUSTER;
}

static void up(struct redis_conn *conn)
{
    struct visit *visit = conn->options.user;
    tell(visit, QUORUM_NODE_CHECKING, "connected");
    touch(visit->survey);
}

/* Any server of a cluster knows who keeps the word. */
static void try_another(struct visit *visit)
{
    const struct redis_url *url = &visit->survey->store->urls[visit->node];
    struct visit *seed = visit->survey->visits;
    while (seed->node != visit->node || seed->own_address) {
        seed = seed->next;
    }
    visit->keeps_word = false;
    seed->keeps_word = true;
    if (visit == seed) {
        seed->address = seed->address + 1 < url->servers + url->n_servers ? seed->address + 1 : url->servers;
        seed->conn.options.address = seed->address;
    }
}

static void down(struct redis_conn *conn, const char *reason)
{
    struct visit *visit = conn->options.user;
    if (!visit->survey->over) {
        tell(visit, QUORUM_NODE_DOWN, reason);
        if (is_cluster(visit->survey) && visit->keeps_word) {
            try_another(visit);
        }
        touch(visit->survey);
    }
}

static struct visit *add_visit(struct redis_layout_probe *survey, unsigned node, unsigned position,
                               const struct redis_address *address)
{
    struct visit *visit = mem_zalloc(sizeof *visit);
    visit->survey = survey;
    visit->node = node;
    visit->position = position;
    visit->address = address;
    visit->next = survey->visits;
    survey->visits = visit;
    struct redis_conn_options options = redis_conn_options(survey->worker, node, address);
    options.up = up;
    options.down = down;
    options.user = visit;
    conn_init(&visit->conn, &options);
    return visit;
}

/* A server that a cluster names; the same one if it is visited already. An empty host is that of the server that answered. */
static struct visit *visit_member(struct visit *from, struct str host, uint64_t port)
{
    host = host.n > 0 ? host : str_of(from->address->host);
    if (!redis_address_is_good(host, port)) {
        return NULL;
    }
    for (struct visit *visit = from->survey->visits; visit != NULL; visit = visit->next) {
        if (visit->node == from->node && visit->address->port == port &&
            str_eq(str_of(visit->address->host), host)) {
            return visit;
        }
    }
    struct visit *visit = add_visit(from->survey, from->node, 0, redis_address_new(host, (uint16_t)port));
    visit->own_address = true;
    return visit;
}

/* --- questions --- */

static void lost(struct redis_conn *conn, struct redis_call *call)
{
    CONTAINER_OF(call, struct visit, call)->asked = false;
}

static struct buf *ask(struct visit *visit,
                       enum err (*reply)(struct redis_conn *, struct redis_call *, const struct resp_value *))
{
    visit->call = (struct redis_call){.replies = 1, .reply = reply, .lost = lost};
    visit->asked = true;
    conn_sent(&visit->conn, &visit->call);
    return &visit->conn.output;
}

/* The word is kept by another server of the cluster. What else is refused is asked again, since it may pass. */
static void refused(struct visit *visit, struct str error)
{
    const struct redis_error *failure = redis_error_of(error);
    struct str host;
    uint64_t port;
    visit->troubled = true;
    visit->pauses = true;
    if (is_cluster(visit->survey) && redis_error_is(failure, "MOVED") && redirect_read(error, &host, &port)) {
        struct visit *keeper = visit_member(visit, host, port);
        if (keeper != NULL) {
            visit->keeps_word = false;
            keeper->keeps_word = true;
            return;
        }
    }
    char words[REDIS_WORDS_BYTES];
    redis_error_words(error, words);
    tell_refusal(visit, failure, words);
    /* It may have been taken out of its cluster, which the others know. */
    if (is_cluster(visit->survey) && redis_error_is(failure, "CLUSTERDOWN") &&
        visit->survey->store->urls[visit->node].n_servers > 1) {
        conn_misfit(&visit->conn, failure->cure);
    }
}

static enum err take_word(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct visit *visit = CONTAINER_OF(call, struct visit, call);
    struct redis_layout_probe *survey = visit->survey;
    visit->asked = false;
    if (value->type == RESP_ERROR) {
        refused(visit, value->str);
    } else if (value->type != RESP_STRING) {
        return EA_PROTOCOL;
    } else {
        visit->troubled = false;
        tell_refusal(visit, NULL, NULL);
        survey->flat_leases += str_eq(value->str, STR("flat leases"));
        survey->words[visit->node] = value->str.n == 0                 ? LAYOUT_NONE
                                     : str_eq(value->str, STR("kind")) ? LAYOUT_KIND
                                                                       : LAYOUT_FLAT;
    }
    touch(survey);
    return EA_OK;
}

static void ask_word(struct visit *visit, enum layout_word word)
{
    const struct redis_store *store = visit->survey->store;
    bool cluster = is_cluster(visit->survey);
    char key[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write_node(&store->keys, cluster ? store->slot_tags[0] : 0, key);
    struct buf *out = ask(visit, take_word);
    resp_begin(out, cluster ? 5 : 6);
    resp_add(out, STR("EVAL"));
    resp_add(out, redis_scripts[REDIS_SCRIPT_LAYOUT].edition[visit->conn.edition].text);
    resp_add_u64(out, cluster ? 1 : 2);
    resp_add(out, (struct str){key, n});
    if (!cluster) {
        resp_add(out, str_of(store->shards_key));
    }
    resp_add(out, word == LAYOUT_KIND ? STR("kind") : word == LAYOUT_FLAT ? STR("flat") : STR(""));
    conn_flush(&visit->conn);
}

static enum err take_keys(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value);

static void scan(struct visit *visit, struct str cursor)
{
    char pattern[REDIS_PATTERN_BYTES_MAX];
    size_t n = redis_key_write_any(&visit->survey->store->keys, pattern);
    struct buf *out = ask(visit, take_keys);
    resp_begin(out, 6);
    resp_add(out, STR("SCAN"));
    resp_add(out, cursor);
    resp_add(out, STR("MATCH"));
    resp_add(out, (struct str){pattern, n});
    resp_add(out, STR("COUNT"));
    resp_add_u64(out, SCAN_COUNT);
    conn_flush(&visit->conn);
}

static enum err take_keys(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct visit *visit = CONTAINER_OF(call, struct visit, call);
    struct redis_layout_probe *survey = visit->survey;
    size_t prefix = survey->store->keys.prefix.n + 1;
    visit->asked = false;
    touch(survey);
    if (value->type == RESP_ERROR) {
        refused(visit, value->str);
        return EA_OK;
    }
    if (value->type != RESP_ARRAY || value->n != 2 || value->items[0].type != RESP_STRING ||
        value->items[1].type != RESP_ARRAY) {
        return EA_PROTOCOL;
    }
    for (size_t i = 0; i < value->items[1].n; i++) {
        struct str key = value->items[1].items[i].str;
        survey->foreign |= key.n > prefix && layout_is_foreign((struct str){key.p + prefix, key.n - prefix});
    }
    visit->explored = survey->foreign || str_eq(value->items[0].str, STR("0"));
    if (!visit->explored) {
        scan(visit, value->items[0].str);
    }
    return EA_OK;
}

/* [first slot, last, [host, port, ...], ...]: every master has a part of the elections. */
static enum err take_members(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct visit *visit = CONTAINER_OF(call, struct visit, call);
    visit->asked = false;
    if (value->type == RESP_ERROR) {
        refused(visit, value->str);
        return EA_OK;
    }
    for (size_t i = 0; value->type == RESP_ARRAY && i < value->n; i++) {
        const struct resp_value *range = &value->items[i];
        const struct resp_value *master = range->type == RESP_ARRAY && range->n > 2 ? &range->items[2] : NULL;
        uint64_t port;
        if (master != NULL && master->type == RESP_ARRAY && master->n > 1 &&
            resp_to_u64(&master->items[1], &port)) {
            bool named = master->items[0].type == RESP_STRING;
            (void)visit_member(visit, named ? master->items[0].str : STR(""), port);
        }
    }
    scan(visit, STR("0"));
    return EA_OK;
}

static void explore(struct visit *visit)
{
    if (is_cluster(visit->survey) && visit->keeps_word) {
        struct buf *out = ask(visit, take_members);
        resp_begin(out, 2);
        resp_add(out, STR("CLUSTER"));
        resp_add(out, STR("SLOTS"));
        conn_flush(&visit->conn);
    } else {
        scan(visit, STR("0"));
    }
}

/* --- deciding --- */

static void explore_all(struct redis_layout_probe *survey)
{
    const struct redis_store *store = survey->store;
    survey->exploring = true;
    for (unsigned i = 0; i < store->n_nodes; i++) {
        for (unsigned j = 1; j < store->shards; j++) {
            (void)add_visit(survey, i, j, &store->urls[i].servers[j]);
        }
    }
}

/* It answers, or may do so in a moment. */
static bool is_coming(const struct visit *visit)
{
    bool answers = conn_is_ready(&visit->conn) && !visit->troubled;
    return answers || conn_is_coming(&visit->conn);
}

/* All that can be reached were searched. */
static bool is_explored(const struct redis_layout_probe *survey)
{
    for (const struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        if (!visit->explored && (is_coming(visit) || !survey->patient)) {
            return false;
        }
    }
    return true;
}

static enum layout_word word_of_fresh(const struct redis_layout_probe *survey)
{
    if (survey->store->redis.layout == REDIS_FLAT) {
        return LAYOUT_FLAT;
    }
    if (survey->store->redis.layout == REDIS_SHARED || survey->foreign) {
        return LAYOUT_KIND;
    }
    return survey->exploring && is_explored(survey) ? LAYOUT_FLAT : LAYOUT_UNHEARD;
}

static void ask_all(struct redis_layout_probe *survey, const struct layout_verdict *verdict)
{
    for (struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        if (visit->asked || visit->pauses || !conn_is_ready(&visit->conn)) {
            continue;
        }
        bool writes = verdict->step == LAYOUT_WRITE && visit->node == verdict->node;
        if (visit->keeps_word && (writes || survey->words[visit->node] == LAYOUT_UNHEARD)) {
            ask_word(visit, writes ? verdict->word : LAYOUT_NONE);
        } else if (survey->exploring && !visit->explored && !survey->foreign) {
            explore(visit);
        }
    }
}

static void reject(struct redis_layout_probe *survey, bool kind)
{
    struct error error;
    (void)handshake_layout_error(kind, &error);
    survey->rejected = true;
    for (const struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        tell(visit, QUORUM_NODE_UNFIT, error.text);
    }
}

static void finish(struct redis_layout_probe *survey, bool kind)
{
    enum redis_layout wanted = survey->store->redis.layout;
    survey->over = true;
    loop_timer_stop(survey->worker->loop, &survey->timer);
    for (struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        conn_close(&visit->conn);
    }
    if (kind ? wanted == REDIS_FLAT
             : wanted == REDIS_SHARED && survey->flat_leases > survey->store->n_nodes / 2) {
        reject(survey, kind);
        return;
    }
    if (survey->foreign) {
        log_info("redis",
                 "another election agent's keys are here; using key layout kind to respect its leases");
    } else {
        log_debug("redis", "key layout detected", LOG_TEXT("layout", kind ? "kind" : "flat"));
    }
    if (wanted == REDIS_SHARED && !kind && survey->store->redis.mode != REDIS_SINGLE) {
        log_warning("redis", "this deployment uses an older key layout that other election agents do not "
                             "share in this redis.mode; running both can result in two leaders");
    }
    redis_open_workers(survey->store, kind ? REDIS_SHARED : wanted == REDIS_SHARED ? REDIS_KIND : REDIS_FLAT);
}

static void judge(struct loop *loop, struct loop_task *task)
{
    struct redis_layout_probe *survey = CONTAINER_OF(task, struct redis_layout_probe, judge);
    unsigned n = (unsigned)survey->store->n_nodes;
    if (survey->over || survey->store->closing) {
        return;
    }
    struct layout_verdict verdict = layout_judge(survey->words, n, survey->patient, word_of_fresh(survey));
    if (verdict.step == LAYOUT_SETTLED) {
        finish(survey, verdict.word == LAYOUT_KIND);
        return;
    }
    if (verdict.step == LAYOUT_EXPLORE && !survey->exploring) {
        explore_all(survey);
    }
    ask_all(survey, &verdict);
}

static void fire(struct loop *loop, struct loop_timer *timer)
{
    struct redis_layout_probe *survey = CONTAINER_OF(timer, struct redis_layout_probe, timer);
    survey->patient = true;
    for (struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        visit->pauses = false;
    }
    loop_timer_start(loop, timer, mono_add_ms(loop_now(loop), RETRY_MS));
    touch(survey);
}

/* --- life --- */

struct redis_layout_probe *layout_probe_new(struct redis_store *store)
{
    struct redis_layout_probe *survey = mem_zalloc(sizeof *survey);
    struct loop *loop = store->workers[0].loop;
    survey->store = store;
    survey->worker = &store->workers[0];
    survey->judge.run = judge;
    survey->timer.fire = fire;
    loop_timer_start(loop, &survey->timer, mono_add_ms(loop_now(loop), PATIENCE_MS));
    for (unsigned i = 0; i < store->n_nodes; i++) {
        add_visit(survey, i, 0, &store->urls[i].servers[0])->keeps_word = true;
    }
    return survey;
}

bool layout_probe_is_coming(const struct redis_layout_probe *survey)
{
    unsigned coming = 0;
    for (const struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        coming += visit->keeps_word && is_coming(visit) ? 1 : 0;
    }
    return survey->over ? !survey->rejected : coming > survey->store->n_nodes / 2;
}

void layout_probe_close(struct redis_layout_probe *survey)
{
    survey->over = true;
    loop_timer_stop(survey->worker->loop, &survey->timer);
    for (struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        conn_close(&visit->conn);
    }
}

bool layout_probe_is_closed(const struct redis_layout_probe *survey)
{
    for (const struct visit *visit = survey->visits; visit != NULL; visit = visit->next) {
        if (!conn_is_closed(&visit->conn)) {
            return false;
        }
    }
    return !survey->judge.queued;
}

void layout_probe_free(struct redis_layout_probe *survey)
{
    while (survey->visits != NULL) {
        struct visit *visit = survey->visits;
        survey->visits = visit->next;
        conn_fini(&visit->conn);
        if (visit->own_address) {
            redis_address_free((struct redis_address *)visit->address);
        }
        mem_free(visit);
    }
    mem_free(survey);
}
