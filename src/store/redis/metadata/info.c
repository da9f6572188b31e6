/*
 * Completes a GetElection request (OP_INFO) after its lease has been read from the quorum. This file reads
 * the election's history and candidates from every reachable server, and history.c merges them.
 */
#include "base/mem.h"
#include "store/redis/metadata/history.h"
#include "store/redis/metadata/metadata.h"

#define HISTORY_TIMEOUT_MS 1000 /* how long to wait for a server's history before omitting it */
#define HOLDOFF_READ_MS    500

/* The three commands that read the history from one node. */
struct history_call {
    struct redis_call call;
    struct history_read *read;
    unsigned node;
    bool failed;
};

struct history_read {
    struct election_request *request;
    struct redis_group *group;
    struct loop_timer timer;
    unsigned pending; /* the number of calls in flight; the last one frees this struct */
    unsigned n_read;  /* the number of nodes that have returned the history without an error */
    bool finished;    /* true once the request has completed; its arena must then no longer be used */
    struct redis_history history;
    struct history_call calls[];
};

static bool is_holding_off(const struct redis_group *group)
{
    struct quorum_status status;
    quorum_status(group->quorum, &status);
    return status.holding_off;
}

/*
 * During a hold-off, a read of a vacant election blocks until it times out. The read therefore gets an
 * earlier deadline than the request, which leaves time to read the history afterward.
 */
struct mono redis_info_lease_deadline(const struct redis_group *group, const struct election_request *request)
{
    struct mono soon = mono_add_ms(loop_now(group->worker->loop), HOLDOFF_READ_MS);
    return is_holding_off(group) ? mono_min(request->deadline, soon) : request->deadline;
}

struct mono redis_lock_delay_end(const struct redis_worker *worker, const struct election_info *info,
                                 int32_t lock_delay_ms, struct str candidate)
{
    int64_t delay_us = lock_delay_ms * INT64_C(1000);
    int64_t now_us = clock_wall(worker->store->options.clock).us;
    int64_t left_us = 0;
    for (size_t i = 0; i < info->n_events; i++) {
        const struct election_event *event = &info->events[i];
        int64_t age_us = now_us - event->at.us;
        if (event->action == ACTION_EXPIRED && !str_eq(event->leader, candidate) && age_us < delay_us) {
            /*
             * With clock skew, the event can appear to be in the future. Treat its age as 0, so that the
             * delay is not extended.
             */
            left_us = delay_us - (age_us > 0 ? age_us : 0);
        }
    }
    return left_us > 0 ? mono_add_us(clock_mono(worker->store->options.clock), left_us) : (struct mono){0};
}

/*
 * Writes the final result to the request, combining the lease that was read from the quorum with the merged
 * history.
 */
static void fill_result(struct history_read *read)
{
    struct election_request *request = read->request;
    struct redis_worker *worker = read->group->worker;
    enum election_block blocked = request->blocked;
    struct mono blocked_until = request->blocked_until;
    if (request->err == EA_OK || (request->err == EA_NOT_FOUND && read->history.has_data)) {
        struct election_lease lease = request->lease;
        election_request_clear(request, EA_OK, STR(""));
        request->lease = lease;
        redis_options_remember(worker, redis_hash(request->kind, request->election), &read->history.options);
        redis_history_fill(&read->history, redis_now(worker), request);
    } else {
        /*
         * The lease could not be read. Still report the candidates, which may be waiting for a hold-off to
         * end. Omit the events, because they could show a lease as expired that is still active.
         */
        election_request_clear(request, request->err, request->reason);
        redis_history_fill(&read->history, redis_now(worker), request);
        request->info.n_events = 0;
    }
    request->info.is_partial = read->n_read < read->history.quorum;
    if (request->lease.leader.n > 0) {
        return;
    }
    /* The election is vacant, so report whether a hold-off or a lock delay prevents a new leader. */
    struct mono locked_until =
        redis_lock_delay_end(worker, &request->info, request->info.options.lock_delay_ms, STR(""));
    if (blocked != BLOCK_NONE) {
        election_request_block(request, blocked, blocked_until);
    } else if (locked_until.us != 0) {
        election_request_block(request, BLOCK_LOCK_DELAY, locked_until);
    }
}

