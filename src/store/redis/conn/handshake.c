#include "store/redis/conn/handshake.h"

#include <stdio.h>
#include <string.h>

#include "base/map.h"

#define CLIENT_NAME       "election-agent"
#define REPLICA_LAG_MAX_S 2 /* the maximum lag of a live replica; a healthy one acknowledges every second */

static enum err rejection_error(struct error *error, const char *command, const struct resp_value *value)
{
    char shown[REDIS_MESSAGE_BYTES];
    const struct redis_error *failure = redis_error_of(value->str);
    redis_error_message(value->str, shown);
    return error_set(error, redis_error_is_permanent(failure) ? EA_CONFIG : EA_UNAVAILABLE, "%s: %s (%s)",
                     command, shown, failure->advice);
}

/* --- HELLO --- */

unsigned handshake_write_hello(const struct redis_conn *conn, struct buf *out)
{
    const struct redis_url *url = conn->options.url;
    unsigned replies = 2;
    /* Request RESP2, because every server supports it and hiredis 0.14 cannot parse RESP3. */
    resp_begin(out, url->password != NULL ? 7 : 4);
    resp_add(out, STR("HELLO"));
    resp_add(out, STR("2"));
    if (url->password != NULL) {
        resp_add(out, STR("AUTH"));
        resp_add(out, url->user != NULL ? str_of(url->user) : STR("default"));
        resp_add(out, str_of(url->password));
    }
    resp_add(out, STR("SETNAME"));
    resp_add(out, STR(CLIENT_NAME));
    if (url->db != 0) {
        resp_command(out, RESP_ARGV(STR("SELECT"), RESP_U64(url->db)));
        replies++;
    }
    resp_command(out, RESP_ARGV(STR("INFO")));
    return replies;
}

/*
 * Saves the client ID from the reply to HELLO, so that the next connection can kill this one. The reply is an
 * array of alternating keys and values.
 */
static enum err read_hello(struct redis_conn *conn, const struct resp_value *value, struct error *error)
{
    if (value->type == RESP_ERROR) {
        return rejection_error(error, "HELLO", value);
    }
    conn->current_client_id = 0;
    for (size_t i = 0; value->type == RESP_ARRAY && i + 1 < value->n; i += 2) {
        if (resp_is_text(&value->items[i]) && str_eq(value->items[i].str, STR("id"))) {
            (void)resp_to_u64(&value->items[i + 1], &conn->current_client_id);
        }
    }
    if (conn->current_client_id == 0) {
        return error_set(
            error, EA_CONFIG,
            "unsupported server: invalid reply to HELLO; use Redis 6.2 or later, Valkey, or another store");
    }
    return EA_OK;
}

/* --- INFO --- */

struct str handshake_info_field(struct str info, const char *name)
{
    size_t n = strlen(name);
    for (struct str line; str_split(&info, '\n', &line);) {
        if (line.n > n && line.p[n] == ':' && memcmp(line.p, name, n) == 0) {
            return str_trim((struct str){line.p + n + 1, line.n - n - 1});
        }
    }
    return (struct str){NULL, 0};
}

static bool is_id(struct str id)
{
    if (id.n == 0 || id.n >= QUORUM_ID_BYTES) {
        return false;
    }
    for (size_t i = 0; i < id.n; i++) {
        if (id.p[i] <= ' ' || id.p[i] > '~') {
            return false;
        }
    }
    return true;
}

static void copy_field(char *out, size_t cap, struct str value)
{
    (void)snprintf(out, cap, "%.*s", STR_ARG(value));
}

static enum err check_version(struct redis_conn *conn, struct str version, struct error *error)
{
    uint64_t major = 0;
    uint64_t minor = 0;
    struct str rest = version;
    struct str part;
    bool valid = str_split(&rest, '.', &part) && str_to_u64(part, &major) && str_split(&rest, '.', &part) &&
                 str_to_u64(part, &minor);
    if (!valid) {
        return error_set_str(error, EA_CONFIG,
                             "unsupported server: INFO has no valid redis_version; use Redis 6.2 or later, "
                             "Valkey, or another store",
                             version);
    }
    if (major < 6 || (major == 6 && minor < 2)) {
        return error_set_str(
            error, EA_CONFIG,
            "unsupported server: version is too old; use Redis 6.2 or later, Valkey, or another store",
            version);
    }
    conn->edition = major >= 7 && !conn->options.force_edition_6 ? REDIS_EDITION_7 : REDIS_EDITION_6;
    return EA_OK;
}

