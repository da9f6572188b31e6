#include "store/redis/worker/broadcast.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"
#include "store/redis/worker/copy.h"

struct broadcast_node {
    struct broadcast_round *round;
    bool has_replied;
    char stamp[17]; /* the stamp that a complete cluster primary has; empty in the other modes */
};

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
    size_t counted; /* the replies that count toward a majority */
    bool finished;
    char cause[160];
    struct broadcast_node each[];
};

static bool has_majority(const struct broadcast_round *round)
{
    return round->counted > round->nodes / 2 || round->replies == round->nodes;
}

static void finish(struct broadcast_round *round)
{
    char failure[sizeof round->cause + 128];
    bool majority = has_majority(round);
    round->finished = true;
    loop_timer_stop(round->loop, &round->timer);
    if (!majority) {
        const char *cause =
            round->counted < round->replies ? "a node that replied may have lost data" : "no response";
        (void)snprintf(failure, sizeof failure,
                       "%zu of %zu Redis nodes completed the command, %zu required (%s)", round->counted,
                       round->nodes, round->nodes / 2 + 1, round->cause[0] != '\0' ? round->cause : cause);
    }
    round->broadcast.done(round->broadcast.user, majority ? NULL : failure);
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    finish(CONTAINER_OF(timer, struct broadcast_round, timer));
}

static void release(struct broadcast_round *round)
{
    bool enough = has_majority(round) && round->broadcast.linger_ms == 0;
    if (!round->finished && (enough || round->pending == 1)) {
        finish(round);
    }
    if (--round->pending == 0) {
        mem_free(round);
    }
}

static void count_reply(struct broadcast_round *round)
{
    const struct broadcast *broadcast = &round->broadcast;
    if (++round->counted == round->nodes / 2 + 1 && broadcast->linger_ms > 0) {
        loop_timer_start(
            round->loop, &round->timer,
            mono_min(broadcast->deadline, mono_add_ms(loop_now(round->loop), broadcast->linger_ms)));
    }
}

static enum err on_reply(void *user, const struct resp_value *value)
{
    struct broadcast_node *node = user;
    struct broadcast_round *round = node->round;
    const struct broadcast *broadcast = &round->broadcast;
    if (value == NULL) {
        release(round);
        return EA_OK;
    }
    if (value->type == RESP_ERROR) {
        (void)str_escape(value->str, round->cause, sizeof round->cause);
    } else if (!round->finished) {
        broadcast->reply(broadcast->user, value);
        node->has_replied = true;
        round->replies++;
        if (!broadcast->needs_intact_nodes) {
            count_reply(round);
        }
    } else if (broadcast->accepts_late_replies) {
        broadcast->reply(broadcast->user, value);
    }
    release(round);
    return EA_OK;
}

static bool is_intact(const struct broadcast_node *node, struct str proof)
{
    if (node->stamp[0] != '\0') {
        return str_eq(proof, str_of(node->stamp));
    }
    struct quorum_marker marker;
    wire_marker_read(proof, &marker);
    return marker.exists && marker.nonce == 0;
}

static enum err on_proof(void *user, const struct resp_value *value)
{
    struct broadcast_node *node = user;
    if (node->has_replied && !node->round->finished && value != NULL && value->type == RESP_STRING &&
        is_intact(node, value->str)) {
        count_reply(node->round);
    }
    release(node->round);
    return EA_OK;
}

/*
 * Reads the node's marker directly after the command, because the worker notices a flush only at its next poll.
 * A cluster slot becomes ready before its data is copied, so its primary's stamp is read instead.
 */
static bool request_proof(struct broadcast_node *node, struct redis_server *server)
{
    char key[REDIS_KEY_BYTES_MAX];
    if (server->worker->clusters != NULL) {
        (void)snprintf(node->stamp, sizeof node->stamp, "%016" PRIx64, copy_stamp_expected(server));
        return server_command(server, RESP_ARGV(STR("GET"), copy_stamp_key(server, key)), on_proof, node);
    }
    size_t n = redis_key_write_node(&server->worker->store->deployment.keys, 0, key);
    return server_command(server, RESP_ARGV(STR("HGET"), str_from(key, n), STR("marker")), on_proof, node);
}

void broadcast_send(const struct broadcast *broadcast, struct resp_argv argv)
{
    const struct redis_worker *worker = broadcast->group->worker;
    size_t n_nodes = worker->store->deployment.n_nodes;
    struct broadcast_round *round = mem_zalloc(sizeof *round + n_nodes * sizeof round->each[0]);
    round->broadcast = *broadcast;
    round->loop = worker->loop;
    round->nodes = n_nodes;
    round->pending = 1;
    round->timer.fire = on_timer;
    loop_timer_start(worker->loop, &round->timer, broadcast->deadline);
    for (size_t i = 0; i < n_nodes && !worker->store->closing; i++) {
        const struct redis_member *member = &broadcast->group->members[i];
        struct redis_server *server = member->server;
        struct broadcast_node *node = &round->each[i];
        node->round = round;
        if (server == NULL || !server->conn.hello.master || !server_command(server, argv, on_reply, node)) {
            continue;
        }
        round->pending++;
        if (broadcast->needs_intact_nodes && n_nodes > 1 && member->state == QUORUM_NODE_READY &&
            request_proof(node, server)) {
            round->pending++;
        }
    }
    release(round);
}
