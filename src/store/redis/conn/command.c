#include "store/redis/conn/command.h"

#include "base/mem.h"

struct command_call {
    struct redis_call call;
    redis_reply_fn *callback;
    void *user;
};

static enum err complete(struct redis_call *call, const struct resp_value *reply)
{
    struct command_call *command = CONTAINER_OF(call, struct command_call, call);
    enum err err = command->callback != NULL ? command->callback(command->user, reply) : EA_OK;
    mem_free(command);
    return err;
}

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *reply)
{
    if (reply->type == RESP_ERROR && str_starts(reply->str, STR("NOSCRIPT"))) {
        conn_load_scripts(conn);
    }
    return complete(call, reply);
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    (void)complete(call, NULL);
}

struct buf *redis_command_begin(struct redis_conn *conn, redis_reply_fn *callback, void *user)
{
    struct command_call *command = mem_alloc(sizeof *command);
    *command = (struct command_call){{.replies = 1, .reply = on_reply, .lost = on_lost}, callback, user};
    conn_sent(conn, &command->call);
    return &conn->output;
}

void redis_command(struct redis_conn *conn, struct resp_argv argv, redis_reply_fn *callback, void *user)
{
    resp_command(redis_command_begin(conn, callback, user), argv);
}
