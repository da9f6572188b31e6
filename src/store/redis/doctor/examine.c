/*
 * Collects facts about each Redis server, which findings.c then evaluates. There are two phases:
 *
 *  1. One connection reads the server's INFO, permissions, clock and key layout.
 *  2. Several trial connections perform the same handshake as an agent. They check that the server is the
 *     expected shard, and that its address always leads to the same server. The clock is read again to
 *     measure its drift.
 *
 * The servers of a Redis Cluster are its primaries, which seeds.c finds beforehand.
 */
#include "store/redis/doctor/examine.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/doctor/findings.h"
#include "store/redis/doctor/seeds.h"
#include "store/redis/doctor/sentinels.h"
#include "store/redis/doctor/slots.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/schema/wire.h"
#include "store/redis/worker/deployment.h"

#define TICK_MS    INT64_C(50)
#define TIMEOUT_MS INT64_C(5000) /* the time limit for each phase, and for finding a cluster's primaries */
/*
 * The time between the two readings of a server's clock. A drift of 1% is detectable only if this interval is
 * over 100 times the round-trip time.
 */
#define CLOCK_INTERVAL_MS INT64_C(1000)

struct examined_server;

/* An extra connection that only performs an agent's handshake, to check that it succeeds. */
struct trial_handshake {
    struct examined_server *server;
    struct redis_conn conn;
    bool begun;
    bool finished;
    bool subscribes;
};

struct examined_server {
    struct redis_examination *examination;
    const struct redis_address *address;
    struct redis_resolver *resolver; /* NULL unless the URL lists Sentinels */
    struct sentinel_facts *sentinels;
    char primary[sizeof((struct error *)0)->text]; /* the address of the primary that the Sentinels report */
    struct redis_conn conn;
    unsigned slot;           /* in a cluster, the server's first slot */
    struct slot_probe slots; /* its primary is NULL unless the store is a single cluster */
    unsigned step;
    bool failed; /* a connection attempt has failed */
    int64_t sent_us;
    struct trial_handshake trials[EXAMINE_HANDSHAKES];
    struct server_facts *facts;
};

struct redis_examination {
    struct redis_examine_options options;
    struct redis_deployment deployment;
    struct loop_timer timer;
    struct mono began;
    struct mono trials_began;                     /* 0 until the second phase begins */
    struct cluster_seeds *seeds[REDIS_NODES_MAX]; /* only in cluster mode */
    bool is_finding_primaries;
    bool closing;
    size_t n;
    struct server_facts *facts; /* one for each entry of `servers` */
    struct examined_server *servers;
};

/* --- The commands for each server, which are sent one at a time --- */

enum {
    STEP_INFO,
    STEP_TIME,
    STEP_PROBE = STEP_TIME + EXAMINE_CLOCK_SAMPLES,
    STEP_LAYOUT,
    STEP_NODE,
    STEP_STANDBY,
    STEP_MIN_REPLICAS,
    STEP_SLOTS,
    STEP_PAUSE,
    STEP_TIME_AGAIN,
    STEP_COUNT = STEP_TIME_AGAIN + EXAMINE_CLOCK_SAMPLES
};

static const char *const step_commands[STEP_SLOTS] = {"INFO", "TIME", "TIME",    "TIME",      "EVALSHA",
                                                      "EVAL", "EVAL", "HGETALL", "CONFIG GET"};

static bool is_cluster(const struct examined_server *server)
{
    return server->examination->options.redis.mode == REDIS_CLUSTER;
}

static int64_t now_us(const struct examined_server *server)
{
    return clock_mono(loop_clock(server->examination->options.loop)).us;
}

