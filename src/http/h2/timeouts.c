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

#define PING_GRANULARITY_US 64000

static const uint8_t keepalive_bytes[8] = {'e', 'a', '-', 'a', 'l', 'i', 'v', 'e'};
static const uint8_t leaving_bytes[8] = {'e', 'a', '-', 'l', 'e', 'a', 'v', 'e'};

/* 0 means never. */
static struct mono after(struct mono t, int64_t us)
{
    return us > 0 ? mono_add_us(t, us) : MONO_NEVER;
}

void h2_timer_arm(struct h2_conn *conn, struct mono at)
{
    if (mono_before(at, conn->armed) && !conn->closing) {
        conn->armed = at;
        loop_timer_start(conn->shared->loop, &conn->http.timer, at);
    }
}

/* --- drain --- */

static void send_final_goaway(struct h2_conn *conn)
{
    const char *limit = conn->http.caller.over;
    char reason[64];
    int n = limit != NULL ? snprintf(reason, sizeof reason, "%s is reached", limit) : 0;
    assert(n >= 0 && (size_t)n < sizeof reason);
    conn->drain = H2_LEAVING;
    int rv = nghttp2_submit_goaway(conn->nghttp2, NGHTTP2_FLAG_NONE,
                                   nghttp2_session_get_last_proc_stream_id(conn->nghttp2), NGHTTP2_NO_ERROR,
                                   (const uint8_t *)reason, (size_t)n);
    assert(rv == 0);
    h2_conn_flush_later(conn);
}

/* At the latest. */
static void schedule_final_goaway(struct h2_conn *conn, int64_t us)
{
    conn->final_goaway_at = mono_min(conn->final_goaway_at, mono_add_us(h2_conn_now(conn), us));
    h2_timer_arm(conn, conn->final_goaway_at);
}

/* Those that have no end of their own. */
static void drain_streams(struct h2_conn *conn)
{
    assert(!conn->in_session); /* so none is closed meanwhile */
    for (struct list *at = conn->streams.next; at != &conn->streams; at = at->next) {
        struct h2_stream *stream = CONTAINER_OF(at, struct h2_stream, conn_link);
        http_exchange_drain(&stream->ex);
    }
}

void h2_drain_now(struct h2_conn *conn)
{
    send_final_goaway(conn);
    drain_streams(conn);
}

void h2_drain_start(struct h2_conn *conn)
{
    if (conn->closing) {
        return;
    }
    int64_t us = http_server_limits(conn->http.server)->ping_timeout_us;
    schedule_final_goaway(conn, us == 0 || http_server_draining(conn->http.server) ? ANNOUNCED_US : us);
    if (conn->drain != H2_OPEN) {
        return; /* the server goes while an old connection drains */
    }
    conn->drain = H2_ANNOUNCED;
    int rv = nghttp2_submit_shutdown_notice(conn->nghttp2);
    assert(rv == 0);
    drain_streams(conn);
    h2_conn_flush_later(conn);
}

void h2_on_goaway_sent(struct h2_conn *conn)
{
    /* Not before: nghttp2 sends PING ahead of what waits, and this one must come behind. */
    if (conn->drain == H2_ANNOUNCED) {
        int rv = nghttp2_submit_ping(conn->nghttp2, NGHTTP2_FLAG_NONE, leaving_bytes);
        assert(rv == 0);
    }
}

void h2_on_ping_ack(struct h2_conn *conn, const uint8_t opaque[8])
{
    conn->ping_sent = MONO_NEVER;
    if (conn->drain == H2_ANNOUNCED && memcmp(opaque, leaving_bytes, sizeof leaving_bytes) == 0) {
        schedule_final_goaway(conn, CROSSING_US);
    }
}

/* --- what may be due --- */

struct h2_timeout_check {
    struct h2_conn *conn;
    const struct http_limits *limits;
    struct mono now;
    struct mono next; /* when to look again */
};

/* Whether `at` has come; if not, the look that comes after this one is not later than it. */
static bool is_due(struct h2_timeout_check *check, struct mono at)
{
    if (!mono_before(check->now, at)) {
        return true;
    }
    check->next = mono_min(check->next, at);
    return false;
}

/* Gone without a word: nobody is there to hear one. */
static void abort_conn(struct h2_conn *conn, bool broke_rule)
{
    conn->closing = true;
    if (broke_rule) {
        http_server_count_rejection(conn->http.server);
    }
    stream_abort(conn->http.stream);
}

