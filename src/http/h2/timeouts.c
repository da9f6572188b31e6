/*
 * HTTP/2's times: one timer per connection. See h2.h.
 *
 * The way of a request does not touch the timer: it stays set to the earliest time at which something could
 * be due, and when it fires, everything is looked at and the next time is found. Only what brings a nearer
 * time arms it.
 *
 *                    drain, idle       a moment after PING is back, or late   no stream left
 *       H2_OPEN ──────────────────► H2_ANNOUNCED ──────────► H2_LEAVING ──────────────► closed
 *               GOAWAY 2^31-1, PING              GOAWAY last
 */
#include "http/h2/h2.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

/* How long the PING of a drain may take when the server goes, or limits name no time. gRPC's core, and so Python and
 * C++, looks at a connection without calls every five seconds. */
#define ANNOUNCED_US 6000000
/* Libraries acknowledge a PING before their programs hear of the GOAWAY: requests may come for so long after it. */
#define CROSSING_US 100000

#define PINGS_TOGETHER_US 64000

static const uint8_t keepalive_bytes[8] = {'e', 'a', '-', 'a', 'l', 'i', 'v', 'e'};
static const uint8_t leaving_bytes[8] = {'e', 'a', '-', 'l', 'e', 'a', 'v', 'e'};

/* 0 means never. */
static struct mono after(struct mono t, int64_t us)
{
    return us > 0 ? mono_add_us(t, us) : MONO_NEVER;
}

void h2_time_arm(struct h2_conn *conn, struct mono at)
{
    if (mono_before(at, conn->armed) && !conn->closing) {
        conn->armed = at;
        loop_timer_start(conn->shared->loop, &conn->http.timer, at);
    }
}

/* --- drain --- */

static void leave(struct h2_conn *conn)
{
    const char *over = conn->http.guest.over;
    char reason[64];
    int n = over != NULL ? snprintf(reason, sizeof reason, "%s is reached", over) : 0;
    assert(n >= 0 && (size_t)n < sizeof reason);
    conn->drain = H2_LEAVING;
    int rv = nghttp2_submit_goaway(conn->nghttp2, NGHTTP2_FLAG_NONE,
                                   nghttp2_session_get_last_proc_stream_id(conn->nghttp2), NGHTTP2_NO_ERROR,
                                   (const uint8_t *)reason, (size_t)n);
    assert(rv == 0);
    h2_conn_flush_later(conn);
}

/* At the latest. */
static void leave_in(struct h2_conn *conn, int64_t us)
{
    conn->leaves = mono_min(conn->leaves, mono_add_us(h2_conn_now(conn), us));
    h2_time_arm(conn, conn->leaves);
}

/* Those that have no end of their own. */
static void tell_streams(struct h2_conn *conn)
{
    assert(!conn->in_session); /* so none is closed meanwhile */
    for (struct list *at = conn->streams.next; at != &conn->streams; at = at->next) {
        struct h2_stream *stream = CONTAINER_OF(at, struct h2_stream, of_conn);
        http_exchange_drain(&stream->ex);
    }
}

void h2_time_send_off(struct h2_conn *conn)
{
    leave(conn);
    tell_streams(conn);
}

void h2_time_drain(struct h2_conn *conn)
{
    if (conn->closing) {
        return;
    }
    int64_t us = http_server_limits(conn->http.server)->ping_timeout_us;
    leave_in(conn, us == 0 || http_server_draining(conn->http.server) ? ANNOUNCED_US : us);
    if (conn->drain != H2_OPEN) {
        return; /* the server goes while an old connection drains */
    }
    conn->drain = H2_ANNOUNCED;
    int rv = nghttp2_submit_shutdown_notice(conn->nghttp2);
    assert(rv == 0);
    tell_streams(conn);
    h2_conn_flush_later(conn);
}

void h2_time_announced(struct h2_conn *conn)
{
    /* Not before: nghttp2 sends PING ahead of what waits, and this one must come behind. */
    if (conn->drain == H2_ANNOUNCED) {
        int rv = nghttp2_submit_ping(conn->nghttp2, NGHTTP2_FLAG_NONE, leaving_bytes);
        assert(rv == 0);
    }
}

void h2_time_pong(struct h2_conn *conn, const uint8_t opaque[8])
{
    conn->pinged = MONO_NEVER;
    if (conn->drain == H2_ANNOUNCED && memcmp(opaque, leaving_bytes, sizeof leaving_bytes) == 0) {
        leave_in(conn, CROSSING_US);
    }
}

/* --- what may be due --- */

struct look {
    struct h2_conn *conn;
    const struct http_limits *limits;
    struct mono now;
    struct mono next; /* when to look again */
};