static void read_time(struct examined_server *server, struct clock_sample *best,
                      const struct resp_value *value)
{
    uint64_t seconds = 0;
    uint64_t us = 0;
    int64_t received_us = now_us(server);
    int64_t took_us = received_us - server->sent_us;
    if (value->type == RESP_ARRAY && value->n == 2 && resp_to_u64(&value->items[0], &seconds) &&
        resp_to_u64(&value->items[1], &us) && (best->took_us == 0 || took_us < best->took_us)) {
        *best = (struct clock_sample){
            .took_us = took_us > 0 ? took_us : 1,
            .at_us = server->sent_us + took_us / 2,
            .server_us = (int64_t)(seconds * 1000000 + us),
            .local_us = clock_wall(loop_clock(server->examination->options.loop)).us - took_us / 2,
        };
    }
}

/* Records an error reply, unless it is transient. A cluster can stay down indefinitely. */
static void record_rejection(struct server_facts *facts, const char *command, struct str error)
{
    const struct redis_error *failure = redis_error_of(error);
    if (!failure->is_transient || redis_error_is(failure, "CLUSTERDOWN")) {
        char message[REDIS_MESSAGE_BYTES];
        redis_error_message(error, message);
        (void)snprintf(facts->rejection, sizeof facts->rejection, "%s: %s (%s)", command, message,
                       failure->advice);
    }
}

/*
 * Parses the reply of probe.lua, which tries every command that the agent needs. The reply is ["ok"], or the
 * name of a rejected command and its error.
 */
static void read_probe(struct server_facts *facts, const struct resp_value *value)
{
    char command[24];
    if (value->type == RESP_ARRAY && value->n == 2 && value->items[0].type == RESP_STRING &&
        value->items[1].type == RESP_STRING) {
        if (str_eq(value->items[0].str, STR("PEXPIRETIME"))) {
            facts->denies_pexpiretime = true;
            return;
        }
        if (str_eq(value->items[0].str, STR("PUBLISH"))) {
            redis_error_message(value->items[1].str, facts->publish_error);
            return;
        }
        (void)str_escape(value->items[0].str, command, sizeof command);
        record_rejection(facts, command, value->items[1].str);
    }
}

static const struct quorum_command node_read = {.verb = QUORUM_NODE_READ};

static struct wire wire_of(const struct redis_examination *exam)
{
    return (struct wire){.keys = &exam->deployment.keys,
                         .single_node = exam->deployment.n_nodes == 1,
                         .allow_eviction = exam->options.redis.allow_eviction,
                         .read_only = true};
}

static void read_node(struct examined_server *server, const struct resp_value *value)
{
    struct server_facts *facts = server->facts;
    struct wire wire = wire_of(server->examination);
    struct wire_partial first = {0};
    struct quorum_reply reply;
    const struct redis_error *failure;
    if (wire_read(&wire, &node_read, server->conn.edition, 0, value, &first, &reply, &failure) != EA_OK ||
        !facts->hello.master) {
        return;
    }
    facts->is_empty = !reply.marker.exists;
    facts->has_marker = reply.marker.exists;
    facts->max_term_ms = reply.max_term_ms;
    if (reply.marker.exists) {
        facts->recovering = reply.evicted || !quorum_marker_matches(&reply.marker, facts->hello.run_id, 0);
        facts->holdoff_ms = quorum_holdoff_left_ms(&reply.holdoff, 0, reply.node_us / 1000);
        facts->longest_holdoff_ms =
            quorum_holdoff_left_ms(&reply.holdoff, reply.recent_term_ms, reply.node_us / 1000);
    }
}

static void send_step(struct examined_server *server);

