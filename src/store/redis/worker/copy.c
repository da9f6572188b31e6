/*
 * A copy scans each source server one page at a time. It reads each key of a page with export.lua, and passes
 * the reply to import.lua on the target. The next page is requested only when all of them have replied, which
 * bounds the memory and the delay for renewals on the same connections. After a failure, the copy starts over.
 *
 * Most keys belong to finished elections, which have nothing to restore unless they have options. One HGET finds
 * that out.
 */
#include "store/redis/worker/copy.h"

#include <string.h>

#include "base/log.h"
#include "base/mem.h"

/*
 * A page should cost about as much as copying PAGE_KEYS keys. SCAN's COUNT limits the keys that it examines, so
 * it is adjusted to the cost of the previous page.
 */
#define PAGE_KEYS         250
#define COUNT_MAX         8000
#define LISTED_PER_COPIED 16 /* this many keys that are listed but not copied cost as much as one copy */
#define RETRY_MS          1000

struct redis_copy {
    struct redis_server *target;
    uint64_t nonce;
    bool has_evicted;
    uint32_t sources; /* a bit mask of the nodes that remain to be scanned */
    /* The scan in progress. Servers can be freed between two pages, so a slot or shard identifies the source. */
    unsigned node;
    unsigned slot;
    uint64_t cursor;
    unsigned count;
    size_t page_cost;
    char run_id[QUORUM_ID_BYTES];
    uint8_t scanned[REDIS_SLOTS / 8]; /* a bit for each slot of `node` whose server has been scanned */

    size_t pending; /* commands in flight */
    bool failed;
    bool is_complete;
    bool has_warned;
    struct mono retry_at;
};

/* One key between its export and its import. */
struct key_copy {
    struct redis_copy *copy;
    struct str type;
    size_t key_bytes;
    char key[];
};

static void scan_next_page(struct redis_copy *copy);

static struct redis_worker *worker_of(const struct redis_copy *copy)
{
    return copy->target->worker;
}

static bool is_cluster(const struct redis_copy *copy)
{
    return worker_of(copy)->clusters != NULL;
}

bool copy_is_running(const struct redis_server *target)
{
    return target->copy != NULL && target->copy->pending > 0;
}

/* --- Replies --- */

static void fail(struct redis_copy *copy, struct str cause)
{
    if (!copy->has_warned) {
        char text[REDIS_MESSAGE_BYTES];
        (void)str_escape(cause, text, sizeof text);
        log_warning("redis",
                    "cannot copy checkpoints and options; the node is not ready until a retry succeeds",
                    LOG_TEXT("node", server_name(copy->target)), LOG_TEXT("error", text));
        copy->has_warned = true;
    }
    copy->failed = true;
}

static bool is_error(const struct resp_value *reply, const char *code)
{
    return reply->type == RESP_ERROR && str_starts(reply->str, str_of(code));
}

/* Returns true if the command has succeeded and the copy continues. */
static bool check_reply(struct redis_copy *copy, const struct resp_value *reply)
{
    if (reply == NULL || worker_of(copy)->store->closing || is_error(reply, "NOSCRIPT")) {
        copy->failed = true; /* a closed connection is logged elsewhere, and scripts are reloaded */
    } else if (is_error(reply, "MOVED") || is_error(reply, "ASK") || is_error(reply, "TRYAGAIN")) {
        fail(copy, STR("slot migration in progress; if it was interrupted, run redis-cli --cluster fix"));
    } else if (reply->type == RESP_ERROR) {
        fail(copy, reply->str);
    }
    return !copy->failed;
}

static enum err end_command(struct redis_copy *copy)
{
    if (--copy->pending == 0 && !copy->failed) {
        scan_next_page(copy);
    }
    if (copy->failed) {
        copy->retry_at = mono_add_ms(loop_now(worker_of(copy)->loop), RETRY_MS);
    }
    return EA_OK;
}

