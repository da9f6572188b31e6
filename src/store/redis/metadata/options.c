/*
 * Stores election options (election_request.options) on the nodes for all agents.
 *
 * Options are sent ahead of the campaign on the same connections, so a majority has replied when the
 * campaign completes. A campaign without options needs no extra command, because the grant script returns
 * the stored ones.
 */
#include <string.h>

#include "base/mem.h"
#include "store/redis/metadata/leader.h"
#include "store/redis/worker/state.h"

struct options_call {
    struct redis_worker *worker;
    uint64_t hash;
};

/* Made when the first election has options. */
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

/* --- telling the nodes --- */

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

static void tell_nodes(struct redis_group *group, const struct election_request *request)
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

/* --- requests --- */

/* Where the caller's own are meanwhile, in request->scratch. */
enum { SCRATCH_DONE, SCRATCH_USER };

static void decided(struct election_request *request)
{
    struct redis_worker *worker = request->user;
    memcpy(&request->done, &request->scratch[SCRATCH_DONE], sizeof request->done);
    memcpy(&request->user, &request->scratch[SCRATCH_USER], sizeof request->user);
    bool reads = request->op == OP_GET || request->op == OP_INFO;
    if (request->err == EA_OK && !reads) {
        redis_counts_put(&worker->counts, redis_hash(request->kind, request->election), request->kind,
                         mono_add_ms(loop_now(worker->loop), request->term_ms));
    }
    if (request->err == EA_OK && request->lease.leader.n > 0) {
        request->lease.options = redis_options_cached(worker, request->kind, request->election);
    }
    /* A new lease comes with its options, and a plain renewal stays one round trip. */
    bool lost = request->op == OP_CAMPAIGN && !request->elected;
    bool has_options =
        request->op == OP_CAMPAIGN && request->renewed &&
        (election_options_are_set(&request->options) || election_options_are_set(&request->lease.options));
    if (reads || lost || has_options) {
        leader_metadata_fill(worker, request, LEADER_FRESH_MS, request->done);
    } else {
        request->done(request);
    }
}

void redis_options_submit(struct redis_group *group, struct election_request *request)
{
    bool leads = request->op == OP_CAMPAIGN || request->op == OP_RENEW;
    if (leads && election_options_are_set(&request->options)) {
        tell_nodes(group, request);
    }
    if (request->op != OP_RESIGN) {
        _Static_assert(sizeof request->done <= sizeof request->scratch[0] &&
                           sizeof request->user <= sizeof request->scratch[0],
                       "they fit");
        memcpy(&request->scratch[SCRATCH_DONE], &request->done, sizeof request->done);
        memcpy(&request->scratch[SCRATCH_USER], &request->user, sizeof request->user);
        request->done = decided;
        request->user = group->worker;
    }
    group_submit(group, request);
}