static enum err on_reply(void *user, const struct resp_value *value)
{
    if (value == NULL) {
        return EA_OK; /* on_down() records the failure */
    }
    struct examined_server *server = user;
    struct server_facts *facts = server->facts;
    const struct redis_examine_options *options = &server->examination->options;
    unsigned step = server->step++;
    if (step == STEP_MIN_REPLICAS) { /* errors are ignored, because many hosted services block CONFIG */
        (void)(value->type == RESP_ARRAY && value->n == 2 &&
               resp_to_u64(&value->items[1], &facts->min_replicas));
    } else if (value->type == RESP_ERROR) {
        record_rejection(facts, step_commands[step < STEP_SLOTS ? step : STEP_TIME], value->str);
    } else if (step == STEP_INFO && value->type == RESP_STRING) {
        findings_read_info(facts, value->str);
    } else if (step == STEP_PROBE) {
        read_probe(facts, value);
    } else if (step == STEP_LAYOUT && value->type == RESP_STRING) {
        facts->layout = layout_parse(value->str);
    } else if (step == STEP_NODE) {
        read_node(server, value);
    } else if (step == STEP_STANDBY && options->on_standby_state != NULL) {
        redis_standby_states_parse(value, options->on_standby_state, options->user);
    } else if (step > STEP_PAUSE) {
        read_time(server, &facts->later, value);
    } else if (step >= STEP_TIME && step < STEP_PROBE) {
        read_time(server, &facts->first, value);
    }
    send_step(server);
    return EA_OK;
}

static void on_slots_done(struct slot_probe *probe)
{
    CONTAINER_OF(probe, struct examined_server, slots)->step++;
}

static void send_step(struct examined_server *server)
{
    const struct redis_deployment *deployment = &server->examination->deployment;
    if (server->step == STEP_LAYOUT && server->slot != 0) { /* these steps read slot 0 */
        server->step = STEP_MIN_REPLICAS;
    }
    if (server->step == STEP_MIN_REPLICAS && !server->facts->limits_writes) {
        server->step++;
    }
    if (server->step == STEP_SLOTS && server->slots.primary != NULL && server->facts->hello.master) {
        slot_probe_start(&server->slots);
        return;
    }
    if (server->step == STEP_SLOTS) {
        server->step++;
    }
    if (server->step == STEP_PAUSE || server->step >= STEP_COUNT) {
        return;
    }
    struct buf *out = redis_command_begin(&server->conn, on_reply, server);
    if (server->step == STEP_INFO) {
        resp_command(out, RESP_ARGV(STR("INFO")));
    } else if (server->step == STEP_PROBE) {
        deployment_write_probe(deployment, &server->conn, server->slot, true, out);
    } else if (server->step == STEP_LAYOUT) {
        deployment_write_layout(deployment, LAYOUT_NONE, out);
    } else if (server->step == STEP_MIN_REPLICAS) {
        resp_command(out, RESP_ARGV(STR("CONFIG"), STR("GET"), STR("min-replicas-to-write")));
    } else if (server->step == STEP_NODE) {
        struct wire wire = wire_of(server->examination);
        struct wire_node node;
        wire_node_init(&node, server->conn.edition, &server->conn.hello, deployment_slot_tag(deployment, 0));
        (void)wire_write(&wire, &node, &node_read, out);
    } else if (server->step == STEP_STANDBY) {
        char key[REDIS_KEY_BYTES_MAX];
        size_t n = redis_key_write_node(&deployment->keys, deployment_slot_tag(deployment, 0), key);
        resp_command(out, RESP_ARGV(STR("HGETALL"), str_from(key, n)));
    } else {
        resp_command(out, RESP_ARGV(STR("TIME")));
    }
    server->sent_us = now_us(server);
    conn_flush(&server->conn);
}

static void on_up(struct redis_conn *conn)
{
    struct examined_server *server = conn->options.user;
    server->facts->hello = conn->hello;
    server->facts->responds = true;
    if (conn->primary != NULL) {
        (void)snprintf(server->primary, sizeof server->primary, "%s", conn->primary->text);
        server->facts->name = server->primary;
    }
    server->step = STEP_INFO;
    send_step(server);
}

static void on_down(struct redis_conn *conn, const char *reason)
{
    struct examined_server *server = conn->options.user;
    if (!server->examination->closing) {
        server->failed = true;
        server->facts->responds = false;
        (void)snprintf(server->facts->reason, sizeof server->facts->reason, "%s", reason);
    }
}

/* --- Trial handshakes --- */

