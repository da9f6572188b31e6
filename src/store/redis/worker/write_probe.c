/*
 * Checks that a server accepts the writes that elections need, by running a script that has no effect
 * (probe.lua). The probe runs first on every new connection, after a rejected command, and every 10 s. While
 * it fails, it runs every second.
 *
 * A server that fails the probe does not count toward the agent's readiness (group.c). It still receives
 * commands, because a server that is out of memory can still renew and release leases.
 */
#include <stdio.h>

#include "base/mem.h"
#include "store/redis/worker/health.h"

#define INTERVAL_MS INT64_C(10000)
#define RETRY_MS    INT64_C(1000)

static void schedule_probe(struct redis_server *server, int64_t ms)
{
    struct loop *loop = server->worker->loop;
    loop_timer_start(loop, &server->probe_timer, mono_add_ms(loop_now(loop), ms));
}

static void set_rejects_writes(struct redis_server *server, bool rejects_writes)
{
    if (server->rejects_writes != rejects_writes) {
        server->rejects_writes = rejects_writes;
        health_set_rejects_writes(server, rejects_writes);
        for (struct redis_member *member = server->members; member != NULL; member = member->next) {
            group_schedule_update(member->group);
        }
    }
}

/* --- Results of other commands --- */

void write_probe_note_rejected(struct redis_server *server, const char *command_name,
                               const struct redis_error *failure, const char *message)
{
    if (server->rejection != failure || server->rejected_command != command_name) {
        server->rejection = failure;
        server->rejected_command = command_name;
        health_report_server_rejection(server, command_name, failure, message);
    }
    if (!failure->is_transient && !server->rejects_writes && !server->probing) {
        schedule_probe(server, 0);
    }
}

void write_probe_note_error(struct redis_server *server, const char *command_name, struct str error)
{
    char message[REDIS_MESSAGE_BYTES];
    redis_error_message(error, message);
    write_probe_note_rejected(server, command_name, redis_error_of(error), message);
}

void write_probe_note_accepted(struct redis_server *server, const char *command_name)
{
    if (server->rejection != NULL && server->rejected_command == command_name) {
        server->rejection = NULL;
        health_report_server_rejection(server, command_name, NULL, NULL);
    }
}

/* --- The probe --- */

static const char probe_command_name[] = "probe";

static void handle_rejection(struct redis_server *server, struct str command, struct str error)
{
    const struct redis_error *failure = redis_error_of(error);
    if (!failure->is_transient && server->conn.edition != REDIS_EDITION_6 &&
        str_eq(command, STR("PEXPIRETIME"))) {
        conn_use_edition_6(&server->conn);
        return;
    }
    if (redis_error_is(failure, "NOSCRIPT")) {
        conn_load_scripts(&server->conn);
        schedule_probe(server, 0);
        return;
    }
    if (!failure->is_transient) {
        char message[REDIS_MESSAGE_BYTES];
        char shown[REDIS_MESSAGE_BYTES + 24];
        redis_error_message(error, message);
        (void)snprintf(shown, sizeof shown, "%.*s: %s", (int)(command.n < 20 ? command.n : 20), command.p,
                       message);
        write_probe_note_rejected(server, probe_command_name, failure, shown);
        set_rejects_writes(server, true);
    }
}

/* Scripts ignore a failed PUBLISH, so only the probe can detect it. `error` is NULL after a success. */
static void record_publish_result(struct redis_server *server, const struct resp_value *error)
{
    server->has_published = error == NULL;
    if (error != NULL) {
        redis_error_message(error->str, server->publish_error);
        server->publishes_since = MONO_NEVER;
        server->worker->store->hooks.publish_rejected(server->worker);
    } else if (server->publishes_since.us == MONO_NEVER.us) {
        server->publishes_since = loop_now(server->worker->loop);
    }
}

static enum err on_reply(void *user, const struct resp_value *value)
{
    struct redis_server *server = user;
    server->probing = false;
    if (value == NULL) {
        return EA_OK;
    }
    schedule_probe(server, INTERVAL_MS);
    if (value->type == RESP_ERROR) {
        handle_rejection(server, STR("EVALSHA"), value->str);
    } else if (value->type != RESP_ARRAY || value->n == 0 || value->items[0].type != RESP_STRING) {
        return EA_PROTOCOL;
    } else if (value->n == 2 && value->items[1].type == RESP_STRING &&
               !str_eq(value->items[0].str, STR("PUBLISH")) &&
               str_plain(value->items[0].str) == value->items[0].str.n) {
        handle_rejection(server, value->items[0].str, value->items[1].str);
    } else {
        /*
         * The probe succeeded. If the previous probe failed, the server accepts writes again, so clear the
         * logged rejection regardless of which command caused it. Otherwise, a rejection of another command
         * stays in effect until that command succeeds.
         */
        if (server->rejects_writes) {
            server->rejected_command = probe_command_name;
        }
        write_probe_note_accepted(server, probe_command_name);
        set_rejects_writes(server, false);
        record_publish_result(server,
                              value->n == 2 && value->items[1].type == RESP_STRING ? &value->items[1] : NULL);
    }
    if (server->rejects_writes) {
        schedule_probe(server, RETRY_MS);
    }
    return EA_OK;
}

/*
 * Sends the probe, or schedules it for later if it cannot be sent now. In cluster mode, the probe's key must
 * be in a slot that this server owns. The slot is taken from a group that uses the server, so at least one
 * such group must exist.
 */
static void send_probe(struct redis_server *server)
{
    const struct redis_store *store = server->worker->store;
    bool cluster = store->redis.mode == REDIS_CLUSTER;
    if (server->probing || !conn_is_ready(&server->conn) || !server->conn.hello.master ||
        (cluster && server->members == NULL)) {
        schedule_probe(server, INTERVAL_MS);
        return;
    }
    server->probing = true;
    deployment_write_probe(&store->deployment, &server->conn, cluster ? server->members->group->index : 0,
                           !server->has_published, server_begin_command(server, on_reply, server));
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    send_probe(CONTAINER_OF(timer, struct redis_server, probe_timer));
}

void write_probe_start(struct redis_server *server)
{
    server->probe_timer.fire = on_timer;
    send_probe(server);
}

void write_probe_stop(struct redis_server *server)
{
    loop_timer_stop(server->worker->loop, &server->probe_timer);
    server->rejection = NULL;
    server->has_published = false;
    set_rejects_writes(server, false);
}
