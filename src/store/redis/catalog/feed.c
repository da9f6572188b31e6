/*
 * Feeds the catalog from one server's notices, on a separate connection (lane 0). A server delivers its own
 * notices in order, so a PING reply proves that all earlier ones have arrived. The subscription in
 * events/pubsub.c cannot prove this in a Redis Cluster, where it receives forwarded notices.
 */
#include "base/mem.h"
#include "store/redis/worker/state.h"

struct redis_feed {
    struct redis_conn conn;
    struct redis_server *server;
    struct redis_call ping;
    struct mono asked; /* the ping under way */
    struct mono hears; /* since when; 0: it is deaf */
    struct mono heard; /* all that was published before */
    bool pinged;
    bool again;
};

static struct mono now_of(const struct redis_feed *feed)
{
    return clock_mono(loop_clock(feed->server->worker->loop));
}

static struct redis_catalog *catalog_of(const struct redis_feed *feed)
{
    return feed->server->worker->store->catalog;
}

static void on_message(struct redis_conn *conn, struct str text)
{
    const struct redis_feed *feed = conn->options.user;
    struct merge_notice notice;
    if (merge_notice_read(text, &notice)) { /* what else stands on the channel is not ours */
        catalog_heard(catalog_of(feed), &notice);
    }
}

static void up(struct redis_conn *conn)
{
    struct redis_feed *feed = conn->options.user;
    feed->hears = now_of(feed);
    feed->heard.us = 0;
    catalog_changed(catalog_of(feed), true);
}

static void down(struct redis_conn *conn, const char *reason) /* the server's other connection tells it */
{
    struct redis_feed *feed = conn->options.user;
    if (feed->hears.us != 0) {
        feed->hears.us = 0;
        catalog_changed(catalog_of(feed), false);
    }
}

static void ping(struct redis_feed *feed);

static enum err on_pong(struct redis_conn *conn, struct redis_call *call, const struct resp_value *value)
{
    struct redis_feed *feed = conn->options.user;
    feed->pinged = false;
    feed->heard = feed->asked;
    catalog_changed(catalog_of(feed), false);
    if (feed->again) {
        ping(feed);
    }
    return EA_OK;
}

static void on_lost(struct redis_conn *conn, struct redis_call *call)
{
    ((struct redis_feed *)conn->options.user)->pinged = false;
}

static void ping(struct redis_feed *feed)
{
    feed->again = feed->pinged;
    if (feed->pinged || !conn_is_ready(&feed->conn)) {
        return;
    }
    feed->pinged = true;
    feed->asked = now_of(feed);
    feed->ping = (struct redis_call){.replies = 1, .reply = on_pong, .lost = on_lost};
    resp_begin(&feed->conn.output, 1);
    resp_add(&feed->conn.output, STR("PING"));
    conn_sent(&feed->conn, &feed->ping);
    conn_flush(&feed->conn);
}

void feed_ask(struct redis_server *server)
{
    if (server->feed == NULL) {
        struct redis_feed *feed = mem_zalloc(sizeof *feed);
        struct redis_conn_options options = redis_conn_options(server->worker, server->node, server->address);
        feed->server = server;
        server->feed = feed;
        options.channel = str_of(server->worker->store->channel);
        options.message = on_message;
        options.up = up;
        options.down = down;
        options.user = feed;
        conn_init(&feed->conn, &options);
    }
    ping(server->feed);
}

bool feed_hears(const struct redis_server *server)
{
    return server->feed != NULL && server->feed->hears.us != 0;
}

struct mono feed_heard(const struct redis_server *server, struct mono since)
{
    bool whole = feed_hears(server) && !mono_before(since, server->feed->hears);
    return whole && mono_before(since, server->feed->heard) ? server->feed->heard : since;
}

void feed_close(struct redis_server *server)
{
    if (server->feed != NULL) {
        conn_close(&server->feed->conn);
    }
}

bool feed_is_closed(const struct redis_server *server)
{
    return server->feed == NULL || conn_is_closed(&server->feed->conn);
}

void feed_free(struct redis_server *server)
{
    if (server->feed != NULL) {
        conn_fini(&server->feed->conn);
        mem_free(server->feed);
    }
}