static enum err check_mode(const struct redis_conn *conn, struct str mode, struct error *error)
{
    if (str_eq(mode, STR("sentinel"))) {
        return error_set(error, EA_CONFIG, "server is a Sentinel; add ?master_name=NAME to the URL");
    }
    if (str_eq(mode, STR("cluster")) && !conn->options.cluster) {
        return error_set(error, EA_CONFIG, "server is part of a Redis Cluster; set redis.mode to cluster");
    }
    if (!str_eq(mode, STR("cluster")) && conn->options.cluster) {
        return error_set(error, EA_CONFIG,
                         "server is not part of a Redis Cluster; set redis.mode to single or sharding");
    }
    return EA_OK;
}

/* Valkey 8 renamed redis_mode to server_mode, unless extended-redis-compatibility is set. */
static struct str mode_of(struct str info)
{
    struct str mode = handshake_info_field(info, "redis_mode");
    return mode.n > 0 ? mode : handshake_info_field(info, "server_mode");
}

static void read_eviction(struct str info, struct quorum_hello *hello)
{
    struct str policy = handshake_info_field(info, "maxmemory_policy");
    bool can_evict =
        !str_eq(handshake_info_field(info, "maxmemory"), STR("0")) && !str_eq(policy, STR("noeviction"));
    hello->evicts_volatile = can_evict && str_starts(policy, STR("volatile-"));
    hello->evicts = can_evict && !hello->evicts_volatile;
}

/*
 * Returns true if the server was never promoted from a replica, which INFO shows as a master_replid2 of all
 * zeros.
 */
static bool was_never_promoted(struct str info)
{
    struct str former = handshake_info_field(info, "master_replid2");
    size_t zeros = 0;
    while (zeros < former.n && former.p[zeros] == '0') {
        zeros++;
    }
    return former.n > 0 && zeros == former.n;
}

/*
 * Returns true if INFO lists a replica that is online and not lagging. Each replica has a line such as
 * "slave0:ip=10.0.0.2,port=6379,state=online,offset=14,lag=0".
 */
static bool has_live_replica(struct str info)
{
    for (struct str line; str_split(&info, '\n', &line);) {
        bool is_replica = str_starts(line, STR("slave"));
        bool online = false;
        uint64_t lag_s = UINT64_MAX;
        for (struct str field; is_replica && str_split(&line, ',', &field);) {
            online = online || str_eq(field, STR("state=online"));
            if (str_starts(field, STR("lag="))) {
                (void)str_to_u64(str_trim(str_from(field.p + 4, field.n - 4)), &lag_s);
            }
        }
        if (online && lag_s <= REPLICA_LAG_MAX_S) {
            return true;
        }
    }
    return false;
}

void handshake_read_replication(struct redis_conn *conn, struct str info)
{
    struct str former = handshake_info_field(info, "master_replid2");
    uint64_t former_id = was_never_promoted(info) || former.n == 0 ? 0 : str_hash(former, 0);
    uint64_t uptime_s = 0;
    (void)str_to_u64(handshake_info_field(info, "uptime_in_seconds"), &uptime_s);
    conn->server = (struct lineage_server){
        .id = str_hash(str_of(conn->hello.run_id), former_id) | 1,
        .replication_id = str_hash(str_of(conn->hello.replication_id), 0),
        .former_id = former_id,
        .has_replicas = has_live_replica(info),
        .recheck = conn_is_ready(conn),
        .uptime_ms = (int64_t)(uptime_s < UINT32_MAX ? uptime_s : UINT32_MAX) * 1000,
    };
    conn->replicated = former_id != 0 || str_eq(handshake_info_field(info, "repl_backlog_active"), STR("1"));
}

