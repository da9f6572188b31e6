/*
 * Records candidates on the servers, from lost campaigns and from heartbeats, and keeps a leader's metadata
 * from expiring. These writes are best effort: no grant depends on them.
 *
 * To keep a lost campaign at one round trip, each candidate is recorded only occasionally (throttle.h), in
 * one script call per server and loop iteration.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "store/redis/worker/state.h"

#define BACKLOG_MAX    ((size_t)64 * 1024) /* bytes: that server has enough to do */
#define TTL_REFRESH_MS INT64_C(21600000)   /* of a day */
#define WEEK_MS        INT64_C(604800000)

/* NULL: not now. */
static struct buf *begin(struct redis_server *server)
{
    return server != NULL && conn_backlog(&server->conn) <= BACKLOG_MAX ? server_send(server) : NULL;
}

/* --- those that lost --- */

void redis_candidates_add(struct redis_group *group, const struct quorum_names *names, int32_t priority)
{
    struct redis_worker *worker = group->worker;
    uint64_t hash = str_hash(names->candidate, names->hash ^ worker->agent) + (uint32_t)priority;
    if (!throttle_pass(worker->candidate_throttle, hash, loop_now(worker->loop))) {
        return;
    }
    char text[NAME_BYTES_MAX + REDIS_KEY_BYTES_MAX];
    size_t n =
        redis_key_write(&worker->store->keys, REDIS_KEY_CANDIDATES, names->kind, names->election, text);
    resp_add(&group->lost_keys, (struct str){text, n});
    memcpy(text, names->candidate.p, names->candidate.n);
    n = names->candidate.n;
    n += (size_t)snprintf(text + n, sizeof text - n, "\t%" PRId32, priority);
    resp_add(&group->lost_candidates, (struct str){text, n});
    group->n_lost++;
}

void redis_candidates_flush(struct redis_group *group)
{
    for (unsigned i = 0; group->n_lost > 0 && i < group->worker->store->n_nodes; i++) {
        struct redis_server *server = group->members[i].server;
        struct buf *out = begin(server);
        if (out != NULL) {
            resp_begin(out, 3 + 2 * group->n_lost);
            resp_add(out, STR("EVALSHA"));
            resp_add(out, redis_scripts[REDIS_SCRIPT_CANDIDATES].edition[server->conn.edition].sha);
            resp_add_u64(out, group->n_lost);
            buf_add_str(out, buf_str(&group->lost_keys));
            buf_add_str(out, buf_str(&group->lost_candidates));
        }
    }
    group->n_lost = 0;
    buf_clear(&group->lost_keys);
    buf_clear(&group->lost_candidates);
}

/* --- those that lead --- */

/* The meta is written when a tenure begins and must outlive it. To ask for that with every extension would be a command
 * more each time; so it is done by chance, four times a day on average for who extends once a term. */
void redis_meta_refresh_ttl(struct redis_server *server, const struct quorum_command *command)
{
    struct redis_worker *worker = server->worker;
    uint64_t terms = command->term_ms < TTL_REFRESH_MS ? (uint64_t)(TTL_REFRESH_MS / command->term_ms) : 1;
    struct buf *out = rng_below(loop_rng(worker->loop), terms) == 0 ? begin(server) : NULL;
    if (out != NULL) {
        char key[REDIS_KEY_BYTES_MAX];
        size_t n = redis_key_write(&worker->store->keys, REDIS_KEY_META, command->names->kind,
                                   command->names->election, key);
        resp_begin(out, 3);
        resp_add(out, STR("PEXPIRE"));
        resp_add(out, (struct str){key, n});
        resp_add_i64(out, WEEK_MS + command->term_ms);
        layout_guard_write(server, command);
    }
}

/* --- heartbeats --- */

/* What the servers are told, until the last one has answered. */
struct heartbeat_round {
    void (*seen)(void *user, struct str candidate, int32_t priority, int64_t age_us);
    void (*done)(void *user);
    void *user;
    unsigned pending;
};

struct ask {
    struct redis_call call;
    struct redis_server *server;
    struct heartbeat_round *round;
};