/* Returns the buffer for one command, or NULL after failing the copy. */
static struct buf *begin_command(struct redis_copy *copy, struct redis_server *server,
                                 redis_reply_fn *callback, void *user)
{
    struct buf *out = copy->failed ? NULL : server_begin_command(server, callback, user);
    if (out != NULL) {
        copy->pending++;
    } else if (!copy->failed) {
        fail(copy, STR("a server that holds some of the data is unreachable"));
    }
    return out;
}

/* --- Copying one key --- */

static void begin_script(const struct redis_server *server, enum redis_script_name script,
                         const struct key_copy *item, size_t n_values, struct buf *out)
{
    resp_begin(out, 5 + n_values);
    resp_add(out, STR("EVALSHA"));
    resp_add(out, redis_script_sha(&server->conn, script));
    resp_add(out, STR("1"));
    resp_add(out, str_from(item->key, item->key_bytes));
    resp_add(out, item->type);
}

static enum err on_imported(void *user, const struct resp_value *reply)
{
    (void)check_reply(user, reply);
    return end_command(user);
}

static enum err on_exported(void *user, const struct resp_value *reply)
{
    struct key_copy *item = user;
    struct redis_copy *copy = item->copy;
    struct redis_server *target = copy->target;
    bool exists = check_reply(copy, reply) && reply->type == RESP_ARRAY && reply->n > 0;
    struct buf *out = exists ? begin_command(copy, target, on_imported, copy) : NULL;
    if (out != NULL) {
        begin_script(target, REDIS_SCRIPT_IMPORT, item, reply->n, out);
        for (size_t i = 0; i < reply->n; i++) {
            resp_add(out, reply->items[i].type == RESP_STRING ? reply->items[i].str : STR(""));
        }
    }
    mem_free(item);
    return end_command(copy);
}

static bool target_owns(const struct redis_copy *copy, unsigned slot)
{
    return worker_server(worker_of(copy), copy->target->node, slot) == copy->target;
}

static struct redis_server *source_of(const struct redis_copy *copy)
{
    return worker_server(worker_of(copy), copy->node, copy->slot);
}

static struct key_copy *key_copy_new(struct redis_copy *copy, struct str type, struct str key)
{
    struct key_copy *item = mem_alloc(sizeof *item + key.n);
    *item = (struct key_copy){.copy = copy, .type = type, .key_bytes = key.n};
    memcpy(item->key, key.p, key.n);
    return item;
}

/* `type` tells the scripts how to read and merge the key. */
static void export_key(struct redis_copy *copy, struct str type, struct str key)
{
    struct key_copy *item = key_copy_new(copy, type, key);
    struct buf *out = begin_command(copy, source_of(copy), on_exported, item);
    if (out != NULL) {
        begin_script(source_of(copy), REDIS_SCRIPT_EXPORT, item, 0, out);
        copy->page_cost++;
    } else {
        mem_free(item);
    }
}

/* Copies the election's meta key and fence. A lock delay is timed from its last events and the fence's expiry. */
static void export_election(struct redis_copy *copy, enum redis_key which, struct str key)
{
    const struct redis_keys *keys = &worker_of(copy)->store->deployment.keys;
    char text[REDIS_KEY_BYTES_MAX];
    struct str fence = redis_key_convert(keys, which, key, REDIS_KEY_FENCE, text);
    if (fence.n > 0) {
        export_key(copy, STR("fence"), fence);
        export_key(copy, STR("meta"), redis_key_convert(keys, which, key, REDIS_KEY_META, text));
    }
}

static enum err on_options(void *user, const struct resp_value *reply)
{
    struct key_copy *item = user;
    struct redis_copy *copy = item->copy;
    bool is_damaged = reply != NULL && is_error(reply, "WRONGTYPE");
    if (!is_damaged && check_reply(copy, reply) && reply->type == RESP_STRING) {
        export_election(copy, REDIS_KEY_META, str_from(item->key, item->key_bytes));
    }
    mem_free(item);
    return end_command(copy);
}

