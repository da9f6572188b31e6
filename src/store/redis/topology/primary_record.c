/*
 * Records when each primary of a Redis Cluster last may have lost data.
 *
 * A slot without a marker is either unused, or its first use was lost in a failover, restart or flush. The
 * slot cannot show which, so the quorum holds it off until two terms after the primary's last loss (I28).
 * INFO does not report when a server was promoted. The first process that sees the server afterward therefore
 * stores the current time, in the node key of the primary's last slot. Resharding tools move that slot last.
 *
 * The record also has a copy of the key layout, for layout_probe.c.
 */
#include <string.h>

#include "store/redis/topology/topology.h"

/* Returns true if `record` was read from the same server process, with no promotion since. */
static bool is_current(const struct redis_primary_record *record, const struct quorum_hello *hello)
{
    return strcmp(record->hello.run_id, hello->run_id) == 0 &&
           (hello->never_promoted || strcmp(record->hello.replication_id, hello->replication_id) == 0);
}

static bool was_read(const struct redis_primary_record *record)
{
    return record->hello.run_id[0] != '\0';
}

/* Returns true if this worker has read a record at this address, or in this slot at any address. */
static bool is_expected(const struct redis_server *server)
{
    bool expected = was_read(&server->record);
    for (const struct redis_server *other = worker_next_server(server->worker, NULL); other != NULL;
         other = worker_next_server(server->worker, other)) {
        expected = expected || (was_read(&other->record) && other->record.slot == server->last_slot);
    }
    return expected;
}

/* After an error, such as a redirect, the value that primary_record_read() assumed stays in effect. */
static enum err on_reply(void *user, const struct resp_value *value)
{
    struct redis_server *server = user;
    struct redis_primary_record *record = &server->record;
    if (value != NULL && value->type == RESP_INTEGER && value->integer >= 0) {
        record->hello = server->conn.hello;
        record->slot = record->requested_slot;
        record->loss_ms = value->integer;
    }
    return EA_OK;
}

/* Returns the layout in the words of layout.lua. */
static struct str layout_text(enum redis_layout layout)
{
    return layout == REDIS_SHARED ? STR("kind") : layout == REDIS_FLAT ? STR("flat leases") : STR("flat");
}

void primary_record_read(struct redis_server *server)
{
    const struct redis_deployment *deployment = &server->worker->store->deployment;
    const struct quorum_hello *hello = &server->conn.hello;
    struct redis_primary_record *record = &server->record;
    if (deployment->n_nodes > 1 || !hello->master || !conn_is_ready(&server->conn)) {
        return;
    }
    bool current = is_current(record, hello);
    bool expected = is_expected(server);
    if (!current) {
        record->loss_ms = expected || !hello->never_promoted ? INT64_MAX : 0;
    }
    if (!server->owns_slots) {
        return;
    }
    /* If resharding has changed the last slot, the record is missing there although no data was lost. */
    char digits[20];
    bool has_moved = current && record->slot != server->last_slot && record->loss_ms != INT64_MAX;
    struct str known = {digits, has_moved ? str_from_u64((uint64_t)record->loss_ms, digits) : 0};
    char key[REDIS_KEY_BYTES_MAX];
    size_t n =
        redis_key_write_node(&deployment->keys, deployment_slot_tag(deployment, server->last_slot), key);
    record->requested_slot = server->last_slot;
    (void)server_command(server,
                         RESP_ARGV(STR("EVAL"), redis_script_source(REDIS_SCRIPT_PRIMARY), STR("1"),
                                   str_from(key, n), str_of(hello->run_id), str_of(hello->replication_id),
                                   RESP_U64(!hello->never_promoted), RESP_U64(expected), known,
                                   layout_text(deployment->keys.layout)),
                         on_reply, server);
}