static void release_round(struct heartbeat_round *round)
{
    if (--round->pending == 0) {
        if (round->done != NULL) {
            round->done(round->user);
        }
        mem_free(round);
    }
}

/* "name\tpriority\tb"; others are of campaigns, with the time of another clock. */
static bool parse_candidate(struct str text, struct str *name, int32_t *priority)
{
    struct str digits;
    struct error ignored;
    int64_t number;
    if (!str_split(&text, '\t', name) || !str_split(&text, '\t', &digits) || !str_eq(text, STR("b")) ||
        !str_to_i64(digits, &number) || number < INT32_MIN || number > INT32_MAX) {
        return false;
    }
    *priority = (int32_t)number;
    return name_check("candidate", *name, &ignored) == EA_OK;
}

static enum err take(const struct ask *ask, const struct resp_value *value)
{
    if (value->type == RESP_ERROR) {
        /* NOSCRIPT: the cache was flushed; the next beat finds it again. */
        if (str_starts(value->str, STR("NOSCRIPT"))) {
            conn_load_scripts(&ask->server->conn);
        }
        return EA_OK;
    }
    if (value->type != RESP_ARRAY || value->n % 2 != 0) {
        return EA_PROTOCOL;
    }
    for (size_t i = 0; i < value->n; i += 2) {
        struct str name;
        int32_t priority;
        int64_t age_us;
        if (value->items[i].type == RESP_STRING && parse_candidate(value->items[i].str, &name, &priority) &&
            resp_to_i64(&value->items[i + 1], &age_us) && age_us >= 0) {
            ask->round->seen(ask->round->user, name, priority, age_us);
        }
    }
    return EA_OK;
}

static enum err on_heartbeat_reply(struct redis_conn *conn, struct redis_call *call,
                                   const struct resp_value *value)
{
    struct ask *ask = CONTAINER_OF(call, struct ask, call);
    enum err err = take(ask, value);
    release_round(ask->round);
    mem_free(ask);
    return err;
}

static void on_heartbeat_lost(struct redis_conn *conn, struct redis_call *call)
{
    struct ask *ask = CONTAINER_OF(call, struct ask, call);
    release_round(ask->round);
    mem_free(ask);
}

static void send_heartbeat(struct redis_server *server, const struct election_heartbeat *heartbeat,
                           struct heartbeat_round *round)
{
    char key[REDIS_KEY_BYTES_MAX];
    struct ask *ask = mem_zalloc(sizeof *ask);
    ask->call = (struct redis_call){.replies = 1, .reply = on_heartbeat_reply, .lost = on_heartbeat_lost};
    ask->server = server;
    ask->round = round;
    round->pending++;
    struct buf *out = server_call(server, &ask->call);
    size_t n = redis_key_write(&server->worker->store->keys, REDIS_KEY_CANDIDATES, heartbeat->kind,
                               heartbeat->election, key);
    resp_begin(out, 8);
    resp_add(out, STR("EVALSHA"));
    resp_add(out, redis_scripts[REDIS_SCRIPT_HEARTBEAT].edition[server->conn.edition].sha);
    resp_add(out, STR("1"));
    resp_add(out, (struct str){key, n});
    resp_add(out, heartbeat->candidate);
    resp_add_i64(out, heartbeat->priority);
    resp_add(out, heartbeat->stands ? STR("1") : STR("0"));
    resp_add_i64(out, heartbeat->live_us);
}

void redis_candidates_heartbeat(struct redis_group *group, const struct election_heartbeat *heartbeat)
{
    struct heartbeat_round *round = mem_alloc(sizeof *round);
    *round = (struct heartbeat_round){
        .seen = heartbeat->seen, .done = heartbeat->done, .user = heartbeat->user, .pending = 1};
    for (unsigned i = 0; i < group->worker->store->n_nodes; i++) {
        struct redis_server *server = group->members[i].server;
        if (server != NULL && conn_is_ready(&server->conn)) {
            send_heartbeat(server, heartbeat, round);
        }
    }
    release_round(round);
}