static void on_trial_up(struct redis_conn *conn)
{
    struct trial_handshake *trial = conn->options.user;
    struct server_facts *facts = trial->server->facts;
    trial->finished = true;
    /*
     * The first connection (trial->server->conn) is still open, so its server is still running. If this trial
     * connection sees a different run ID, the address leads to two running servers.
     */
    facts->multiple_servers |= !is_cluster(trial->server) && !trial->subscribes &&
                               conn_is_ready(&trial->server->conn) &&
                               strcmp(conn->hello.run_id, facts->hello.run_id) != 0;
    conn_close(conn);
}

static void on_trial_down(struct redis_conn *conn, const char *reason)
{
    struct trial_handshake *trial = conn->options.user;
    struct server_facts *facts = trial->server->facts;
    if (!trial->finished) {
        trial->finished = true;
        (void)snprintf(trial->subscribes ? facts->subscribe_error : facts->handshake_error,
                       sizeof facts->subscribe_error, "%s", reason);
        conn_close(conn);
    }
}

static void ignore_message(struct redis_conn *conn, struct str text) {}

static struct redis_conn_options options_of(const struct examined_server *server)
{
    const struct redis_examination *exam = server->examination;
    struct redis_conn_options options = deployment_conn_options(
        &exam->deployment, &exam->options.redis, (unsigned)server->facts->node, server->address);
    options.loop = exam->options.loop;
    options.resolver = server->resolver;
    options.read_only = true;
    return options;
}

/*
 * Opens several trial connections to the server, each with the handshake that an agent would perform. The
 * first one tests subscribing to the pub/sub channel.
 */
static void start_trials(struct examined_server *server)
{
    const struct redis_examination *exam = server->examination;
    for (size_t i = 0; i < EXAMINE_HANDSHAKES; i++) {
        struct trial_handshake *trial = &server->trials[i];
        struct redis_conn_options options = options_of(server);
        trial->server = server;
        trial->begun = true;
        trial->subscribes = i == 0;
        options.up = on_trial_up;
        options.down = on_trial_down;
        options.user = trial;
        if (trial->subscribes) {
            options.channel = str_of(exam->deployment.channel);
            options.message = ignore_message;
        } else if (!is_cluster(server)) {
            options.shard_position_key = str_of(exam->deployment.shard_position_key);
            options.shard_position = str_of(exam->deployment.shard_positions[server->facts->position]);
        }
        conn_init(&trial->conn, &options);
    }
}

/* --- The two phases --- */

static bool is_first_phase_done(const struct redis_examination *exam, struct mono now)
{
    for (size_t i = 0; i < exam->n; i++) {
        const struct examined_server *server = &exam->servers[i];
        bool finished = server->facts->responds ? server->step >= STEP_PAUSE : server->failed;
        if (!finished && mono_sub(now, exam->began) < TIMEOUT_MS * 1000) {
            return false;
        }
    }
    return true;
}

static void begin_second_phase(struct redis_examination *exam, struct mono now)
{
    bool is_kind_layout = findings_layout(exam->facts, exam->n) == LAYOUT_KIND;
    exam->trials_began = now;
    deployment_set_layout(&exam->deployment, is_kind_layout ? REDIS_SHARED : REDIS_FLAT);
    for (size_t i = 0; i < exam->n; i++) {
        if (exam->facts[i].responds) {
            start_trials(&exam->servers[i]);
        }
    }
}

static bool poll_second_phase(struct redis_examination *exam, struct mono now)
{
    bool timed_out = mono_sub(now, exam->trials_began) > TIMEOUT_MS * 1000;
    bool finished = true;
    for (size_t i = 0; i < exam->n; i++) {
        struct examined_server *server = &exam->servers[i];
        if (server->step == STEP_PAUSE && mono_sub(now, exam->trials_began) >= CLOCK_INTERVAL_MS * 1000 &&
            conn_is_ready(&server->conn)) {
            server->step++;
            send_step(server);
        }
        if (server->resolver != NULL) {
            finished =
                sentinels_examine(server->sentinels, server->conn.options.url->n_servers, server->resolver) &&
                finished;
        }
        finished = finished && (!server->facts->responds || server->step >= STEP_COUNT);
        for (size_t j = 0; j < EXAMINE_HANDSHAKES; j++) {
            finished = finished && (server->trials[j].finished || !server->trials[j].begun);
        }
    }
    return finished || timed_out;
}