/* The client must go on with what it began: its SETTINGS, a header block, a body. */
static void check_input(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (!conn->has_settings && is_due(check, after(conn->opened, check->limits->header_us))) {
        h2_conn_fail(conn, NGHTTP2_PROTOCOL_ERROR, "timed out waiting for SETTINGS");
        return;
    }
    if (conn->head_since.us != MONO_NEVER.us &&
        is_due(check, after(conn->head_since, check->limits->header_us))) {
        h2_conn_fail(conn, NGHTTP2_ENHANCE_YOUR_CALM, "timed out waiting for headers");
        return;
    }
    for (struct list *at = conn->streams.next; at != &conn->streams; at = at->next) {
        struct h2_stream *stream = CONTAINER_OF(at, struct h2_stream, conn_link);
        if (stream->input == H2_IN_BUFFER && is_due(check, after(stream->opened, check->limits->body_us))) {
            h2_stream_reject(stream, FAULT_BODY_TIMEOUT);
        }
    }
}

/* Answers wait for a window that does not open. (A backlog that does not fall is ../server.c's.) */
static void check_output(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (!conn->closing && conn->pending_bytes > 0 &&
        is_due(check, after(conn->last_progress, check->limits->write_stall_us))) {
        abort_conn(conn, true);
    }
}

/* On one of both ways. A proxy cuts off an answer that goes on for long without a word, whatever its client may say meanwhile. */
static struct mono silent_since(const struct h2_conn *conn)
{
    bool is_responding = conn->n_streams > 0 && conn->pending_bytes == 0;
    return is_responding ? mono_min(conn->last_input, conn->last_progress) : conn->last_input;
}

/* Mostly something is said before, and the timer fires for nothing: those of many connections do so together. */
static struct mono ping_time(const struct h2_timeout_check *check)
{
    struct mono at = after(silent_since(check->conn), check->limits->ping_idle_us);
    return at.us == MONO_NEVER.us ? at : mono_add_us(at, -(at.us % PING_GRANULARITY_US));
}

static void check_keepalive(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (conn->closing) {
        return;
    }
    if (conn->ping_sent.us != MONO_NEVER.us && mono_before(conn->ping_sent, conn->last_input)) {
        conn->ping_sent = MONO_NEVER; /* whatever came, it is alive */
    }
    if (conn->ping_sent.us != MONO_NEVER.us) {
        if (is_due(check, after(conn->ping_sent, check->limits->ping_timeout_us))) {
            abort_conn(conn, false);
        }
    } else if (conn->drain != H2_ANNOUNCED && is_due(check, ping_time(check))) {
        int rv = nghttp2_submit_ping(conn->nghttp2, NGHTTP2_FLAG_NONE, keepalive_bytes);
        assert(rv == 0);
        conn->ping_sent = check->now;
        conn->last_progress = conn->pending_bytes == 0 ? check->now : conn->last_progress;
        (void)is_due(check, after(check->now, check->limits->ping_timeout_us));
        /* The acknowledgment does not move the timer, and the next PING can be due before that timeout. */
        (void)is_due(check, after(check->now, check->limits->ping_idle_us));
        h2_conn_flush_later(conn);
    }
}

static void check_hold_and_drain(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (conn->closing) {
        return;
    }
    if (conn->waiting != NULL && is_due(check, conn->hold_until)) {
        h2_conn_flush_later(conn);
    }
    if (conn->drain == H2_ANNOUNCED && is_due(check, conn->final_goaway_at)) {
        send_final_goaway(conn);
    }
    if (conn->drain == H2_OPEN && conn->n_streams == 0 &&
        is_due(check, after(conn->idle_since, check->limits->idle_us))) {
        h2_drain_start(conn);
    }
}

void h2_timer_fired(struct h2_conn *conn)
{
    conn->armed = MONO_NEVER;
    if (conn->closing) {
        return;
    }
    struct h2_timeout_check check = {
        .conn = conn,
        .limits = http_server_limits(conn->http.server),
        .now = h2_conn_now(conn),
        .next = MONO_NEVER,
    };
    check_input(&check);
    check_output(&check);
    check_hold_and_drain(&check);
    check_keepalive(&check);
    h2_timer_arm(conn, check.next);
}
