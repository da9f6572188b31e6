/*
 * WAIT covers the replication stream up to the last write of its own connection. A round therefore first rewrites
 * one waiting key with its current value, and then confirms all writes that were acknowledged before it began.
 */
#include "store/redis/worker/replica_wait.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "store/redis/conn/command.h"

#define ROUND_MS  250   /* after this time, the next round checks whether the replica is still connected */
#define DENIED_MS 60000 /* how long WAIT is omitted after the server has rejected it */

#define REWRITE "return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]))"

struct redis_replica_link {
    struct redis_conn conn;
    struct redis_server *server;
    struct list waits; /* oldest first, so those in the current round come first */
    bool is_round_running;
    bool has_rewritten;
    bool expects_replica; /* false if the round only checks that the server accepts writes without one */
    struct mono denied_until;
    char down_reason[sizeof((struct error *)0)->text];
};

static struct replica_wait *first_wait(const struct redis_replica_link *link)
{
    return list_is_empty(&link->waits) ? NULL : CONTAINER_OF(link->waits.next, struct replica_wait, link);
}

static void finish(struct replica_wait *wait, const char *cause)
{
    char failure[sizeof wait->owner->down_reason + 64];
    (void)snprintf(failure, sizeof failure, "no Redis replica has confirmed the checkpoint: %s",
                   cause != NULL ? cause : "");
    list_remove(&wait->link);
    loop_timer_stop(wait->owner->server->worker->loop, &wait->timer);
    wait->done(wait, cause != NULL ? failure : NULL);
}

static void on_deadline(struct loop *loop, struct loop_timer *timer)
{
    struct replica_wait *wait = CONTAINER_OF(timer, struct replica_wait, timer);
    const struct redis_replica_link *link = wait->owner;
    finish(wait, link->down_reason[0] != '\0' ? link->down_reason
                                              : "WAIT timed out; check the replicas in INFO replication");
}

/* --- Rounds --- */

static void start_round(struct redis_replica_link *link);

static void end_round(struct redis_replica_link *link, bool is_confirmed)
{
    for (struct replica_wait *wait; is_confirmed && (wait = first_wait(link)) != NULL && wait->is_in_round;) {
        finish(wait, NULL);
    }
    link->is_round_running = false;
    start_round(link);
}

static enum err on_rewritten(void *user, const struct resp_value *reply)
{
    struct redis_replica_link *link = user;
    struct replica_wait *wait = first_wait(link);
    link->has_rewritten = reply != NULL && reply->type != RESP_ERROR;
    /* The error can concern only this key, as when its slot has moved. */
    if (reply != NULL && reply->type == RESP_ERROR && wait != NULL && wait->is_in_round) {
        char message[REDIS_MESSAGE_BYTES];
        redis_error_message(reply->str, message);
        finish(wait, message);
    }
    if (!link->expects_replica) {
        end_round(link, link->has_rewritten);
    }
    return EA_OK;
}

/* The other errors of WAIT occur when the server becomes a replica. */
static bool is_denial(const struct resp_value *reply)
{
    return reply->type == RESP_ERROR && !str_starts(reply->str, STR("UNBLOCKED")) &&
           !str_starts(reply->str, STR("ERR WAIT cannot be used with"));
}

static enum err on_waited(void *user, const struct resp_value *reply)
{
    struct redis_replica_link *link = user;
    uint64_t replicas = 0;
    bool has_result = reply != NULL && link->has_rewritten;
    bool is_denied = has_result && is_denial(reply);
    if (is_denied) {
        if (link->denied_until.us == 0) {
            log_info("store", "Redis rejects WAIT; a failover can lose recent checkpoints",
                     LOG_TEXT("node", server_name(link->server)));
        }
        link->denied_until = mono_add_ms(loop_now(link->server->worker->loop), DENIED_MS);
    }
    bool is_confirmed = is_denied || (has_result && resp_to_u64(reply, &replicas) && replicas > 0);
    if (!is_confirmed) {
        conn_recheck(&link->server->conn);
    }
    end_round(link, is_confirmed);
    return EA_OK;
}

