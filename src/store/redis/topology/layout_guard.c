/*
 * Keeps older versions from electing a second leader in a Redis Cluster with the shared layout.
 *
 * They do not check a cluster's layout, and would keep the same election under other keys in another slot. No
 * version grants a token at or below an election's fence, so the fence that they would use is set above every
 * token. Outside cluster mode, the shard position stored on each server already rejects them.
 */
#include "base/hlc.h"
#include "store/redis/worker/state.h"

#define WEEK_MS INT64_C(604800000)

void layout_guard_write(struct redis_server *server, const struct quorum_command *command)
{
    struct redis_keys keys = server->worker->store->keys;
    if (!keys.tags || keys.layout != REDIS_SHARED) {
        return;
    }
    keys.layout = REDIS_KIND; /* FLAT has the same fence */
    char text[REDIS_KEY_BYTES_MAX];
    struct str key = {
        text, redis_key_write(&keys, REDIS_KEY_FENCE, command->names->kind, command->names->election, text)};
    struct buf *out = server_send(worker_server(server->worker, server->node, redis_slot(key)));
    if (out != NULL) {
        resp_begin(out, 5);
        resp_add(out, STR("SET"));
        resp_add(out, key);
        resp_add_u64(out, HLC_LIMIT);
        resp_add(out, STR("PX"));
        resp_add_i64(out, WEEK_MS + command->term_ms);
    }
}
