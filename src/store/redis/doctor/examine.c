/*
 * Collects facts about each server for findings.c. The first connection reads its INFO, permissions, clock
 * and key layout. Further connections perform an agent's handshake, to check the shard position and that the
 * address leads to one server. A second clock reading gives the clock rate.
 */
#include "store/redis/doctor/examine.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/doctor/findings.h"
#include "store/redis/doctor/sentinels.h"
#include "store/redis/worker/state.h"

#define TICK_MS     INT64_C(50)
#define PATIENCE_MS INT64_C(5000) /* for servers that are not there yet */
#define BETWEEN_MS  INT64_C(1000) /* two looks at a clock: a percent of that is more than a round trip */

struct visit;

/* A connection that only greets. */
struct greeter {
    struct visit *visit;
    struct redis_conn conn;
    bool begun;
    bool over;
    bool met; /* it got as far as being used */
    bool feed;
};

struct visit {
    struct redis_examination *examination;
    const struct redis_address *address;
    struct redis_resolver *resolver; /* NULL unless the URL lists Sentinels */
    struct examined_sentinel *sentinels;
    char primary[sizeof((struct error *)0)->text]; /* the name of the server that they report */
    struct redis_conn conn;
    struct redis_call call;
    unsigned step;
    bool tried; /* it has failed once */
    int64_t sent_us;
    struct greeter greeters[EXAMINE_GREETERS];
    struct examined *seen;
};

struct redis_examination {
    struct redis_examine_options options;
    struct redis_url *urls;
    size_t n_nodes;
    struct redis_keys keys;
    char *prefix;
    char *channel;
    char *shards_key;
    uint32_t *slot_tags;
    struct identity *tls;
    struct loop_timer timer;
    struct mono began;
    struct mono greeted; /* 0: the greeters are not out yet */
    bool closing;
    char places[REDIS_SERVERS_MAX][32];
    size_t shards;
    size_t n;
    struct examined *seen; /* of each visit */
    struct visit visits[];
};

/* --- questions, one after the other --- */

enum {
    ASK_INFO,
    ASK_TIME,
    ASK_PROBE = ASK_TIME + EXAMINE_TIMES,
    ASK_LAYOUT,
    ASK_NODE,
    ASK_MIN_REPLICAS,
    ASK_NOTHING,
    ASK_TIME_AGAIN,
    ASKED = ASK_TIME_AGAIN + EXAMINE_TIMES
};

static const char *const asked_words[ASK_NOTHING] = {"INFO",    "TIME", "TIME", "TIME",
                                                     "EVALSHA", "EVAL", "EVAL", "CONFIG GET"};

static bool is_cluster(const struct visit *visit)
{
    return visit->examination->options.redis.mode == REDIS_CLUSTER;
}

static int64_t now_us(const struct visit *visit)
{
    return clock_mono(loop_clock(visit->examination->options.loop)).us;
}

static void take_time(struct visit *visit, struct examined_time *best, const struct resp_value *value)
{
    uint64_t seconds = 0;
    uint64_t us = 0;
    int64_t heard_us = now_us(visit);
    int64_t took_us = heard_us - visit->sent_us;
    if (value->type == RESP_ARRAY && value->n == 2 && resp_to_u64(&value->items[0], &seconds) &&
        resp_to_u64(&value->items[1], &us) && (best->took_us == 0 || took_us < best->took_us)) {
        *best = (struct examined_time){
            .took_us = took_us > 0 ? took_us : 1,
            .at_us = visit->sent_us + took_us / 2,
            .said_us = (int64_t)(seconds * 1000000 + us),
            .here_us = clock_wall(loop_clock(visit->examination->options.loop)).us - took_us / 2,
        };
    }
}

/* Refused for what does not pass by itself. */
static void take_error(struct examined *seen, const char *command, struct str error)
{
    const struct redis_error *failure = redis_error_of(error);
    if (!failure->passes) {
        char words[REDIS_WORDS_BYTES];
        redis_error_words(error, words);
        (void)snprintf(seen->refusal, sizeof seen->refusal, "%s: %s (%s)", command, words, failure->cure);
    }
}

