/*
 * Reads and writes checkpoints, and changes election options. Each is a versioned value that is replicated on
 * all nodes. An operation has three steps:
 *
 *   1. Read the lease through the quorum. This checks that the group is available, and that the writer of
 *      a checkpoint is the leader.
 *   2. Read the value from the nodes, and take the newest version.
 *   3. Write the next version to a majority. A read writes back what it found, which repairs nodes that
 *      lost it. A listing skips this step if every node has returned the same value.
 */
#include <inttypes.h>

#include "base/mem.h"
#include "store/redis/metadata/checkpoint_read.h"
#include "store/redis/metadata/checkpoint_write.h"
#include "store/redis/metadata/metadata.h"
#include "store/redis/worker/broadcast.h"

/*
 * The maximum amount by which a write changes the version number of the options. The step is random, so
 * that concurrent writes are unlikely to choose the same number.
 */
#define VERSION_STEP_MAX 100000

/* The state of one request. It is allocated from the request's arena. */
struct register_operation {
    struct election_request *request;
    struct election_request lease;
    struct redis_group *group;
    struct str key;
    struct str leader;
    struct checkpoint_read checkpoint;
    bool is_overtaken;
    struct stored_options options;
    struct stored_options listed_options; /* the operator's, for a row of a complete list */
};

static struct str key_of(const struct register_operation *op, enum redis_key which, char *out)
{
    return redis_key_str(&op->group->worker->store->deployment.keys, which, op->request->kind,
                         op->request->election, out);
}

static struct str text_of(const struct resp_value *value)
{
    return value->type == RESP_STRING ? value->str : STR("");
}

static void add_options(struct stored_options *merged, const struct resp_value *value)
{
    struct stored_options options;
    if (stored_options_read(text_of(value), &options)) {
        stored_options_merge(merged, &options);
    }
}

static void on_reply(void *user, const struct resp_value *value)
{
    struct register_operation *op = user;
    if (op->request->op == OP_SET_OPTIONS) {
        add_options(&op->options, value);
    } else if (value->type == RESP_ARRAY && value->n == 2) { /* from listed.lua */
        checkpoint_read_add(&op->checkpoint, text_of(&value->items[0]), op->request->arena);
        add_options(&op->listed_options, &value->items[1]);
    } else {
        checkpoint_read_add(&op->checkpoint, text_of(value), op->request->arena);
    }
}

static void finish(void *user, const char *failure)
{
    const struct register_operation *op = user;
    struct election_request *request = op->request;
    if (failure != NULL) {
        redis_request_fail(request, EA_UNAVAILABLE, arena_str(request->arena, str_of(failure)));
        return;
    }
    redis_options_remember(op->group->worker, redis_hash(request->kind, request->election), &op->options);
    /* A removed checkpoint keeps its version, so that no node's older copy can return. */
    bool missing = request->op == OP_GET_CHECKPOINT && op->checkpoint.newest.text.n == 0;
    election_request_clear(request, missing ? EA_NOT_FOUND : EA_OK, STR(""));
    request->info.checkpoint = op->checkpoint.newest.text;
    request->is_overtaken = op->is_overtaken;
    if (request->op == OP_GET_CHECKPOINT) {
        /* Return these too, because catalog/list.c shows them next to each checkpoint. */
        request->lease.leader = op->leader;
        request->info.options = op->listed_options.options;
    }
    request->done(request);
}

static void write_register(struct register_operation *op, struct resp_argv argv)
{
    const struct broadcast broadcast = {
        .group = op->group, .deadline = op->request->deadline, .reply = on_reply, .done = finish, .user = op};
    broadcast_send(&broadcast, argv);
}

static uint64_t random_step(const struct register_operation *op)
{
    return 1 + rng_below(loop_rng(op->group->worker->loop), VERSION_STEP_MAX);
}

static void write_checkpoint(struct register_operation *op)
{
    const struct election_request *request = op->request;
    struct stored_checkpoint *checkpoint = &op->checkpoint.newest;
    char grant[REDIS_KEY_BYTES_MAX];
    struct str command[7] = {STR("EVAL"), redis_script_source(REDIS_SCRIPT_CHECKPOINT), STR("1"), op->key};
    size_t n = 4;
    enum checkpoint_write_effect effect = CHECKPOINT_WRITE_REPEATS;
    if (request->op == OP_SET_CHECKPOINT) {
        struct loop *loop = op->group->worker->loop;
        const struct checkpoint_write write = {.token = op->lease.lease.token,
                                               .sequence = request->sequence,
                                               .text = request->checkpoint,
                                               .now = loop_wall(loop),
                                               .random = rng_next(loop_rng(loop))};
        effect = checkpoint_write_apply(&write, checkpoint);
        op->is_overtaken = effect == CHECKPOINT_WRITE_IS_OVERTAKEN;
    }
    if (effect == CHECKPOINT_WRITE_IS_NEW) {
        command[2] = STR("2");
        command[n++] = key_of(op, REDIS_KEY_GRANT, grant);
    }
    struct str text = checkpoint->text.n > 0 ? checkpoint->text : STR(CHECKPOINT_REMOVED);
    command[n++] = arena_format(request->arena, "%" PRIu64 " %s%" PRIu64 " %.*s", checkpoint->token,
                                checkpoint->has_position ? "0" : "", checkpoint->sequence, STR_ARG(text));
    if (effect == CHECKPOINT_WRITE_IS_NEW) {
        command[n++] = arena_format(request->arena, "%" PRIu64, op->lease.lease.token);
    }
    write_register(op, (struct resp_argv){command, n});
}

