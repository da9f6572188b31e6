/* Words between agents (store.h, say): published on the channel of the change notices, on every node that can be reached, since
 * each agent hears each of them. Whoever does not know them leaves them alone. */
#include "base/mem.h"
#include "store/redis/internal.h"

static enum err on_reply(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    mem_free(call); /* whether anybody heard it does not matter */
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    mem_free(call);
}

void redis_say(struct redis_group *group, struct str text)
{
    for (unsigned i = 0; i < group->lane->store->n_nodes; i++) {
        struct redis_server *server = group->seats[i].server;
        if (server == NULL || !conn_is_ready(&server->conn)) {
            continue;
        }
        struct redis_call *call = mem_zalloc(sizeof *call);
        *call = (struct redis_call){.replies = 1, .reply = on_reply, .lost = on_lost};
        struct buf *out = server_call(server, call);
        resp_begin(out, 3);
        resp_add(out, STR("PUBLISH"));
        resp_add(out, str_of(group->lane->store->channel));
        resp_add(out, text);
    }
}
