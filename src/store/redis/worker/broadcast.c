#include "store/redis/worker/broadcast.h"

#include <stdio.h>

#include "base/mem.h"

struct broadcast_round {
    struct broadcast broadcast;
    struct loop *loop;
    struct loop_timer timer;
    size_t nodes;
    /*
     * The number of outstanding replies. The struct is freed when the last one arrives, which can be long
     * after the `done` callback.
     */
    size_t pending;
    size_t replies;
    bool finished;
    char cause[160];
};

static void finish(struct broadcast_round *round)
{
    char failure[sizeof round->cause + 128];
    bool majority = round->replies > round->nodes / 2;
    round->finished = true;
    loop_timer_stop(round->loop, &round->timer);
    if (!majority) {
        (void)snprintf(failure, sizeof failure,
                       "%zu of %zu Redis nodes completed the command, %zu required (%s)", round->replies,
                       round->nodes, round->nodes / 2 + 1,
                       round->cause[0] != '\0' ? round->cause : "no response");
    }
    round->broadcast.done(round->broadcast.user, majority ? NULL : failure);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    finish(CONTAINER_OF(timer, struct broadcast_round, timer));
}

static void release(struct broadcast_round *round)
{
    bool enough = round->replies > round->nodes / 2 && round->broadcast.linger_ms == 0;
    if (!round->finished && (enough || round->pending == 1)) {
        finish(round);
    }
    if (--round->pending == 0) {
        mem_free(round);
    }
}

static enum err on_reply(void *user, const struct resp_value *value)
{
    struct broadcast_round *round = user;
    const struct broadcast *broadcast = &round->broadcast;
    if (value == NULL) {
        release(round);
        return EA_OK;
    }
    if (value->type == RESP_ERROR) {
        (void)str_escape(value->str, round->cause, sizeof round->cause);
    } else if (!round->finished) {
        broadcast->reply(broadcast->user, value);
        if (++round->replies == round->nodes / 2 + 1 && broadcast->linger_ms > 0) {
            loop_timer_start(
                round->loop, &round->timer,
                mono_min(broadcast->deadline, mono_add_ms(loop_now(round->loop), broadcast->linger_ms)));
        }
    } else if (broadcast->accepts_late_replies) {
        broadcast->reply(broadcast->user, value);
    }
    release(round);
    return EA_OK;
}

void broadcast_send(const struct broadcast *broadcast, struct resp_argv argv)
{
    const struct redis_worker *worker = broadcast->group->worker;
    struct broadcast_round *round = mem_zalloc(sizeof *round);
    round->broadcast = *broadcast;
    round->loop = worker->loop;
    round->nodes = worker->store->deployment.n_nodes;
    round->pending = 1;
    round->timer.fire = on_timer;
    loop_timer_start(worker->loop, &round->timer, broadcast->deadline);
    for (size_t node = 0; node < round->nodes && !worker->store->closing; node++) {
        struct redis_server *server = broadcast->group->members[node].server;
        if (server != NULL && server->conn.hello.master && server_command(server, argv, on_reply, round)) {
            round->pending++;
        }
    }
    release(round);
}