static bool is_on_same_connection(const struct replica_wait *wait)
{
    const struct redis_conn *conn = &wait->owner->server->conn;
    return conn_is_ready(conn) && conn->hello.since.us == wait->connected_at.us;
}

static void start_round(struct redis_replica_link *link)
{
    const struct redis_conn *primary = &link->server->conn;
    if (link->is_round_running || !conn_is_ready(&link->conn)) {
        return;
    }
    link->is_round_running = true; /* a callback can add another wait */
    struct replica_wait *first;
    while ((first = first_wait(link)) != NULL && !is_on_same_connection(first)) {
        finish(first, "the connection to the primary was lost");
    }
    link->is_round_running = false;
    if (first == NULL) {
        return;
    }
    if (strcmp(link->conn.hello.run_id, primary->hello.run_id) != 0) {
        conn_reject(&link->conn, "the connection for WAIT has reached another server");
        return;
    }
    for (struct list *at = link->waits.next; at != &link->waits; at = at->next) {
        CONTAINER_OF(at, struct replica_wait, link)->is_in_round = true;
    }
    link->is_round_running = true;
    link->expects_replica = primary->has_online_replica;
    redis_command(&link->conn, RESP_ARGV(STR("EVAL"), STR(REWRITE), STR("1"), first->key), on_rewritten,
                  link);
    if (link->expects_replica) {
        redis_command(&link->conn, RESP_ARGV(STR("WAIT"), STR("1"), RESP_U64(ROUND_MS)), on_waited, link);
    }
    conn_flush(&link->conn);
}

/* --- The connection --- */

static void on_up(struct redis_conn *conn)
{
    struct redis_replica_link *link = conn->options.user;
    link->down_reason[0] = '\0';
    start_round(link);
}

static void on_down(struct redis_conn *conn, const char *reason)
{
    struct redis_replica_link *link = conn->options.user;
    (void)snprintf(link->down_reason, sizeof link->down_reason, "%s", reason);
}

static struct redis_replica_link *link_new(struct redis_server *server)
{
    struct redis_replica_link *link = mem_zalloc(sizeof *link);
    struct redis_conn_options options = redis_conn_options(server->worker, server->node, server->address);
    link->server = server;
    list_init(&link->waits);
    options.timeout_ms += 2 * ROUND_MS;
    options.up = on_up;
    options.down = on_down;
    options.user = link;
    conn_init(&link->conn, &options);
    return link;
}

void replica_wait_start(struct redis_server *server, struct replica_wait *wait)
{
    struct loop *loop = server->worker->loop;
    struct redis_replica_link *link = server->replica_link;
    if (!server->conn.has_online_replica ||
        (link != NULL && mono_before(loop_now(loop), link->denied_until))) {
        wait->done(wait, NULL);
        return;
    }
    if (link == NULL) {
        link = server->replica_link = link_new(server);
    }
    wait->owner = link;
    wait->connected_at = server->conn.hello.since;
    wait->is_in_round = false;
    wait->timer = (struct loop_timer){.fire = on_deadline};
    loop_timer_start(loop, &wait->timer, wait->deadline);
    list_init(&wait->link);
    list_insert(&link->waits, &wait->link);
    start_round(link);
}

void replica_link_close(struct redis_replica_link *link)
{
    if (link != NULL) {
        conn_close(&link->conn);
        for (struct replica_wait *wait; (wait = first_wait(link)) != NULL;) {
            finish(wait, "the connection to the primary was closed");
        }
    }
}

bool replica_link_is_closed(const struct redis_replica_link *link)
{
    return link == NULL || conn_is_closed(&link->conn);
}

void replica_link_free(struct redis_replica_link *link)
{
    if (link != NULL) {
        conn_fini(&link->conn);
        mem_free(link);
    }
}