static void export_if_it_has_options(struct redis_copy *copy, struct str key)
{
    struct key_copy *item = key_copy_new(copy, STR("meta"), key);
    struct buf *out = begin_command(copy, source_of(copy), on_options, item);
    if (out != NULL) {
        resp_command(out, RESP_ARGV(STR("HGET"), key, STR("options")));
    } else {
        mem_free(item);
    }
}

/* Only the node key of slot 0 has the standby state and the store ID. */
static bool is_first_node_key(const struct redis_deployment *deployment, struct str key)
{
    char text[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write_node(&deployment->keys, deployment_slot_tag(deployment, 0), text);
    return str_eq(key, str_from(text, n));
}

static void handle_key(struct redis_copy *copy, struct str key)
{
    const struct redis_deployment *deployment = &worker_of(copy)->store->deployment;
    const struct redis_keys *keys = &deployment->keys;
    if (key.n > REDIS_KEY_BYTES_MAX || (is_cluster(copy) && !target_owns(copy, redis_slot(key)))) {
        return;
    }
    if (redis_key_is(keys, REDIS_KEY_CHECKPOINT, key)) {
        export_key(copy, STR("checkpoint"), key);
    } else if (is_first_node_key(deployment, key)) {
        export_key(copy, STR("node"), key);
    } else if (copy->has_evicted) {
        return;
    } else if (redis_key_is(keys, REDIS_KEY_META, key)) {
        export_if_it_has_options(copy, key);
    } else if (redis_key_is(keys, REDIS_KEY_GRANT, key)) {
        export_election(copy, REDIS_KEY_GRANT, key); /* for the leader's metadata */
    }
}

/* --- Scanning the sources --- */

static enum err on_page(void *user, const struct resp_value *reply)
{
    struct redis_copy *copy = user;
    const struct resp_value *keys = check_reply(copy, reply) ? wire_read_scan(reply, &copy->cursor) : NULL;
    if (keys == NULL && !copy->failed) {
        fail(copy, STR("invalid reply to SCAN"));
    }
    copy->page_cost = keys != NULL ? keys->n / LISTED_PER_COPIED : 0;
    for (size_t i = 0; keys != NULL && i < keys->n; i++) {
        if (keys->items[i].type == RESP_STRING) {
            handle_key(copy, keys->items[i].str);
        }
    }
    return end_command(copy);
}

/* Selects the next server of copy->node that shares a slot with the target. Returns false if there is none. */
static bool select_server(struct redis_copy *copy)
{
    const struct redis_worker *worker = worker_of(copy);
    bool found = false;
    for (unsigned slot = 0; slot < worker->store->groups; slot++) {
        uint8_t bit = (uint8_t)(1U << slot % 8);
        if ((copy->scanned[slot / 8] & bit) != 0 || !target_owns(copy, slot)) {
            continue;
        }
        copy->slot = found ? copy->slot : slot;
        found = true;
        if (worker_server(worker, copy->node, slot) == source_of(copy)) {
            copy->scanned[slot / 8] |= bit;
        }
    }
    return found;
}

static bool select_source(struct redis_copy *copy)
{
    while (copy->sources != 0) {
        copy->node = (unsigned)__builtin_ctz(copy->sources);
        if (select_server(copy)) {
            return true;
        }
        copy->sources &= copy->sources - 1;
        memset(copy->scanned, 0, sizeof copy->scanned);
    }
    return false;
}

/*
 * Sets a short-lived key on the target, which keeps other processes and threads from starting the same copy.
 * It only saves work, because concurrent copies are harmless.
 */
static void send_lock(struct redis_copy *copy, bool only_if_free, redis_reply_fn *callback)
{
    const struct redis_store *store = worker_of(copy)->store;
    char key[REDIS_KEY_BYTES_MAX];
    uint32_t tag = deployment_slot_tag(&store->deployment, copy->target->last_slot);
    size_t n = redis_key_write_copy_lock(&store->deployment.keys, tag, key);
    struct resp_argv argv = RESP_ARGV(STR("SET"), str_from(key, n), STR("1"), STR("PX"),
                                      RESP_I64(store->redis.operation_timeout_ms), STR("NX"));
    argv.n -= only_if_free ? 0 : 1;
    struct buf *out = begin_command(copy, copy->target, callback, copy);
    if (out != NULL) {
        resp_command(out, argv);
    }
}

static unsigned next_count(const struct redis_copy *copy)
{
    if (copy->cursor == 0) {
        return PAGE_KEYS;
    }
    if (copy->page_cost <= PAGE_KEYS / 2 && copy->count < COUNT_MAX) {
        return copy->count * 2;
    }
    return copy->page_cost / 2 > PAGE_KEYS && copy->count > PAGE_KEYS ? copy->count / 2 : copy->count;
}

static void scan_next_page(struct redis_copy *copy)
{
    if (copy->cursor == 0 && !select_source(copy)) {
        copy->is_complete = true;
        return;
    }
    struct redis_server *source = source_of(copy);
    if (source != NULL && copy->cursor == 0) {
        memcpy(copy->run_id, source->conn.hello.run_id, sizeof copy->run_id);
    } else if (source != NULL && strcmp(copy->run_id, source->conn.hello.run_id) != 0) {
        copy->failed = true; /* a cursor is valid only on the server that returned it */
    }
    struct buf *out = begin_command(copy, source, on_page, copy);
    if (out != NULL) {
        char pattern[REDIS_PATTERN_BYTES_MAX];
        size_t n = redis_key_write_prefix_pattern(&worker_of(copy)->store->deployment.keys, pattern);
        copy->count = next_count(copy);
        wire_write_scan(copy->cursor, str_from(pattern, n), copy->count, out);
        send_lock(copy, false, on_imported);
    }
}

/* --- Starting --- */

static enum err on_locked(void *user, const struct resp_value *reply)
{
    struct redis_copy *copy = user;
    copy->failed = !check_reply(copy, reply) || reply->type != RESP_STATUS;
    if (reply != NULL && reply->type != RESP_ERROR) {
        log_debug("redis", "recovery decision", LOG_TEXT("node", server_name(copy->target)),
                  LOG_TEXT("action", copy->failed ? "postpone the copy" : "copy checkpoints and options"),
                  LOG_TEXT("why", copy->failed ? "another copy is running" : "the node may lack them"));
    }
    return end_command(copy);
}

bool copy_advance(struct redis_server *target, const struct quorum_copy *request)
{
    if (target->copy == NULL) {
        target->copy = mem_zalloc(sizeof *target->copy);
    }
    struct redis_copy *copy = target->copy;
    bool is_same = copy->nonce == request->nonce;
    if (copy_is_running(target)) {
        copy->failed = copy->failed || !is_same;
        return false;
    }
    if (is_same && (copy->is_complete || mono_before(loop_now(target->worker->loop), copy->retry_at))) {
        return copy->is_complete;
    }
    bool has_warned = is_same && copy->has_warned;
    *copy = (struct redis_copy){.target = target,
                                .nonce = request->nonce,
                                .has_evicted = request->has_evicted,
                                .sources = request->sources,
                                .has_warned = has_warned};
    send_lock(copy, true, on_locked);
    return false;
}

/* --- The stamp of a complete cluster primary --- */

uint64_t copy_stamp_expected(struct redis_server *server)
{
    struct mono now = loop_now(server->worker->loop);
    if (server->stamp.expected_at.us == now.us) {
        return server->stamp.expected; /* a list reads many checkpoints at once */
    }
    uint64_t hash = str_hash(str_of(server->conn.hello.run_id), 0);
    for (unsigned slot = 0; slot < REDIS_SLOTS; slot++) {
        if (worker_server(server->worker, server->node, slot) == server) {
            hash = hash * 31 + slot + 1;
        }
    }
    server->stamp.expected = hash;
    server->stamp.expected_at = now;
    return hash;
}

struct str copy_stamp_key(const struct redis_server *server, char *out)
{
    const struct redis_deployment *deployment = &server->worker->store->deployment;
    uint32_t tag = deployment_slot_tag(deployment, server->last_slot);
    return str_from(out, redis_key_write_copy_stamp(&deployment->keys, tag, out));
}
