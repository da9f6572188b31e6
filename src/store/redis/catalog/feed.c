/*
 * For the catalog: hears what one server publishes, on a connection of its own (lane 0). A server tells its own listeners in the
 * order in which it did things, and answers a PING behind that. (listen.c is content with one server of a Redis Cluster, which
 * passes on the others' notices when it gets them.)
 */
#include "base/mem.h"
#include "store/redis/internal.h"

struct redis_ear {
    struct redis_conn conn;
    struct redis_server *server;
    struct redis_call ping;
    struct mono asked; /* the ping under way */
    struct mono hears; /* since when; 0: it is deaf */
    struct mono heard; /* all that was published before */
    bool pinged;
    bool again;
};

static struct mono now_of(const struct redis_ear *ear)
{
    return clock_mono(loop_clock(ear->server->lane->loop));
}

static struct redis_catalog *catalog_of(const struct redis_ear *ear)
{
    return ear->server->lane->store->catalog;
}

static void on_message(struct redis_conn *conn, struct str text)
{
    const struct redis_ear *ear = conn->options.user;
    struct news_notice notice;
    if (news_notice_read(text, &notice)) { /* what else stands on the channel is not ours */
        catalog_heard(catalog_of(ear), &notice);
    }
}

static void up(struct redis_conn *conn)
{
    struct redis_ear *ear = conn->options.user;
    ear->hears = now_of(ear);
    ear->heard.us = 0;
    catalog_changed(catalog_of(ear), true);
}

static void down(struct redis_conn *conn, const char *why) /* the server's other connection tells it */
{
    struct redis_ear *ear = conn->options.user;
    if (ear->hears.us != 0) {
        ear->hears.us = 0;
        catalog_changed(catalog_of(ear), false);
    }
}

static void ping(struct redis_ear *ear);

static enum err on_pong(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct redis_ear *ear = conn->options.user;
    ear->pinged = false;
    ear->heard = ear->asked;
    catalog_changed(catalog_of(ear), false);
    if (ear->again) {
        ping(ear);
    }
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    ((struct redis_ear *)conn->options.user)->pinged = false;
}

static void ping(struct redis_ear *ear)
{
    ear->again = ear->pinged;
    if (ear->pinged || !conn_is_ready(&ear->conn)) {
        return;
    }
    ear->pinged = true;
    ear->asked = now_of(ear);
    ear->ping = (struct redis_call){.replies = 1, .reply = on_pong, .lost = on_lost};
    resp_begin(&ear->conn.output, 1);
    resp_add(&ear->conn.output, STR("PING"));
    conn_sent(&ear->conn, &ear->ping);
    conn_flush(&ear->conn);
}

void ear_ask(struct redis_server *server)
{
    if (server->ear == NULL) {
        struct redis_ear *ear = mem_zalloc(sizeof *ear);
        struct redis_conn_options options = redis_conn_options(server->lane, server->node, server->address);
        ear->server = server;
        server->ear = ear;
        options.channel = str_of(server->lane->store->channel);
        options.message = on_message;
        options.up = up;
        options.down = down;
        options.user = ear;
        conn_init(&ear->conn, &options);
    }
    ping(server->ear);
}

bool ear_hears(const struct redis_server *server)
{
    return server->ear != NULL && server->ear->hears.us != 0;
}

struct mono ear_heard(const struct redis_server *server, struct mono since)
{
    bool whole = ear_hears(server) && !mono_before(since, server->ear->hears);
    return whole && mono_before(since, server->ear->heard) ? server->ear->heard : since;
}

void ear_close(struct redis_server *server)
{
    if (server->ear != NULL) {
        conn_close(&server->ear->conn);
    }
}

bool ear_is_closed(const struct redis_server *server)
{
    return server->ear == NULL || conn_is_closed(&server->ear->conn);
}

void ear_free(struct redis_server *server)
{
    if (server->ear != NULL) {
        conn_fini(&server->ear->conn);
        mem_free(server->ear);
    }
}
