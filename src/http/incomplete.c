#include "http/incomplete.h"

#include "base/log.h"
#include "base/mem.h"

void http_incomplete_track(struct http_conn *conn, struct exchange *ex, size_t buffered)
{
    struct http_incomplete *all = http_server_incomplete(ex->server);
    if (ex->incomplete.conn == NULL) {
        ex->incomplete.conn = conn;
        ex->incomplete.since = loop_now(ex->loop);
        list_insert(conn->n_incomplete < HTTP_INCOMPLETE_BULK ? &all->ordinary : &all->bulk,
                    &ex->incomplete.link);
        conn->n_incomplete++;
    }
    all->bytes -= ex->incomplete.bytes;
    ex->incomplete.bytes = HTTP_INCOMPLETE_BASE_BYTES + 2 * buffered; /* Buffers grow by doubling. */
    all->bytes += ex->incomplete.bytes;
}

void http_incomplete_forget(struct exchange *ex)
{
    if (ex->incomplete.conn != NULL) {
        http_server_incomplete(ex->server)->bytes -= ex->incomplete.bytes;
        list_remove(&ex->incomplete.link);
        ex->incomplete.conn->n_incomplete--;
        ex->incomplete.conn = NULL;
        ex->incomplete.bytes = 0;
    }
}

static struct exchange *oldest(struct list *list)
{
    return CONTAINER_OF(list->next, struct exchange, incomplete.link);
}

/*
 * Age alone is not enough. A few HTTP/2 connections can start thousands of requests between the headers and
 * the body of a healthy renewal.
 */
static struct exchange *next_to_refuse(struct http_incomplete *all, struct mono now)
{
    bool has_stalled = !list_is_empty(&all->ordinary) &&
                       mono_sub(now, oldest(&all->ordinary)->incomplete.since) >= HTTP_INCOMPLETE_GRACE_US;
    return oldest(has_stalled || list_is_empty(&all->bulk) ? &all->ordinary : &all->bulk);
}

void http_incomplete_enforce(struct http_server *server)
{
    struct http_incomplete *all = http_server_incomplete(server);
    size_t limit = http_server_limits(server)->incomplete_bytes;
    while (limit > 0 && all->bytes > limit) {
        struct mono now = loop_now(http_server_loop(server));
        struct exchange *ex = next_to_refuse(all, now);
        uint64_t suppressed = 0;
        if (log_limit_allow(&all->log_limit, now, &suppressed)) {
            char peer[64];
            size_t n = stream_peer(ex->stream, peer, sizeof peer);
            log_warning("limits", "too many incomplete requests; rejecting the excess",
                        LOG_STR("client", str_from(peer, n)), LOG_UINT("suppressed", suppressed));
        }
        ex->ops->refuse(ex);
    }
}