/* {"ok"}, or the command that was refused, and how. */
static void take_probe(struct examined *seen, const struct resp_value *value)
{
    char command[24];
    if (value->type == RESP_ARRAY && value->n == 2 && value->items[0].type == RESP_STRING &&
        value->items[1].type == RESP_STRING) {
        if (str_eq(value->items[0].str, STR("PEXPIRETIME"))) {
            seen->hides_expiry = true;
            return;
        }
        (void)str_escape(value->items[0].str, command, sizeof command);
        take_error(seen, command, value->items[1].str);
    }
}

static const struct quorum_command node_read = {.verb = QUORUM_NODE_READ};

static struct wire wire_of(const struct redis_examination *x)
{
    return (struct wire){.keys = &x->keys,
                         .single = x->n_nodes == 1,
                         .allow_eviction = x->options.redis.allow_eviction,
                         .dry = true};
}

static void take_node(struct visit *visit, const struct resp_value *value)
{
    struct examined *seen = visit->seen;
    struct wire wire = wire_of(visit->examination);
    struct wire_first first = {0};
    struct quorum_reply reply;
    const struct redis_error *failure;
    if (wire_read(&wire, &node_read, visit->conn.edition, 0, value, &first, &reply, &failure) == EA_OK &&
        reply.marker.there && seen->hello.master) {
        seen->recovering = reply.evicted || !quorum_marker_is_of(&reply.marker, seen->hello.run_id, 0);
        seen->holdoff_ms = quorum_holdoff_left_ms(&reply.holdoff, 0, reply.node_us / 1000);
    }
}

static void ask(struct visit *visit);

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct visit *visit = CONTAINER_OF(call, struct visit, call);
    struct examined *seen = visit->seen;
    unsigned step = visit->step++;
    if (step == ASK_MIN_REPLICAS) { /* optional: many services block CONFIG */
        (void)(value->type == RESP_ARRAY && value->n == 2 &&
               resp_to_u64(&value->items[1], &seen->min_replicas));
    } else if (value->type == RESP_ERROR) {
        take_error(seen, asked_words[step < ASK_NOTHING ? step : ASK_TIME], value->str);
    } else if (step == ASK_INFO && value->type == RESP_STRING) {
        findings_read_info(seen, value->str);
    } else if (step == ASK_PROBE) {
        take_probe(seen, value);
    } else if (step == ASK_LAYOUT && value->type == RESP_STRING) {
        seen->layout = value->str.n == 0                 ? LAYOUT_NONE
                       : str_eq(value->str, STR("kind")) ? LAYOUT_KIND
                                                         : LAYOUT_FLAT;
    } else if (step == ASK_NODE) {
        take_node(visit, value);
    } else if (step > ASK_NOTHING) {
        take_time(visit, &seen->later, value);
    } else if (step >= ASK_TIME && step < ASK_PROBE) {
        take_time(visit, &seen->first, value);
    }
    ask(visit);
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call) {} /* `down` follows */

