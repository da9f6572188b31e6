/*
 * Prevents older versions of this agent from electing a second leader in a Redis Cluster that uses the key
 * layout REDIS_SHARED.
 *
 * Older versions do not check a cluster's layout, and would store the same election under other keys.
 * However, every version grants only fencing tokens above the value in the election's fence key. This file
 * blocks older versions by setting the fence key that they use to a value that no token can exceed.
 *
 * Outside cluster mode this is unnecessary, because older versions reject the shard position that each server
 * stores.
 */
#include "base/hlc.h"
#include "store/redis/topology/topology.h"

#define WEEK_MS INT64_C(604800000)

void layout_guard_write(struct redis_server *server, const struct quorum_command *command)
{
    struct redis_keys keys = server->worker->store->deployment.keys;
    if (!keys.is_cluster || keys.layout != REDIS_SHARED) {
        return;
    }
    /* Build the fence key that older versions use. It is the same in REDIS_KIND and REDIS_FLAT. */
    keys.layout = REDIS_KIND;
    char text[REDIS_KEY_BYTES_MAX];
    struct str key =
        redis_key_str(&keys, REDIS_KEY_FENCE, command->names->kind, command->names->election, text);
    struct redis_server *owner = worker_server(server->worker, server->node, redis_slot(key));
    (void)server_command(
        owner,
        RESP_ARGV(STR("SET"), key, RESP_U64(HLC_LIMIT), STR("PX"), RESP_I64(WEEK_MS + command->term_ms)),
        NULL, NULL);
}
