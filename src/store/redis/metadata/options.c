/*
 * Stores election options (election_request.options) in Redis, so that all agents use the same ones.
 *
 * The options are sent just before the campaign, on the same connections. Redis replies in order, so a
 * majority has processed them by the time the campaign completes. A campaign without options needs no extra
 * command, because the script that grants the lease also returns the stored options.
 */
#include <string.h>

#include "base/mem.h"
#include "store/redis/metadata/metadata.h"

struct options_call {
    struct redis_worker *worker;
    uint64_t hash;
};

/* Allocates the cache on first use, because most deployments never set options. */
static struct options_cache *cache_of(struct redis_worker *worker)
{
    if (worker->options_cache == NULL) {
        worker->options_cache = mem_zalloc(sizeof *worker->options_cache);
    }
    return worker->options_cache;
}

void redis_options_remember(struct redis_worker *worker, uint64_t hash, const struct stored_options *stored)
{
    if (stored->since != 0) {
        options_cache_put(cache_of(worker), hash, stored, loop_now(worker->loop));
    }
}

void redis_options_on_reply(struct redis_worker *worker, const struct quorum_names *names,
                            const struct resp_value *text)
{
    struct stored_options stored;
    if (text->type == RESP_STRING && stored_options_read(text->str, &stored)) {
        redis_options_remember(worker, redis_hash(names->kind, names->election), &stored);
    }
}

struct election_options redis_options_cached(const struct redis_worker *worker, struct str kind,
                                             struct str election)
{
    if (worker->options_cache == NULL) {
        return (struct election_options){0};
    }
    return options_cache_find(worker->options_cache, redis_hash(kind, election), loop_now(worker->loop))
        .options;
}

/* --- Sending options to the nodes --- */

static enum err on_reply(void *user, const struct resp_value *value)
{
    struct options_call *call = user;
    struct stored_options stored;
    if (value != NULL && value->type == RESP_STRING && stored_options_read(value->str, &stored)) {
        redis_options_remember(call->worker, call->hash, &stored);
    }
    mem_free(call);
    return EA_OK;
}

void redis_options_send(struct redis_group *group, const struct election_request *request)
{
    struct redis_worker *worker = group->worker;
    struct mono now = loop_now(worker->loop);
    uint64_t hash = redis_hash(request->kind, request->election);
    char key[REDIS_KEY_BYTES_MAX];
    char text[OPTIONS_CACHE_TEXT_BYTES];
    if (!options_cache_should_send(cache_of(worker), hash, now)) {
        return;
    }
    struct stored_options stored = options_cache_find(worker->options_cache, hash, now);
    bool known = election_options_are_set(&stored.options);
    if (!known) {
        int64_t wall_us = loop_wall(worker->loop).us;
        stored = (struct stored_options){wall_us > 0 ? (uint64_t)wall_us : 1, request->options};
    }
    struct str meta =
        redis_key_str(&worker->store->deployment.keys, REDIS_KEY_META, request->kind, request->election, key);
    struct str value = {text, stored_options_write(&stored, text)};
    for (unsigned i = 0; i < worker->store->deployment.n_nodes; i++) {
        struct redis_server *server = group->members[i].server;
        if (server != NULL && conn_is_ready(&server->conn)) {
            struct options_call *call = mem_alloc(sizeof *call);
            *call = (struct options_call){worker, hash};
            (void)server_command(server,
                                 RESP_ARGV(STR("EVALSHA"),
                                           redis_script_sha(&server->conn, REDIS_SCRIPT_OPTIONS), STR("1"),
                                           meta, value, known ? STR("1") : STR("0")),
                                 on_reply, call);
        }
    }
}
