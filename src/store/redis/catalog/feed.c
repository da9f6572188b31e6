/*
 * A feed passes the leader changes that one server publishes to the catalog of election names. Each feed has
 * its own pub/sub connection on worker 0.
 *
 * A server delivers its own messages in order, so the reply to a PING proves that all earlier ones have
 * arrived. The connection in events/pubsub.c cannot be used for this, because in a Redis Cluster it receives
 * messages that other servers forward with a delay.
 */
#include "base/mem.h"
#include "store/redis/catalog/catalog.h"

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
    struct redis_feed *feed = conn->options.user;
    struct merge_notice notice;
    /* The channel also carries messages other than leader changes. */
    if (channel_accepts(&feed->filter, conn->options.url->db, text) && merge_notice_read(text, &notice)) {
        catalog_on_notice(catalog_of(feed), &notice);
    }
}

static void on_up(struct redis_conn *conn)
{
    struct redis_feed *feed = conn->options.user;
    feed->subscribed_at = now_of(feed);
    feed->filter = (struct channel_filter){0};
    feed->complete_until.us = 0;
    catalog_on_feed_changed(catalog_of(feed), true);
}

/* The reason is not logged here, because the server's main connection reports failures. */
static void on_down(struct redis_conn *conn, const char *reason)
{
    struct redis_feed *feed = conn->options.user;
    if (feed->subscribed_at.us != 0) {
        feed->subscribed_at.us = 0;
        catalog_on_feed_changed(catalog_of(feed), false);
    }
}

static void ping(struct redis_feed *feed);

static enum err on_pong(void *user, const struct resp_value *value)
{
    struct redis_feed *feed = user;
    feed->ping_pending = false;
    if (value == NULL) {
        return EA_OK;
    }
    feed->complete_until = feed->ping_sent_at;
    catalog_on_feed_changed(catalog_of(feed), false);
    if (feed->ping_again) {
        ping(feed);
    }
    return EA_OK;
}

static void ping(struct redis_feed *feed)
{
    feed->ping_again = feed->ping_pending;
    if (feed->ping_pending || !conn_is_ready(&feed->conn)) {
        return;
    }
    feed->ping_pending = true;
    feed->ping_sent_at = now_of(feed);
    redis_command(&feed->conn, RESP_ARGV(STR("PING")), on_pong, feed);
    conn_flush(&feed->conn);
}

void feed_sync(struct redis_server *server)
{
    if (server->feed == NULL) {
        struct redis_feed *feed = mem_zalloc(sizeof *feed);
        struct redis_conn_options options = redis_conn_options(server->worker, server->node, server->address);
        feed->server = server;
        server->feed = feed;
        options.channel = str_of(server->worker->store->deployment.channel);
        options.message = on_message;
        options.up = on_up;
        options.down = on_down;
        options.user = feed;
        conn_init(&feed->conn, &options);
    }
    ping(server->feed);
}

bool feed_is_subscribed(const struct redis_server *server)
{
    return server->feed != NULL && server->feed->subscribed_at.us != 0;
}

struct mono feed_complete_until(const struct redis_server *server, struct mono since)
{
    bool no_gap = feed_is_subscribed(server) && !mono_before(since, server->feed->subscribed_at) &&
                  !mono_before(since, server->publishes_since);
    return no_gap && mono_before(since, server->feed->complete_until) ? server->feed->complete_until : since;
}
