/*
 * Implements OP_INFO. The quorum provides the lease. History and candidates are then read from every
 * reachable server and merged (history.h).
 */
#include "base/mem.h"
#include "store/redis/metadata/history.h"
#include "store/redis/worker/state.h"

#define HISTORY_TIMEOUT_MS 1000 /* for what is only shown */
#define HOLDOFF_READ_MS    500

struct info;

struct question {
    struct redis_call call;
    struct info *info;
    unsigned node;
};

struct info {
    struct election_request inner; /* what the quorum is asked */
    struct election_request *outer;
    struct redis_group *group;
    struct loop_timer timer;
    unsigned open; /* questions without an answer; the last one frees */
    bool answered;
    struct redis_history history;
    struct question questions[];
};

static struct str keep(struct info *info, struct str text)
{
    return arena_str(info->outer->arena, text);
}

/* --- the answer --- */

static bool is_holding_off(const struct redis_group *group)
{
    struct quorum_status status;
    quorum_status(group->quorum, &status);
    return status.holding_off;
}

static void explain_vacancy(const struct info *info, struct election_request *request)
{
    struct mono locked = redis_lock_delay_end(info->group->worker, &request->info,
                                              request->info.options.lock_delay_ms, STR(""));
    if (info->inner.blocked != BLOCK_NONE) {
        election_request_block(request, info->inner.blocked, info->inner.blocked_until);
    } else if (locked.us != 0) {
        election_request_block(request, BLOCK_LOCK_DELAY, locked);
    }
}

static void finish(struct info *info)
{
    struct election_request *outer = info->outer;
    if (!info->answered) {
        info->answered = true;
        loop_timer_stop(info->group->worker->loop, &info->timer);
        if (info->inner.err == EA_OK || (info->inner.err == EA_NOT_FOUND && info->history.has_data)) {
            outer->err = EA_OK;
            outer->lease = info->inner.lease;
            redis_options_remember(info->group->worker, redis_hash(outer->kind, outer->election),
                                   &info->history.options);
            redis_history_fill(&info->history, redis_now(info->group->worker), outer);
            pubsub_track_leader(info->group->worker->store, outer);
        } else {
            election_request_clear(outer, info->inner.err, info->inner.reason);
            /* Candidates may wait for the end of a hold-off. The history is omitted, because its last lease may still be running. */
            redis_history_fill(&info->history, redis_now(info->group->worker), outer);
            outer->info.n_events = 0;
        }
        if (outer->lease.leader.n == 0) {
            explain_vacancy(info, outer);
        }
        outer->done(outer);
    }
    if (info->open == 0) {
        mem_free(info);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    finish(CONTAINER_OF(timer, struct info, timer));
}

static void question_over(struct question *question)
{
    struct info *info = question->info;
    info->open--;
    if (info->open == 0) {
        finish(info);
    }
}

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct question *question = CONTAINER_OF(call, struct question, call);
    struct info *info = question->info;
    enum err err = EA_OK;
    bool wanted = !info->answered; /* else the arena is gone */
    if (wanted && call->replies == 2) {
        err = redis_history_add_meta(&info->history, question->node, value);
    } else if (wanted && call->replies == 1) {
        err = redis_history_add_candidates(&info->history, value);
    } else if (wanted) {
        err = redis_history_add_fence(&info->history, value, loop_wall(info->group->worker->loop));
    }
    if (call->replies == 0) {
        question_over(question);
    }
    return err;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    question_over(CONTAINER_OF(call, struct question, call));
}

/* --- the questions --- */

static void add_key(const struct info *info, enum redis_key which, struct buf *out)
{
    char key[REDIS_KEY_BYTES_MAX];
    size_t n = redis_key_write(&info->group->worker->store->deployment.keys, which, info->outer->kind,
                               info->outer->election, key);
    resp_add(out, (struct str){key, n});
}

static void ask(struct info *info, unsigned node, struct redis_server *server)
{
    struct question *question = &info->questions[node];
    *question = (struct question){.info = info, .node = node};
    question->call = (struct redis_call){.replies = 3, .reply = on_reply, .lost = on_lost};
    info->open++;
    struct buf *out = server_call(server, &question->call);
    resp_begin(out, 2);
    resp_add(out, STR("HGETALL"));
    add_key(info, REDIS_KEY_META, out);
    resp_begin(out, 5);
    resp_add(out, STR("ZREVRANGE"));
    add_key(info, REDIS_KEY_CANDIDATES, out);
    resp_add(out, STR("0"));
    resp_add_u64(out, REDIS_HISTORY_CANDIDATES_MAX - 1);
    resp_add(out, STR("WITHSCORES"));
    resp_begin(out, 2);
    resp_add(out, STR("PTTL"));
    add_key(info, REDIS_KEY_FENCE, out);
}

static void decided(struct election_request *inner)
{
    struct info *info = inner->user;
    struct redis_group *group = info->group;
    struct loop *loop = group->worker->loop;
    inner->reason = keep(info, inner->reason);
    inner->lease.leader = keep(info, inner->lease.leader);
    inner->lease.metadata = keep(info, inner->lease.metadata);
    if (inner->err == EA_OK || inner->err == EA_NOT_FOUND || is_holding_off(group)) {
        for (unsigned i = 0; i < group->worker->store->deployment.n_nodes; i++) {
            struct redis_server *server = group->members[i].server;
            if (server != NULL && conn_is_ready(&server->conn)) {
                ask(info, i, server);
            }
        }
    }
    if (info->open == 0) {
        finish(info);
        return;
    }
    info->timer.fire = on_timer;
    loop_timer_start(loop, &info->timer,
                     mono_min(mono_add_ms(loop_now(loop), HISTORY_TIMEOUT_MS), info->outer->deadline));
}

void redis_info_submit(struct redis_group *group, struct election_request *request)
{
    size_t nodes = group->worker->store->deployment.n_nodes;
    struct info *info = mem_zalloc(sizeof *info + nodes * sizeof info->questions[0]);
    info->inner = *request;
    info->inner.done = decided;
    info->inner.user = info;
    if (is_holding_off(
            group)) { /* the read succeeds only if there is a lease, and otherwise waits until its deadline */
        info->inner.deadline =
            mono_min(request->deadline, mono_add_ms(loop_now(group->worker->loop), HOLDOFF_READ_MS));
    }
    info->outer = request;
    info->group = group;
    redis_history_init(&info->history, (unsigned)nodes, request->arena);
    redis_options_submit(group, &info->inner);
}