static void ask(struct visit *visit)
{
    const struct redis_examination *x = visit->examination;
    struct buf *out = &visit->conn.output;
    char key[REDIS_KEY_BYTES_MAX];
    uint32_t tag = is_cluster(visit) ? x->slot_tags[0] : 0;
    if (visit->step == ASK_MIN_REPLICAS && !visit->seen->limits_writes) {
        visit->step++;
    }
    if (visit->step == ASK_NOTHING || visit->step >= ASKED) {
        return;
    }
    if (visit->step == ASK_INFO) {
        resp_begin(out, 1);
        resp_add(out, STR("INFO"));
    } else if (visit->step == ASK_PROBE) {
        resp_begin(out, 4);
        resp_add(out, STR("EVALSHA"));
        resp_add(out, redis_scripts[REDIS_SCRIPT_PROBE].edition[visit->conn.edition].sha);
        resp_add(out, STR("1"));
        resp_add(out, str_from(key, redis_key_write_probe(&x->keys, tag, key)));
    } else if (visit->step == ASK_LAYOUT) {
        resp_begin(out, is_cluster(visit) ? 5 : 6);
        resp_add(out, STR("EVAL"));
        resp_add(out, redis_scripts[REDIS_SCRIPT_LAYOUT].edition[visit->conn.edition].text);
        resp_add_u64(out, is_cluster(visit) ? 1 : 2);
        resp_add(out, str_from(key, redis_key_write_node(&x->keys, tag, key)));
        if (!is_cluster(visit)) {
            resp_add(out, str_of(x->shards_key));
        }
        resp_add(out, STR("")); /* only to know */
    } else if (visit->step == ASK_MIN_REPLICAS) {
        resp_begin(out, 3);
        resp_add(out, STR("CONFIG"));
        resp_add(out, STR("GET"));
        resp_add(out, STR("min-replicas-to-write"));
    } else if (visit->step == ASK_NODE) {
        struct wire wire = wire_of(x);
        struct wire_node node;
        wire_node_init(&node, visit->conn.edition, &visit->conn.hello, tag);
        (void)wire_write(&wire, &node, &node_read, out);
    } else {
        resp_begin(out, 1);
        resp_add(out, STR("TIME"));
    }
    visit->call = (struct redis_call){.replies = 1, .reply = on_reply, .lost = on_lost};
    visit->sent_us = now_us(visit);
    conn_sent(&visit->conn, &visit->call);
    conn_flush(&visit->conn);
}

static void on_up(struct redis_conn *conn)
{
    struct visit *visit = conn->options.user;
    visit->seen->hello = conn->hello;
    visit->seen->answers = true;
    if (conn->primary != NULL) {
        (void)snprintf(visit->primary, sizeof visit->primary, "%s", conn->primary->text);
        visit->seen->name = visit->primary;
    }
    visit->step = ASK_INFO;
    ask(visit);
}

static void on_down(struct redis_conn *conn, const char *reason)
{
    struct visit *visit = conn->options.user;
    if (!visit->examination->closing) {
        visit->tried = true;
        visit->seen->answers = false;
        (void)snprintf(visit->seen->reason, sizeof visit->seen->reason, "%s", reason);
    }
}

/* --- greeters --- */

static void greeter_up(struct redis_conn *conn)
{
    struct greeter *greeter = conn->options.user;
    struct examined *seen = greeter->visit->seen;
    greeter->met = true;
    greeter->over = true;
    /* The first connection is still there, and so is whom it has met. */
    seen->twins |= !is_cluster(greeter->visit) && !greeter->feed && conn_is_ready(&greeter->visit->conn) &&
                   strcmp(conn->hello.run_id, seen->hello.run_id) != 0;
    conn_close(conn);
}

static void greeter_down(struct redis_conn *conn, const char *reason)
{
    struct greeter *greeter = conn->options.user;
    struct examined *seen = greeter->visit->seen;
    if (!greeter->over) {
        greeter->over = true;
        (void)snprintf(greeter->feed ? seen->deaf : seen->misplaced, sizeof seen->deaf, "%s", reason);
        conn_close(conn);
    }
}

static void hear_nothing(struct redis_conn *conn, struct str text) {}

static struct redis_conn_options options_of(const struct visit *visit)
{
    const struct redis_examination *x = visit->examination;
    const struct redis_url *url = &x->urls[visit->seen->node];
    return (struct redis_conn_options){
        .loop = x->options.loop,
        .address = visit->address,
        .url = url,
        .resolver = visit->resolver,
        .tls = url->tls ? x->tls : NULL,
        .server_name = str_of(x->options.redis.tls_server_name),
        .silence_ms = x->options.redis.operation_timeout_ms,
        .cluster = is_cluster(visit),
        .looks = true,
    };
}

/* As an agent of the layout that most servers have. */
static void greet(struct visit *visit)
{
    const struct redis_examination *x = visit->examination;
    for (size_t i = 0; i < EXAMINE_GREETERS; i++) {
        struct greeter *greeter = &visit->greeters[i];
        struct redis_conn_options options = options_of(visit);
        greeter->visit = visit;
        greeter->begun = true;
        greeter->feed = i == 0;
        options.up = greeter_up;
        options.down = greeter_down;
        options.user = greeter;
        if (greeter->feed) {
            options.channel = str_of(x->channel);
            options.message = hear_nothing;
        } else if (!is_cluster(visit)) {
            options.shards_key = str_of(x->shards_key);
            options.shards = str_of(x->places[visit->seen->position]);
        }
        conn_init(&greeter->conn, &options);
    }
}