/* Closes all connections. Returns true once they have all ended. */
static bool close_all(struct redis_examination *exam)
{
    bool closed = true;
    exam->closing = true;
    for (size_t i = 0; i < exam->n; i++) {
        struct examined_server *server = &exam->servers[i];
        conn_close(&server->conn);
        resolver_close(server->resolver);
        closed = closed && conn_is_closed(&server->conn) && resolver_is_closed(server->resolver);
        for (size_t j = 0; j < EXAMINE_HANDSHAKES && server->trials[j].begun; j++) {
            server->trials[j].finished = true;
            conn_close(&server->trials[j].conn);
            closed = closed && conn_is_closed(&server->trials[j].conn);
        }
    }
    return closed;
}

static void report(const struct redis_examination *exam)
{
    for (size_t i = 0; i < exam->deployment.n_nodes && exam->seeds[i] != NULL; i++) {
        seeds_report(exam->seeds[i], &exam->options);
    }
    for (size_t i = 0; i < exam->n; i++) {
        const struct examined_server *server = &exam->servers[i];
        if (server->resolver != NULL) {
            sentinels_report(server->sentinels, resolver_votes(server->resolver), server->conn.options.url,
                             &exam->options);
        }
        if (server->facts->responds) {
            const struct redis_address *peer =
                server->conn.primary != NULL ? server->conn.primary : server->address;
            findings_emit_transport(&exam->options, server->facts->name, server->conn.options.url, peer->host,
                                    false);
        }
    }
    findings_report(exam->facts, exam->n, exam->deployment.shards, &exam->options);
}

static void connect_servers(struct redis_examination *exam);

/* Returns true once the seeds of all clusters have replied or timed out, and their connections have closed. */
static bool poll_seeds(const struct redis_examination *exam, struct mono now)
{
    bool timed_out = mono_sub(now, exam->began) >= TIMEOUT_MS * 1000;
    bool closed = true;
    for (size_t i = 0; i < exam->deployment.n_nodes; i++) {
        closed = (timed_out || seeds_are_done(exam->seeds[i])) && seeds_close(exam->seeds[i]) && closed;
    }
    return closed;
}

static void tick(struct loop *loop, struct loop_timer *timer)
{
    struct redis_examination *exam = CONTAINER_OF(timer, struct redis_examination, timer);
    struct mono now = loop_now(loop);
    if (exam->is_finding_primaries) {
        if (poll_seeds(exam, now)) {
            connect_servers(exam);
        }
    } else if (!exam->closing && exam->trials_began.us == 0 && is_first_phase_done(exam, now)) {
        begin_second_phase(exam, now);
    } else if (!exam->closing && exam->trials_began.us != 0 && poll_second_phase(exam, now)) {
        report(exam);
        exam->closing = true;
    }
    if (exam->closing && close_all(exam)) {
        exam->options.done(exam->options.user);
        return;
    }
    loop_timer_start(loop, timer, mono_add_ms(now, TICK_MS));
}

/* --- Starting and freeing --- */

static void connect_server(struct redis_examination *exam, size_t node, size_t position,
                           const struct redis_address *address, const struct cluster_primary *primary)
{
    const struct redis_url *url = &exam->deployment.urls[node];
    struct examined_server *server = &exam->servers[exam->n];
    *server = (struct examined_server){.examination = exam,
                                       .address = address,
                                       .slot = primary != NULL ? primary->first_slot : 0,
                                       .facts = &exam->facts[exam->n]};
    server->slots = (struct slot_probe){.conn = &server->conn,
                                        .deployment = &exam->deployment,
                                        .primary = exam->deployment.n_nodes == 1 ? primary : NULL,
                                        .facts = server->facts,
                                        .done = on_slots_done};
    exam->n++;
    server->resolver = resolver_new(exam->options.loop, url, exam->deployment.tls,
                                    str_of(exam->options.redis.tls_server_name));
    if (server->resolver != NULL) {
        resolver_disable_logging(server->resolver);
        server->sentinels = mem_zalloc(url->n_servers * sizeof *server->sentinels);
    }
    server->facts->node = node;
    server->facts->position = position;
    server->facts->name = redis_url_name(url, address);
    server->facts->sentinel = url->master_name != NULL;
    struct redis_conn_options options = options_of(server);
    options.up = on_up;
    options.down = on_down;
    options.user = server;
    conn_init(&server->conn, &options);
}