/* Whether `at` has come; if not, the look that comes after this one is not later than it. */
static bool due(struct look *look, struct mono at)
{
    if (!mono_before(look->now, at)) {
        return true;
    }
    look->next = mono_min(look->next, at);
    return false;
}

/* Gone without a word: nobody is there to hear one. */
static void drop(struct h2_conn *conn, bool broke_rule)
{
    conn->closing = true;
    if (broke_rule) {
        http_server_refused(conn->http.server);
    }
    stream_abort(conn->http.stream);
}

/* The client must go on with what it began: its SETTINGS, a header block, a body. */
static void look_at_input(struct look *look)
{
    struct h2_conn *conn = look->conn;
    if (!conn->settled && due(look, after(conn->opened, look->limits->header_us))) {
        h2_conn_goodbye(conn, NGHTTP2_PROTOCOL_ERROR, "timed out waiting for SETTINGS");
        return;
    }
    if (conn->head_since.us != MONO_NEVER.us && due(look, after(conn->head_since, look->limits->header_us))) {
        h2_conn_goodbye(conn, NGHTTP2_ENHANCE_YOUR_CALM, "timed out waiting for headers");
        return;
    }
    for (struct list *at = conn->streams.next; at != &conn->streams; at = at->next) {
        struct h2_stream *stream = CONTAINER_OF(at, struct h2_stream, of_conn);
        if (stream->input == H2_IN_BUFFER && due(look, after(stream->opened, look->limits->body_us))) {
            h2_stream_refuse(stream, H1_BODY_LATE);
        }
    }
}

/* Answers wait for a window that does not open. (A backlog that does not fall is ../server.c's.) */
static void look_at_output(struct look *look)
{
    struct h2_conn *conn = look->conn;
    if (!conn->closing && conn->pending_bytes > 0 &&
        due(look, after(conn->moved, look->limits->write_stall_us))) {
        drop(conn, true);
    }
}

/* On one of both ways. A proxy cuts off an answer that goes on for long without a word, whatever its client may say meanwhile. */
static struct mono silent_since(const struct h2_conn *conn)
{
    bool answers = conn->n_streams > 0 && conn->pending_bytes == 0;
    return answers ? mono_min(conn->heard, conn->moved) : conn->heard;
}

/* Mostly something is said before, and the timer fires for nothing: those of many connections do so together. */
static struct mono ping_time(const struct look *look)
{
    struct mono at = after(silent_since(look->conn), look->limits->ping_idle_us);
    return at.us == MONO_NEVER.us ? at : mono_add_us(at, -(at.us % PINGS_TOGETHER_US));
}

static void look_at_peer(struct look *look)
{
    struct h2_conn *conn = look->conn;
    if (conn->closing) {
        return;
    }
    if (conn->pinged.us != MONO_NEVER.us && mono_before(conn->pinged, conn->heard)) {
        conn->pinged = MONO_NEVER; /* whatever came, it is alive */
    }
    if (conn->pinged.us != MONO_NEVER.us) {
        if (due(look, after(conn->pinged, look->limits->ping_timeout_us))) {
            drop(conn, false);
        }
    } else if (conn->drain != H2_ANNOUNCED && due(look, ping_time(look))) {
        int rv = nghttp2_submit_ping(conn->nghttp2, NGHTTP2_FLAG_NONE, keepalive_bytes);
        assert(rv == 0);
        conn->pinged = look->now;
        conn->moved = conn->pending_bytes == 0 ? look->now : conn->moved;
        (void)due(look, after(look->now, look->limits->ping_timeout_us));
        /* The acknowledgment does not move the timer, and the next PING can be due before that timeout. */
        (void)due(look, after(look->now, look->limits->ping_idle_us));
        h2_conn_flush_later(conn);
    }
}

static void look_at_rest(struct look *look)
{
    struct h2_conn *conn = look->conn;
    if (conn->closing) {
        return;
    }
    if (conn->waiting != NULL && due(look, conn->hold)) {
        h2_conn_flush_later(conn);
    }
    if (conn->drain == H2_ANNOUNCED && due(look, conn->leaves)) {
        leave(conn);
    }
    if (conn->drain == H2_OPEN && conn->n_streams == 0 &&
        due(look, after(conn->idle_since, look->limits->idle_us))) {
        h2_time_drain(conn);
    }
}

void h2_time_fired(struct h2_conn *conn)
{
    conn->armed = MONO_NEVER;
    if (conn->closing) {
        return;
    }
    struct look look = {
        .conn = conn,
        .limits = http_server_limits(conn->http.server),
        .now = h2_conn_now(conn),
        .next = MONO_NEVER,
    };
    look_at_input(&look);
    look_at_output(&look);
    look_at_rest(&look);
    look_at_peer(&look);
    h2_time_arm(conn, look.next);
}