/* --- the course of it --- */

static bool first_is_over(const struct redis_examination *x, struct mono now)
{
    for (size_t i = 0; i < x->n; i++) {
        const struct visit *visit = &x->visits[i];
        bool over = visit->seen->answers ? visit->step >= ASK_NOTHING : visit->tried;
        if (!over && mono_sub(now, x->began) < PATIENCE_MS * 1000) {
            return false;
        }
    }
    return true;
}

static void begin_second(struct redis_examination *x, struct mono now)
{
    bool kind = findings_layout(x->seen, x->n) == LAYOUT_KIND;
    x->greeted = now;
    for (size_t i = 0; i < x->shards; i++) {
        (void)snprintf(x->places[i], sizeof x->places[i], kind ? "%zu of %zu kind" : "%zu of %zu", i + 1,
                       x->shards);
    }
    for (size_t i = 0; i < x->n; i++) {
        if (x->seen[i].answers) {
            greet(&x->visits[i]);
        }
    }
}

static bool second_is_over(struct redis_examination *x, struct mono now)
{
    bool late = mono_sub(now, x->greeted) > PATIENCE_MS * 1000;
    bool over = true;
    for (size_t i = 0; i < x->n; i++) {
        struct visit *visit = &x->visits[i];
        if (visit->step == ASK_NOTHING && mono_sub(now, x->greeted) >= BETWEEN_MS * 1000 &&
            conn_is_ready(&visit->conn)) {
            visit->step++;
            ask(visit);
        }
        if (visit->resolver != NULL) {
            over = sentinels_examine(visit->sentinels, visit->conn.options.url->n_servers, visit->resolver) &&
                   over;
        }
        over = over && (!visit->seen->answers || visit->step >= ASKED);
        for (size_t j = 0; j < EXAMINE_GREETERS; j++) {
            over = over && (visit->greeters[j].over || !visit->greeters[j].begun);
        }
    }
    return over || late;
}

/* True: all connections have ended. */
static bool close_all(struct redis_examination *x)
{
    bool closed = true;
    x->closing = true;
    for (size_t i = 0; i < x->n; i++) {
        struct visit *visit = &x->visits[i];
        conn_close(&visit->conn);
        resolver_close(visit->resolver);
        closed = closed && conn_is_closed(&visit->conn) && resolver_is_closed(visit->resolver);
        for (size_t j = 0; j < EXAMINE_GREETERS && visit->greeters[j].begun; j++) {
            visit->greeters[j].over = true;
            conn_close(&visit->greeters[j].conn);
            closed = closed && conn_is_closed(&visit->greeters[j].conn);
        }
    }
    return closed;
}

static void report(const struct redis_examination *x)
{
    for (size_t i = 0; i < x->n; i++) {
        const struct visit *visit = &x->visits[i];
        if (visit->resolver != NULL) {
            sentinels_report(visit->sentinels, resolver_votes(visit->resolver), visit->conn.options.url,
                             &x->options);
        }
    }
    findings_report(x->seen, x->n, x->shards, &x->options);
}

static void tick(struct loop *loop, struct loop_timer *timer)
{
    struct redis_examination *x = CONTAINER_OF(timer, struct redis_examination, timer);
    struct mono now = loop_now(loop);
    if (!x->closing && x->greeted.us == 0 && first_is_over(x, now)) {
        begin_second(x, now);
    } else if (!x->closing && x->greeted.us != 0 && second_is_over(x, now)) {
        report(x);
        x->closing = true;
    }
    if (x->closing && close_all(x)) {
        x->options.done(x->options.user);
        return;
    }
    loop_timer_start(loop, timer, mono_add_ms(now, TICK_MS));
}

/* --- life --- */

static char *join(const char *a, const char *b)
{
    struct buf out = BUF_EMPTY;
    buf_format(&out, "%s%s", a, b);
    char *text = mem_text(buf_str(&out));
    buf_fini(&out);
    return text;
}

