/*
 * Creates the store ID and keeps it synchronized with the Redis nodes (versioned_field.h). Runs on worker 0.
 *
 * The nodes keep the ID with the highest version number. The earlier an ID was created, the higher its
 * version number is. All processes therefore converge on the oldest ID. If Redis loses its data, a running
 * process restores that ID.
 */
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "core/message_texts.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/metadata/versioned_field.h"
#include "store/redis/worker/broadcast.h"

#define VERSION_MAX      (INT64_C(1) << 53) /* Lua numbers represent integers exactly only up to this value */
#define STARTUP_RETRY_MS 20
/*
 * The next synchronization follows after this short delay if the last one failed or returned a new ID. A new
 * ID needs an early check, because another process may have created a different ID at the same time.
 */
#define RECHECK_MS 1000
#define REFRESH_MS 30000

struct redis_store_id {
    struct redis_store *store;
    struct versioned_field field;
    struct loop_timer timer;
    unsigned confirmations;    /* how many consecutive synchronizations have returned the ID in `text` */
    char text[STORE_ID_BYTES]; /* guarded by the store's lock */
    _Atomic bool is_missing;   /* a read-only store has found no ID */
};

static void schedule(struct redis_store *store, int64_t ms)
{
    struct loop *loop = store->workers[0].loop;
    loop_timer_start(loop, &store->id->timer, mono_add_ms(loop_now(loop), ms));
}

static void on_other_prefix_reply(void *user, const struct resp_value *value)
{
    struct redis_store *store = user;
    if (value->type == RESP_STRING && store->redis.other_prefix != NULL) {
        log_warning("redis",
                    SPLIT_BRAIN_TEXT
                    ": this election also has a leader under another key prefix; configure the "
                    "same prefix everywhere",
                    LOG_STR("prefix", store->deployment.keys.prefix),
                    LOG_TEXT("other_prefix", store->redis.other_prefix));
        store->redis.other_prefix = NULL;
    }
}

static void ignore_outcome(void *user, const char *failure) {}

/*
 * Warns if this client's election also has a leader under another key prefix. Using two prefixes by accident
 * is easy, because libelection has a different default prefix than the agent and electctl.
 */
static void check_other_prefix(struct redis_store *store)
{
    struct redis_worker *worker = &store->workers[0];
    struct str kind = str_of(store->redis.kind);
    struct str election = str_of(store->redis.election);
    struct redis_keys keys = store->deployment.keys;
    char key[REDIS_KEY_BYTES_MAX];
    keys.prefix = str_of(store->redis.other_prefix);
    if (keys.prefix.n == 0 || redis_keys_check_prefix(keys.prefix, keys.is_cluster, NULL) != EA_OK) {
        return;
    }
    struct str grant = redis_key_str(&keys, REDIS_KEY_GRANT, kind, election, key);
    broadcast_send(&(struct broadcast){.group = group_of(worker, kind, election),
                                       .deadline = mono_add_ms(loop_now(worker->loop), RECHECK_MS),
                                       .reply = on_other_prefix_reply,
                                       .done = ignore_outcome,
                                       .user = store},
                   RESP_ARGV(STR("GET"), grant));
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    struct redis_store_id *id = CONTAINER_OF(timer, struct redis_store_id, timer);
    versioned_field_exchange(id->store, &id->field, STR("id"));
}

static void publish(struct redis_store *store, struct str text)
{
    struct redis_store_id *id = store->id;
    if (str_eq(text, str_of(id->text))) {
        id->confirmations++;
        return;
    }
    id->confirmations = 0;
    uv_mutex_lock(&store->lock);
    bool valid = store_id_parse(text, id->text);
    uv_mutex_unlock(&store->lock);
    if (valid && store->options.on_status != NULL) {
        store->options.on_status(store->options.user);
    }
}

static void on_exchanged(void *user, bool ok)
{
    struct redis_store *store = user;
    struct redis_store_id *id = store->id;
    if (store->closing) {
        return;
    }
    if (!ok) {
        schedule(store, store->workers[0].was_up ? RECHECK_MS : STARTUP_RETRY_MS);
    } else if (id->field.version == 0 && !store->options.read_only) {
        id->field.version = (uint64_t)(VERSION_MAX - loop_wall(store->workers[0].loop).us);
        store_id_generate(id->field.text);
        schedule(store, 0);
    } else {
        bool was_missing = id->is_missing;
        id->is_missing = id->field.version == 0;
        publish(store, str_of(id->field.text));
        if (id->is_missing && !was_missing && store->options.on_status != NULL) {
            store->options.on_status(store->options.user);
        }
        check_other_prefix(store);
        schedule(store, id->confirmations == 0 || id->is_missing ? RECHECK_MS : REFRESH_MS);
    }
}

struct redis_store_id *redis_store_id_new(struct redis_store *store)
{
    struct redis_store_id *id = mem_alloc(sizeof *id);
    *id = (struct redis_store_id){
        .store = store, .field = {.done = on_exchanged, .user = store}, .timer.fire = on_timer};
    return id;
}

void redis_store_id_start(struct redis_store *store)
{
    schedule(store, 0);
}

void redis_store_id_stop(struct redis_store *store)
{
    loop_timer_stop(store->workers[0].loop, &store->id->timer);
}

void redis_store_id_get(struct redis_store *store, struct store_status *status)
{
    uv_mutex_lock(&store->lock);
    memcpy(status->id, store->id->text, STORE_ID_BYTES);
    uv_mutex_unlock(&store->lock);
    if (status->state == STORE_UP && (store->id->is_missing || (store->is_empty && status->id[0] == '\0'))) {
        (void)snprintf(
            status->reason, sizeof status->reason,
            "nothing is stored under key prefix \"%.*s\"; use the same URL and key prefix as the application",
            STR_ARG(store->deployment.keys.prefix));
    }
}
