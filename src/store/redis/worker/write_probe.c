/*
 * Checks that a server accepts the writes that elections need. A script without effect (probe.lua) runs
 * first on every new connection, after a rejected command, periodically, and every second while it fails. A
 * server that fails it does not count toward readiness (group.c) but still receives commands: a server that
 * is out of memory can still renew and release leases.
 */
#include <stdio.h>

#include "base/mem.h"
#include "store/redis/worker/state.h"

#define LOOK_MS  INT64_C(10000)
#define AGAIN_MS INT64_C(1000)

static struct redis_server *server_of(struct redis_call *probe)
{
    return CONTAINER_OF(probe, struct redis_server, probe);
}

static void plan(struct redis_server *server, int64_t ms)
{
    struct loop *loop = server->worker->loop;
    loop_timer_start(loop, &server->probe_timer, mono_add_ms(loop_now(loop), ms));
}

static void set_refuses(struct redis_server *server, bool refuses)
{
    if (server->refuses != refuses) {
        server->refuses = refuses;
        health_refuses(server, refuses);
        for (struct redis_seat *seat = server->seats; seat != NULL; seat = seat->next) {
            group_touch(seat->group);
        }
    }
}

/* --- what commands were answered --- */

void write_probe_refused(struct redis_server *server, const char *what, const struct redis_error *failure,
                         const char *words)
{
    if (server->trouble != failure || server->trouble_with != what) {
        server->trouble = failure;
        server->trouble_with = what;
        health_trouble(server, what, failure, words);
    }
    if (!failure->passes && !server->refuses && !server->probing) {
        plan(server, 0);
    }
}

void write_probe_took(struct redis_server *server, const char *what)
{
    if (server->trouble != NULL && server->trouble_with == what) {
        server->trouble = NULL;
        health_trouble(server, what, NULL, NULL);
    }
}

/* --- the probe --- */

static const char probe_word[] = "probe";

static void take(struct redis_server *server, struct str command, struct str error)
{
    const struct redis_error *failure = redis_error_of(error);
    if (!failure->passes && server->conn.edition != REDIS_EDITION_6 && str_eq(command, STR("PEXPIRETIME"))) {
        conn_do_without_expiry(&server->conn);
        return;
    }
    if (redis_error_is(failure, "NOSCRIPT")) {
        conn_load_scripts(&server->conn);
        plan(server, 0);
        return;
    }
    if (!failure->passes) {
        char words[REDIS_WORDS_BYTES];
        char shown[REDIS_WORDS_BYTES + 24];
        redis_error_words(error, words);
        (void)snprintf(shown, sizeof shown, "%.*s: %s", (int)(command.n < 20 ? command.n : 20), command.p,
                       words);
        write_probe_refused(server, probe_word, failure, shown);
        set_refuses(server, true);
    }
}

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct redis_server *server = server_of(call);
    server->probing = false;
    plan(server, LOOK_MS);
    if (value->type == RESP_ERROR) {
        take(server, STR("EVALSHA"), value->str);
    } else if (value->type != RESP_ARRAY || value->n == 0 || value->items[0].type != RESP_STRING) {
        return EA_PROTOCOL;
    } else if (value->n == 2 && value->items[1].type == RESP_STRING &&
               str_plain(value->items[0].str) == value->items[0].str.n) {
        take(server, value->items[0].str, value->items[1].str);
    } else {
        /* What was refused besides, if anything, may still be: that tells its own command. */
        server->trouble_with = server->refuses ? probe_word : server->trouble_with;
        write_probe_took(server, probe_word);
        set_refuses(server, false);
    }
    if (server->refuses) {
        plan(server, AGAIN_MS);
    }
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    server_of(call)->probing = false;
}

/* In cluster mode the key is one of a slot that the server has. */
static void ask(struct redis_server *server)
{
    const struct redis_store *store = server->worker->store;
    char key[REDIS_KEY_BYTES_MAX];
    bool cluster = store->redis.mode == REDIS_CLUSTER;
    if (server->probing || !conn_is_ready(&server->conn) || !server->conn.hello.master ||
        (cluster && server->seats == NULL)) {
        plan(server, LOOK_MS);
        return;
    }
    uint32_t tag = cluster ? store->slot_tags[server->seats->group->index] : 0;
    size_t n = redis_key_write_probe(&store->keys, tag, key);
    server->probing = true;
    server->probe = (struct redis_call){.replies = 1, .reply = on_reply, .lost = on_lost};
    struct buf *out = server_call(server, &server->probe);
    resp_begin(out, 4);
    resp_add(out, STR("EVALSHA"));
    resp_add(out, redis_scripts[REDIS_SCRIPT_PROBE].edition[server->conn.edition].sha);
    resp_add(out, STR("1"));
    resp_add(out, (struct str){key, n});
}

static void fire(struct loop *loop, struct loop_timer *timer)
{
    ask(CONTAINER_OF(timer, struct redis_server, probe_timer));
}

void write_probe_up(struct redis_server *server)
{
    server->probe_timer.fire = fire;
    ask(server);
}

void write_probe_down(struct redis_server *server)
{
    loop_timer_stop(server->worker->loop, &server->probe_timer);
    server->trouble = NULL;
    set_refuses(server, false);
}
