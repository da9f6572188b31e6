/*
 * Keeps older versions from electing a second leader in a Redis Cluster with the shared layout.
 *
 * Older versions do not check a cluster's layout, and would store the same election under other keys in
 * another slot. No version grants a fencing token at or below the value of an election's fence key, so this
 * sets the fence key that they would use above every possible token. Outside cluster mode, the shard position
 * stored on each server already rejects them.
 */
#include "base/hlc.h"
#include "store/redis/topology/topology.h"

#define WEEK_MS INT64_C(604800000)

void layout_guard_write(struct redis_server *server, const struct quorum_command *command)
{
    struct redis_keys keys = server->worker->store->deployment.keys;
    if (!keys.tags || keys.layout != REDIS_SHARED) {
        return;
    }
    keys.layout = REDIS_KIND; /* REDIS_FLAT uses the same fence key */
    char text[REDIS_KEY_BYTES_MAX];
    struct str key =
        redis_key_str(&keys, REDIS_KEY_FENCE, command->names->kind, command->names->election, text);
    struct redis_server *owner = worker_server(server->worker, server->node, redis_slot(key));
    (void)server_command(
        owner,
        RESP_ARGV(STR("SET"), key, RESP_U64(HLC_LIMIT), STR("PX"), RESP_I64(WEEK_MS + command->term_ms)),
        NULL, NULL);
}