static void finish(struct history_read *read)
{
    if (!read->finished) {
        read->finished = true;
        loop_timer_stop(read->group->worker->loop, &read->timer);
        fill_result(read);
        read->request->done(read->request);
    }
    if (read->pending == 0) {
        mem_free(read);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    finish(CONTAINER_OF(timer, struct history_read, timer));
}

static void end_call(struct history_read *read)
{
    if (--read->pending == 0) {
        finish(read);
    }
}

static enum err add_reply(const struct history_call *call, const struct resp_value *value)
{
    struct redis_history *history = &call->read->history;
    switch (call->call.replies) { /* identify the reply by the number of replies that are still to come */
    case 2:
        return redis_history_add_meta(history, call->node, value);
    case 1:
        return redis_history_add_candidates(history, value);
    default:
        return redis_history_add_fence(history, value, loop_wall(call->read->group->worker->loop));
    }
}

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct history_call *self = CONTAINER_OF(call, struct history_call, call);
    enum err err = self->read->finished ? EA_OK : add_reply(self, value);
    bool is_candidate_list = call->replies == 1;
    self->failed = self->failed || err != EA_OK || (value->type == RESP_ERROR && !is_candidate_list);
    if (call->replies == 0) {
        self->read->n_read += self->failed ? 0 : 1;
        end_call(self->read);
    }
    return err;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    end_call(CONTAINER_OF(call, struct history_call, call)->read);
}

static void read_node(struct history_read *read, unsigned node, struct redis_server *server)
{
    const struct redis_keys *keys = &server->worker->store->deployment.keys;
    struct str kind = read->request->kind;
    struct str election = read->request->election;
    char key[REDIS_KEY_BYTES_MAX];
    read->calls[node] =
        (struct history_call){{.replies = 3, .reply = on_reply, .lost = on_lost}, read, node, false};
    read->pending++;
    struct buf *out = server_call(server, &read->calls[node].call);
    resp_command(out, RESP_ARGV(STR("HGETALL"), redis_key_str(keys, REDIS_KEY_META, kind, election, key)));
    resp_command(out,
                 RESP_ARGV(STR("ZREVRANGE"), redis_key_str(keys, REDIS_KEY_CANDIDATES, kind, election, key),
                           STR("0"), RESP_U64(REDIS_HISTORY_CANDIDATES_MAX - 1), STR("WITHSCORES")));
    resp_command(out, RESP_ARGV(STR("PTTL"), redis_key_str(keys, REDIS_KEY_FENCE, kind, election, key)));
}

void redis_info_add_history(struct redis_group *group, struct election_request *request)
{
    struct loop *loop = group->worker->loop;
    unsigned nodes = (unsigned)group->worker->store->deployment.n_nodes;
    struct history_read *read = mem_zalloc(sizeof *read + nodes * sizeof read->calls[0]);
    read->request = request;
    read->group = group;
    redis_history_init(&read->history, nodes, request->arena);

    /* Copy the strings of the lease read, because they are valid only until the quorum's callback returns. */
    request->reason = arena_str(request->arena, request->reason);
    request->lease.leader = arena_str(request->arena, request->lease.leader);
    request->lease.metadata = arena_str(request->arena, request->lease.metadata);

    if (request->err == EA_OK || request->err == EA_NOT_FOUND || is_holding_off(group)) {
        for (unsigned i = 0; i < nodes; i++) {
            struct redis_server *server = group->members[i].server;
            if (server != NULL && conn_is_ready(&server->conn)) {
                read_node(read, i, server);
            }
        }
    }
    if (read->pending == 0) {
        finish(read);
        return;
    }
    read->timer.fire = on_timer;
    loop_timer_start(loop, &read->timer,
                     mono_min(mono_add_ms(loop_now(loop), HISTORY_TIMEOUT_MS), request->deadline));
}
