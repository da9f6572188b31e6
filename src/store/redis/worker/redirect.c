/*
 * Handles the redirects of a Redis Cluster. A command that receives one of these errors was not executed, so
 * it is sent again:
 *
 *   ASK       The slot is being migrated, and the keys are already on the other server. The command is sent
 *             there after ASKING. No data was lost, because each key is on one of the two servers.
 *   TRYAGAIN  The keys are split between the two servers. The command is retried after a short delay.
 *   MOVED     The slot has a new owner, which may be a promoted replica that lacks the last writes. The
 *             quorum first checks it (quorum_node_moved). If it is ready, all held commands are sent. If it
 *             is recovering, all are sent except SET, which a recovering node must not receive.
 */
#include <string.h>

#include "base/mem.h"
#include "store/redis/worker/group.h"

/*
 * The maximum number of redirects for one command, after which it fails. If the command is a rollback,
 * which has no deadline, the quorum sends it again later.
 */
#define REDIRECTS_MAX 200

#define RETRY_MS       20
#define MOVED_RETRY_MS 2

/* --- Parsing redirects --- */

bool redirect_read(struct str error, struct str *host, uint64_t *port)
{
    struct str code;
    struct str slot;
    if (!str_split(&error, ' ', &code) || !str_split(&error, ' ', &slot) || error.p == NULL) {
        return false;
    }
    const char *colon = memrchr(error.p, ':', error.n);
    if (colon == NULL) {
        return false;
    }
    *host = (struct str){error.p, (size_t)(colon - error.p)};
    return str_to_u64((struct str){colon + 1, error.n - host->n - 1}, port);
}

struct redis_server *redirect_target(struct redis_server *server, const struct redis_error *failure,
                                     struct str error)
{
    struct str host;
    uint64_t port;
    bool has_target = redis_error_is(failure, "MOVED") || redis_error_is(failure, "ASK");
    return has_target && server->worker->clusters != NULL && redirect_read(error, &host, &port)
               ? server->worker->store->topology->find_server(server, host, port)
               : NULL;
}

/* --- Held commands --- */

static bool is_expired(const struct redis_member *member, const struct quorum_command *command)
{
    return !mono_before(loop_now(member->group->worker->loop), command->deadline);
}

static void schedule_retry(struct redis_member *member, int64_t ms)
{
    struct loop *loop = member->group->worker->loop;
    struct mono at = mono_add_ms(loop_now(loop), ms);
    if (!wheel_started(&member->retry.entry) || mono_before(at, member->retry.entry.at)) {
        loop_timer_start(loop, &member->retry, at);
    }
}

void redirect_hold(struct redis_member *member, struct quorum_command *command, int64_t ms)
{
    queue_put(&member->redirected, command);
    schedule_retry(member, ms);
}

/* Completes a command with QUORUM_FAILED, which means that it was not executed. */
static void fail_command(struct redis_member *member, struct quorum_command *command)
{
    group_reply(member, command, &(struct quorum_reply){.result = QUORUM_FAILED, .left_ms = -1});
}

/*
 * Processes the commands that were held back after a redirect. A command whose deadline has passed fails. The
 * others keep waiting while the quorum checks the member's new server. After the check, they are sent if the
 * server is usable, and fail otherwise. SET also fails if the server is recovering.
 */
static void resend_redirected(struct redis_member *member)
{
    bool ready = member->state == QUORUM_NODE_READY;
    bool usable = ready || member->state == QUORUM_NODE_RECOVERING;
    bool must_wait = member->moving || member->state == QUORUM_NODE_CHECKING;
    struct quorum_command *command = queue_take(&member->redirected);
    while (command != NULL) {
        struct quorum_command *next = command->next;
        if (is_expired(member, command)) {
            fail_command(member, command);
        } else if (must_wait) {
            queue_put(&member->redirected, command);
        } else if (!usable || member->server == NULL || (command->verb == QUORUM_SET && !ready)) {
            fail_command(member, command);
        } else {
            server_queue(member->server, command);
        }
        command = next;
    }
    if (member->redirected.head != NULL || member->moving) {
        schedule_retry(member, MOVED_RETRY_MS);
    }
}

static void on_retry_timer(struct loop *loop, struct loop_timer *timer)
{
    struct redis_member *member = CONTAINER_OF(timer, struct redis_member, retry);
    if (member->moving && member->server != NULL && conn_is_ready(&member->server->conn)) {
        member_up(member);
    }
    resend_redirected(member);
}

/* --- Following redirects --- */

bool redirect_is_migrating(const struct redis_member *member)
{
    return mono_before(loop_now(member->group->worker->loop), member->migrating_until);
}

static void note_migration(struct redis_member *member)
{
    const struct redis_group *group = member->group;
    const struct redis_store *store = group->worker->store;
    struct mono now = loop_now(group->worker->loop);
    size_t n_migrating = 0;
    member->migrating_until = mono_add_ms(now, store->redis.operation_timeout_ms);
    for (size_t i = 0; i < store->deployment.n_nodes; i++) {
        n_migrating += redirect_is_migrating(&group->members[i]);
    }
    if (n_migrating > store->deployment.n_nodes / 2) {
        quorum_note_migration(group->quorum, now);
    }
}

bool redirect(struct redis_server *server, struct quorum_command *command, const struct redis_error *failure,
              struct redis_server *target)
{
    struct redis_member *member = command->user;
    bool moved = redis_error_is(failure, "MOVED");
    bool migrating = redis_error_is(failure, "ASK");
    if (server->worker->clusters == NULL || server->worker->store->closing ||
        !(moved || migrating || redis_error_is(failure, "TRYAGAIN"))) {
        return false;
    }
    if (!moved) {
        note_migration(member);
    }
    if (moved && target != NULL && target != server && member->server == server) {
        server->worker->store->topology->set_owner(target, member->group->index);
        member_move(member, target);
    }
    /*
     * A NODE_ command reads or writes the recovery state of one particular server. It must therefore not
     * follow MOVED to another server.
     */
    bool is_node_command = command->names == NULL;
    if (++command->redirects > REDIRECTS_MAX || is_expired(member, command) ||
        (moved && (is_node_command || member->server == server))) {
        return false;
    }
    if (migrating && target != NULL && conn_is_ready(&target->conn)) {
        server_send_redirected(target, command);
    } else {
        redirect_hold(member, command, moved ? MOVED_RETRY_MS : RETRY_MS);
    }
    return true;
}

static bool drop_redirected(struct redis_member *member)
{
    struct quorum_command *command = queue_take(&member->redirected);
    bool any = command != NULL;
    while (command != NULL) {
        struct quorum_command *next = command->next;
        fail_command(member, command);
        command = next;
    }
    return any;
}

/* Failing a command can make the quorum send new ones, so the loop repeats until no command is left. */
void redirect_drop_all(struct redis_member *member)
{
    struct redis_worker *worker = member->group->worker;
    bool any = true;
    while (any) {
        any = drop_redirected(member);
        any = group_drop_commands(member, &member->group->unrouted) || any;
        for (struct redis_server *server = worker_next_server(worker, NULL); server != NULL;
             server = worker_next_server(worker, server)) {
            bool possible =
                worker->clusters != NULL ? server->node == member->node : server == member->server;
            any = (possible && server_drop_commands(server, member)) || any;
        }
    }
    loop_timer_stop(worker->loop, &member->retry);
}

void redirect_init(struct redis_member *member)
{
    member->retry.fire = on_retry_timer;
}