static void open_visits(struct redis_examination *x)
{
    for (size_t i = 0; i < x->n; i++) {
        struct visit *visit = &x->visits[i];
        visit->examination = x;
        visit->seen = &x->seen[i];
        visit->seen->node = i / x->shards;
        visit->seen->position = i % x->shards;
        const struct redis_url *url = &x->urls[visit->seen->node];
        visit->address = &url->servers[visit->seen->position];
        visit->resolver =
            resolver_new(x->options.loop, url, x->tls, str_of(x->options.redis.tls_server_name));
        if (visit->resolver != NULL) {
            resolver_disable_logging(visit->resolver);
            visit->sentinels = mem_zalloc(url->n_servers * sizeof *visit->sentinels);
        }
        visit->seen->name = redis_url_name(url, visit->address);
        visit->seen->sentinel = url->master_name != NULL;
        visit->seen->skip_verify = url->skip_verify;
        struct redis_conn_options options = options_of(visit);
        options.up = on_up;
        options.down = on_down;
        options.user = visit;
        conn_init(&visit->conn, &options);
    }
}

enum err redis_examine(struct redis_examination **out, const struct redis_examine_options *options,
                       struct error *error)
{
    const struct redis_options *redis = &options->redis;
    struct redis_url *urls = mem_zalloc(REDIS_NODES_MAX * sizeof *urls);
    size_t n = 0;
    struct identity *tls = NULL;
    enum err err = redis_urls_parse(urls, &n, redis->urls, redis->n_urls, redis->mode, error);
    if (err == EA_OK) {
        err = redis_keys_check_prefix(str_of(redis->prefix), redis->mode == REDIS_CLUSTER, error);
    }
    if (err == EA_OK) {
        const struct tls_options files = {.ca_file = redis->tls_ca,
                                          .cert_file = redis->tls_cert,
                                          .key_file = redis->tls_key,
                                          .skip_verify = redis_urls_skip_verify(urls, n)};
        err = identity_new(&tls, &files, "redis.tls", error);
    }
    if (err != EA_OK) {
        redis_urls_fini(urls, n);
        mem_free(urls);
        return err;
    }
    size_t shards = redis->mode == REDIS_SHARDING ? urls[0].n_servers : 1; /* of a cluster one tells of all */
    struct redis_examination *x = mem_zalloc(sizeof *x + n * shards * sizeof x->visits[0]);
    x->options = *options;
    x->urls = urls;
    x->n_nodes = n;
    x->shards = shards;
    x->n = n * shards;
    x->seen = mem_zalloc(x->n * sizeof *x->seen);
    x->prefix = mem_text(str_of(redis->prefix));
    x->channel = join(redis->prefix, "/events");
    x->shards_key = join(redis->prefix, "/info/shards");
    x->slot_tags = mem_zalloc(REDIS_SLOTS * sizeof *x->slot_tags);
    redis_slot_tags(x->slot_tags);
    x->keys = (struct redis_keys){.prefix = str_of(x->prefix),
                                  .layout = REDIS_FLAT,
                                  .tags = redis->mode == REDIS_CLUSTER,
                                  .slot_tags = x->slot_tags};
    x->tls = tls;
    x->began = loop_now(options->loop);
    x->timer.fire = tick;
    open_visits(x);
    loop_timer_start(options->loop, &x->timer, mono_add_ms(x->began, TICK_MS));
    *out = x;
    return EA_OK;
}

void redis_examination_free(struct redis_examination *x)
{
    for (size_t i = 0; i < x->n; i++) {
        conn_fini(&x->visits[i].conn);
        resolver_free(x->visits[i].resolver);
        mem_free(x->visits[i].sentinels);
        for (size_t j = 0; j < EXAMINE_GREETERS && x->visits[i].greeters[j].begun; j++) {
            conn_fini(&x->visits[i].greeters[j].conn);
        }
    }
    redis_urls_fini(x->urls, x->n_nodes);
    mem_free(x->urls);
    identity_free(x->tls);
    mem_free(x->seen);
    mem_free(x->slot_tags);
    mem_free(x->shards_key);
    mem_free(x->channel);
    mem_free(x->prefix);
    mem_free(x);
}