static enum err read_info(struct redis_conn *conn, const struct resp_value *value, struct error *error)
{
    if (value->type == RESP_ERROR) {
        return rejection_error(error, "INFO", value);
    }
    if (value->type != RESP_STRING) {
        return error_set(
            error, EA_CONFIG,
            "unsupported server: invalid reply to INFO; use Redis 6.2 or later, Valkey, or another store");
    }
    struct str run_id = handshake_info_field(value->str, "run_id");
    struct str replication_id = handshake_info_field(value->str, "master_replid");
    enum err err = check_version(conn, handshake_info_field(value->str, "redis_version"), error);
    if (err == EA_OK) {
        err = check_mode(conn, mode_of(value->str), error);
    }
    if (err == EA_OK && (!is_id(run_id) || !is_id(replication_id))) {
        err = error_set(
            error, EA_CONFIG,
            "unsupported server: INFO has no run_id and master_replid, so failovers cannot be detected; use "
            "a standard Redis or Valkey server, or the PostgreSQL or Kubernetes store");
    }
    if (err != EA_OK) {
        return err;
    }
    copy_field(conn->hello.run_id, sizeof conn->hello.run_id, run_id);
    copy_field(conn->hello.replication_id, sizeof conn->hello.replication_id, replication_id);
    conn->hello.master = str_eq(handshake_info_field(value->str, "role"), STR("master"));
    read_eviction(value->str, &conn->hello);
    conn->hello.never_promoted = was_never_promoted(value->str);
    handshake_read_replication(conn, value->str);
    return EA_OK;
}

/*
 * Sends INFO without arguments, because the recheck needs several sections and Redis before 7.0 accepts only
 * one section name. The default output costs the server about 20 microseconds.
 */
void handshake_write_recheck(struct buf *out)
{
    resp_command(out, RESP_ARGV(STR("INFO")));
}

bool handshake_update_replication_id(struct redis_conn *conn, const struct resp_value *value)
{
    struct str info = value->type == RESP_STRING ? value->str : STR("");
    struct str id = handshake_info_field(info, "master_replid");
    bool changed = conn->hello.master && str_eq(handshake_info_field(info, "role"), STR("master")) &&
                   is_id(id) && !str_eq(id, str_of(conn->hello.replication_id)) && was_never_promoted(info);
    if (changed) {
        copy_field(conn->hello.replication_id, sizeof conn->hello.replication_id, id);
        conn->hello.never_promoted = true;
    }
    return changed;
}

const char *handshake_find_change(const struct redis_conn *conn, const struct resp_value *value)
{
    if (value->type != RESP_STRING) {
        return NULL;
    }
    struct str role = handshake_info_field(value->str, "role");
    struct str id = handshake_info_field(value->str, "master_replid");
    bool same_role = role.n == 0 || str_eq(role, STR("master")) == conn->hello.master;
    if (!same_role || (id.n > 0 && !str_eq(id, str_of(conn->hello.replication_id)))) {
        return conn->hello.master ? "primary changed its role or replication ID; reconnecting"
                                  : "replica changed its role or replication ID; reconnecting";
    }
    struct quorum_hello now;
    read_eviction(value->str, &now);
    if (handshake_info_field(value->str, "maxmemory").n > 0 &&
        (now.evicts != conn->hello.evicts || now.evicts_volatile != conn->hello.evicts_volatile)) {
        return "maxmemory-policy changed; reconnecting";
    }
    return NULL;
}

enum err handshake_read_hello(struct redis_conn *conn, unsigned remaining, const struct resp_value *value,
                              struct error *error)
{
    bool selects = conn->options.url->db != 0;
    if (remaining == (selects ? 2U : 1U)) {
        return read_hello(conn, value, error);
    }
    if (remaining == 0) {
        return read_info(conn, value, error);
    }
    return value->type == RESP_ERROR ? rejection_error(error, "SELECT", value) : EA_OK;
}

/* --- Preparing the connection --- */

unsigned handshake_write_scripts(enum redis_edition edition, struct buf *out)
{
    for (unsigned i = 0; i < REDIS_SCRIPT_COUNT; i++) {
        resp_command(out, RESP_ARGV(STR("SCRIPT"), STR("LOAD"), redis_scripts[i].edition[edition].text));
    }
    return REDIS_SCRIPT_COUNT;
}