static void write_options(struct register_operation *op)
{
    char text[OPTIONS_CACHE_TEXT_BYTES];
    char checkpoint[REDIS_KEY_BYTES_MAX];
    struct loop *loop = op->group->worker->loop;
    /*
     * `since` is the time at which the options were set, and nodes keep the options with the earliest time.
     * To replace the stored options, the new ones therefore need a slightly earlier time.
     */
    uint64_t since = op->options.since != 0 ? op->options.since : (uint64_t)loop_wall(loop).us;
    if (since <= 1) {
        finish(op, "cannot change the options: their stored version was set to 1 by hand; delete the field "
                   "\"options\" of the election's meta key on every server");
        return;
    }
    since -= since > UINT32_MAX ? random_step(op) : 1;
    size_t n = stored_options_write(&(struct stored_options){since, op->request->options}, text);
    write_register(op, RESP_ARGV(STR("EVAL"), redis_script_source(REDIS_SCRIPT_OPTIONS), STR("2"), op->key,
                                 key_of(op, REDIS_KEY_CHECKPOINT, checkpoint), str_from(text, n), STR("1"),
                                 STR("0 0 " CHECKPOINT_REMOVED)));
}

static void on_register_read(void *user, const char *failure)
{
    struct register_operation *op = user;
    const struct election_request *request = op->request;
    size_t n_nodes = op->group->worker->store->deployment.n_nodes;
    bool must_write = request->op != OP_GET_CHECKPOINT ||
                      checkpoint_read_needs_write_back(&op->checkpoint, n_nodes, request->is_for_listing);
    if (failure != NULL || !must_write) {
        finish(op, failure);
    } else if (request->op == OP_SET_OPTIONS) {
        write_options(op);
    } else {
        write_checkpoint(op);
    }
}

static void on_lease_read(struct election_request *lease)
{
    struct register_operation *op = lease->user;
    struct election_request *request = op->request;
    bool must_lead = request->op == OP_SET_CHECKPOINT;
    if (lease->err != EA_OK && (must_lead || lease->err != EA_NOT_FOUND)) {
        redis_request_fail(request, lease->err, lease->reason);
    } else if (must_lead && (!str_eq(lease->lease.leader, request->candidate) ||
                             (request->token != 0 && request->token != lease->lease.token))) {
        election_request_clear(request, EA_HELD, STR(""));
        request->lease = lease->lease;
        request->done(request);
    } else {
        op->leader = arena_str(request->arena, lease->err == EA_OK ? lease->lease.leader : STR(""));
        const struct broadcast broadcast = {.group = op->group,
                                            .deadline = request->deadline,
                                            .linger_ms = CHECKPOINT_READ_LINGER_MS,
                                            .needs_intact_nodes = true,
                                            .reply = on_reply,
                                            .done = on_register_read,
                                            .user = op};
        char meta[REDIS_KEY_BYTES_MAX];
        if (request->op == OP_SET_OPTIONS) {
            broadcast_send(&broadcast, RESP_ARGV(STR("HGET"), op->key, STR("options")));
        } else if (request->is_complete) {
            broadcast_send(&broadcast, RESP_ARGV(STR("EVAL"), redis_script_source(REDIS_SCRIPT_LISTED),
                                                 STR("2"), op->key, key_of(op, REDIS_KEY_META, meta)));
        } else {
            broadcast_send(&broadcast, RESP_ARGV(STR("GET"), op->key));
        }
    }
}

void redis_register_submit(struct redis_group *group, struct election_request *request)
{
    struct register_operation *op = arena_zalloc(request->arena, sizeof *op);
    char *key = arena_alloc(request->arena, REDIS_KEY_BYTES_MAX);
    enum redis_key which = request->op == OP_SET_OPTIONS ? REDIS_KEY_META : REDIS_KEY_CHECKPOINT;
    op->request = request;
    op->group = group;
    op->key = key_of(op, which, key);
    op->lease = (struct election_request){
        .op = OP_GET,
        .kind = request->kind,
        .election = request->election,
        .start = request->start,
        .deadline = request->deadline,
        .arena = request->arena,
        .done = on_lease_read,
        .user = op,
        .worker = request->worker,
    };
    group_submit(group, &op->lease);
}