static void connect_servers(struct redis_examination *exam)
{
    const struct redis_deployment *deployment = &exam->deployment;
    const struct cluster_primary *primaries[REDIS_NODES_MAX] = {NULL};
    size_t counts[REDIS_NODES_MAX] = {0};
    size_t total = 0;
    for (size_t i = 0; i < deployment->n_nodes; i++) {
        counts[i] = deployment->shards;
        if (exam->seeds[i] != NULL) {
            primaries[i] = seeds_primaries(exam->seeds[i], &counts[i]);
        }
        total += counts[i];
    }
    exam->servers = mem_zalloc((total + 1) * sizeof *exam->servers); /* `total` can be 0 */
    exam->facts = mem_zalloc((total + 1) * sizeof *exam->facts);
    exam->is_finding_primaries = false;
    exam->began = loop_now(exam->options.loop);
    for (size_t i = 0; i < deployment->n_nodes; i++) {
        for (size_t j = 0; j < counts[i]; j++) {
            if (primaries[i] != NULL) {
                connect_server(exam, i, j, primaries[i][j].address, &primaries[i][j]);
            } else {
                connect_server(exam, i, j, &deployment->urls[i].servers[j], NULL);
            }
        }
    }
}

static void find_primaries(struct redis_examination *exam)
{
    exam->is_finding_primaries = true;
    for (unsigned i = 0; i < exam->deployment.n_nodes; i++) {
        struct redis_conn_options options =
            deployment_conn_options(&exam->deployment, &exam->options.redis, i, NULL);
        options.loop = exam->options.loop;
        exam->seeds[i] = seeds_new(&options);
    }
}

enum err redis_examine(struct redis_examination **out, const struct redis_examine_options *options,
                       struct error *error)
{
    struct redis_examination *exam = mem_zalloc(sizeof *exam);
    enum err err = deployment_init(&exam->deployment, &options->redis, error);
    if (err != EA_OK) {
        redis_examination_free(exam);
        return err;
    }
    exam->options = *options;
    exam->began = loop_now(options->loop);
    exam->timer.fire = tick;
    if (options->redis.mode == REDIS_CLUSTER) {
        find_primaries(exam);
    } else {
        connect_servers(exam);
    }
    loop_timer_start(options->loop, &exam->timer, mono_add_ms(exam->began, TICK_MS));
    *out = exam;
    return EA_OK;
}

bool redis_examination_found_recovery(const struct redis_examination *exam)
{
    bool found = false;
    for (size_t i = 0; i < exam->n; i++) {
        found =
            found || exam->facts[i].recovering || exam->facts[i].is_empty || exam->facts[i].holdoff_ms > 0;
    }
    return found;
}

void redis_examination_free(struct redis_examination *exam)
{
    for (size_t i = 0; i < exam->n; i++) {
        conn_fini(&exam->servers[i].conn);
        resolver_free(exam->servers[i].resolver);
        mem_free(exam->servers[i].sentinels);
        for (size_t j = 0; j < EXAMINE_HANDSHAKES && exam->servers[i].trials[j].begun; j++) {
            conn_fini(&exam->servers[i].trials[j].conn);
        }
    }
    for (size_t i = 0; i < REDIS_NODES_MAX; i++) {
        seeds_free(exam->seeds[i]);
    }
    deployment_fini(&exam->deployment);
    mem_free(exam->servers);
    mem_free(exam->facts);
    mem_free(exam);
}