/*
 * Returns true if there was a previous connection and the server has not restarted since. After a restart,
 * the old client ID could belong to another client.
 */
static bool can_kill_previous(const struct redis_conn *conn)
{
    return conn->last_client_id != 0 && strcmp(conn->last_run_id, conn->hello.run_id) == 0;
}

unsigned handshake_write_preparation(const struct redis_conn *conn, struct buf *out)
{
    unsigned replies = 0;
    /*
     * Kill the previous connection, so that the server does not execute delayed commands from it. A failure
     * of CLIENT KILL is harmless: a delayed command can slow an election, but cannot make it unsafe.
     */
    if (can_kill_previous(conn)) {
        resp_command(out, RESP_ARGV(STR("CLIENT"), STR("KILL"), STR("ID"), RESP_U64(conn->last_client_id)));
        replies++;
    }
    if (conn->options.channel.n > 0) {
        resp_command(out, RESP_ARGV(STR("SUBSCRIBE"), conn->options.channel));
        return replies + 1;
    }
    if (conn->options.shard_position.n > 0) {
        if (conn->hello.master && !conn->options.read_only) {
            resp_command(out, RESP_ARGV(STR("SET"), conn->options.shard_position_key,
                                        conn->options.shard_position, STR("NX")));
            replies++;
        }
        resp_command(out, RESP_ARGV(STR("GET"), conn->options.shard_position_key));
        replies++;
    }
    return replies + handshake_write_scripts(conn->edition, out);
}

static bool is_kind_layout(struct str position)
{
    return position.n > 5 && str_eq((struct str){position.p + position.n - 5, 5}, STR(" kind"));
}

enum err handshake_layout_error(bool stored_is_kind, struct error *error)
{
    const char *stored = stored_is_kind ? "kind" : "flat";
    return error_set(error, EA_CONFIG,
                     "key layout mismatch: the server uses %s and this process uses %s, which would allow "
                     "two leaders; set redis.key_layout to %s",
                     stored, stored_is_kind ? "flat" : "kind", stored);
}

static enum err check_shards(struct redis_conn *conn, const struct resp_value *value, struct error *error)
{
    if (value->type == RESP_ERROR) {
        return rejection_error(error, "GET", value);
    }
    conn->is_other_shard = value->type == RESP_STRING && !str_eq(value->str, conn->options.shard_position);
    if (conn->is_other_shard) {
        char stored[40];
        bool kind = is_kind_layout(value->str);
        if (kind != is_kind_layout(conn->options.shard_position)) {
            return handshake_layout_error(kind, error);
        }
        (void)str_escape(value->str, stored, sizeof stored);
        return error_set(
            error, EA_CONFIG,
            "shard mismatch: server was shard %s and is now configured as %.*s; restore "
            "redis.urls, or stop all agents and direct clients for the longest term and delete %.*s",
            stored, STR_ARG(conn->options.shard_position), STR_ARG(conn->options.shard_position_key));
    }
    return EA_OK;
}

enum err handshake_read_preparation(struct redis_conn *conn, unsigned remaining,
                                    const struct resp_value *value, struct error *error)
{
    enum err err = EA_OK;
    if (conn->options.channel.n > 0) {
        err =
            remaining == 0 && value->type == RESP_ERROR ? rejection_error(error, "SUBSCRIBE", value) : EA_OK;
    } else if (remaining < REDIS_SCRIPT_COUNT) {
        err = value->type == RESP_ERROR ? rejection_error(error, "SCRIPT LOAD", value) : EA_OK;
    } else if (remaining == REDIS_SCRIPT_COUNT && conn->options.shard_position.n > 0) {
        err = check_shards(conn, value, error);
    }
    /*
     * Errors from CLIENT KILL and SET are ignored. If the server rejects writes, worker/write_probe.c reports
     * that.
     */
    if (err == EA_OK && remaining == 0) {
        conn->last_client_id = conn->current_client_id;
        memcpy(conn->last_run_id, conn->hello.run_id, sizeof conn->last_run_id);
    }
    return err;
}
