/*
 * Timeouts, keepalive and draining for HTTP/2.
 *
 * Each connection has one timer, set to the earliest time at which any timeout could expire. When the timer
 * fires, all timeouts are checked and the timer is set again. Other code only moves the timer to an earlier
 * time, so a typical request does not change it.
 *
 * A shutdown, the maximum age or the idle timeout starts a graceful close, which has three steps:
 *
 *   1. The server sends a first GOAWAY and a PING (H2_FIRST_GOAWAY).
 *   2. Shortly after the PING is acknowledged or times out, it sends the final GOAWAY (H2_FINAL_GOAWAY).
 *   3. When no stream is left, it closes the connection.
 */
#include "http/h2/h2.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

/*
 * How long a graceful close waits for the client to acknowledge the PING. This value replaces ping_timeout_us
 * during shutdown, and when ping_timeout_us is 0.
 *
 * The value exceeds 5 s because clients built on gRPC's C core, such as Python and C++, read idle connections
 * only every 5 s.
 */
#define DRAIN_PING_TIMEOUT_US 6000000
/*
 * The delay between the client's acknowledgment of our PING and the final GOAWAY. Client libraries
 * acknowledge the PING before they act on the first GOAWAY, so they can still send requests for a moment.
 */
#define FINAL_GOAWAY_DELAY_US 100000

#define PING_GRANULARITY_US 64000

static const uint8_t keepalive_ping_data[8] = {'e', 'a', '-', 'a', 'l', 'i', 'v', 'e'};
static const uint8_t drain_ping_data[8] = {'e', 'a', '-', 'l', 'e', 'a', 'v', 'e'};

/* Returns t + us, or MONO_NEVER if the timeout `us` is disabled (0). */
static struct mono deadline_after(struct mono t, int64_t us)
{
    return us > 0 ? mono_add_us(t, us) : MONO_NEVER;
}

void h2_timer_arm(struct h2_conn *conn, struct mono at)
{
    if (mono_before(at, conn->timer_due) && !conn->closing) {
        conn->timer_due = at;
        loop_timer_start(conn->shared->loop, &conn->http.timer, at);
    }
}

/* --- draining --- */

static void send_final_goaway(struct h2_conn *conn)
{
    const char *limit = conn->http.caller.exceeded_limit;
    char reason[64];
    int n = limit != NULL ? snprintf(reason, sizeof reason, "%s is reached", limit) : 0;
    assert(n >= 0 && (size_t)n < sizeof reason);
    conn->drain = H2_FINAL_GOAWAY;
    int rv = nghttp2_submit_goaway(conn->nghttp2, NGHTTP2_FLAG_NONE,
                                   nghttp2_session_get_last_proc_stream_id(conn->nghttp2), NGHTTP2_NO_ERROR,
                                   (const uint8_t *)reason, (size_t)n);
    assert(rv == 0);
    h2_conn_flush_later(conn);
}

/* Schedules the final GOAWAY for at most `us` from now. */
static void schedule_final_goaway(struct h2_conn *conn, int64_t us)
{
    conn->final_goaway_at = mono_min(conn->final_goaway_at, mono_add_us(h2_conn_now(conn), us));
    h2_timer_arm(conn, conn->final_goaway_at);
}

/* Calls on_drain for each stream, so that open-ended responses can finish. */
static void drain_streams(struct h2_conn *conn)
{
    /* Streams close only while nghttp2 processes frames, so the list cannot change in this loop. */
    assert(!conn->in_session);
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
    schedule_final_goaway(conn,
                          us == 0 || http_server_draining(conn->http.server) ? DRAIN_PING_TIMEOUT_US : us);
    if (conn->drain != H2_OPEN) {
        /*
         * The connection is already closing, for example because it reached its maximum age before the
         * shutdown.
         */
        return;
    }
    conn->drain = H2_FIRST_GOAWAY;
    int rv = nghttp2_submit_shutdown_notice(conn->nghttp2);
    assert(rv == 0);
    drain_streams(conn);
    h2_conn_flush_later(conn);
}

void h2_on_goaway_sent(struct h2_conn *conn)
{
    /*
     * During a graceful close, a PING must follow the first GOAWAY. The PING is submitted only now, because
     * nghttp2 would otherwise send it ahead of the queued GOAWAY.
     */
    if (conn->drain == H2_FIRST_GOAWAY) {
        int rv = nghttp2_submit_ping(conn->nghttp2, NGHTTP2_FLAG_NONE, drain_ping_data);
        assert(rv == 0);
    }
}

void h2_on_ping_ack(struct h2_conn *conn, const uint8_t opaque[8])
{
    conn->ping_sent = MONO_NEVER;
    if (conn->drain == H2_FIRST_GOAWAY && memcmp(opaque, drain_ping_data, sizeof drain_ping_data) == 0) {
        schedule_final_goaway(conn, FINAL_GOAWAY_DELAY_US);
    }
}

/* --- timeout checks --- */

struct h2_timeout_check {
    struct h2_conn *conn;
    const struct http_limits *limits;
    struct mono now;
    struct mono next; /* The earliest future deadline found so far. */
};

/* Returns true if `at` has passed. Otherwise makes sure that the next check runs no later than `at`. */
static bool is_due(struct h2_timeout_check *check, struct mono at)
{
    if (!mono_before(check->now, at)) {
        return true;
    }
    check->next = mono_min(check->next, at);
    return false;
}

/* Aborts the connection without a GOAWAY, which an unresponsive client would not read. */
static void abort_conn(struct h2_conn *conn, bool broke_rule)
{
    conn->closing = true;
    if (broke_rule) {
        http_server_count_rejection(conn->http.server);
    }
    stream_abort(conn->http.stream);
}

/* Enforces the time limits for the client's first SETTINGS, for a header block and for request bodies. */
static void check_input(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (stream_input_is_queued(conn->http.stream)) {
        (void)is_due(check, mono_add_us(check->now, HTTP_QUEUED_INPUT_US));
        return;
    }
    if (!conn->has_settings && is_due(check, deadline_after(conn->opened, check->limits->header_us))) {
        h2_conn_fail(conn, NGHTTP2_PROTOCOL_ERROR, "timed out waiting for SETTINGS");
        return;
    }
    if (conn->head_since.us != MONO_NEVER.us &&
        is_due(check, deadline_after(conn->head_since, check->limits->header_us))) {
        h2_conn_fail(conn, NGHTTP2_ENHANCE_YOUR_CALM, "timed out waiting for headers");
        return;
    }
    for (struct list *at = conn->streams.next; at != &conn->streams; at = at->next) {
        struct h2_stream *stream = CONTAINER_OF(at, struct h2_stream, conn_link);
        if (stream->input == H2_IN_BUFFER &&
            is_due(check, deadline_after(stream->opened, check->limits->body_us))) {
            h2_stream_reject(stream, FAULT_BODY_TIMEOUT);
        }
    }
}

/*
 * Aborts the connection if unsent responses have made no progress for too long, as happens when the client
 * keeps its flow-control window closed. A client that stops reading the socket is detected in ../server.c.
 */
static void check_output(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (!conn->closing && conn->pending_bytes > 0 &&
        is_due(check, deadline_after(conn->last_progress, check->limits->write_stall_us))) {
        abort_conn(conn, true);
    }
}

/*
 * Returns the time from which the keepalive interval is measured. This is normally the time of the last
 * input.
 *
 * While a response is open and no output is pending, the result is the earlier of the last input and the last
 * output. Proxies close a response that stays silent, even if the client keeps sending.
 */
static struct mono silent_since(const struct h2_conn *conn)
{
    bool is_responding = conn->n_streams > 0 && conn->pending_bytes == 0;
    return is_responding ? mono_min(conn->last_input, conn->last_progress) : conn->last_input;
}

/*
 * Returns when the next keepalive PING is due. The time is rounded down, so that the timers of many
 * connections fire in one wakeup.
 */
static struct mono ping_time(const struct h2_timeout_check *check)
{
    struct mono at = deadline_after(silent_since(check->conn), check->limits->ping_idle_us);
    return at.us == MONO_NEVER.us ? at : mono_add_us(at, -(at.us % PING_GRANULARITY_US));
}

static void check_keepalive(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (conn->closing) {
        return;
    }
    if (conn->ping_sent.us != MONO_NEVER.us && mono_before(conn->ping_sent, conn->last_input)) {
        conn->ping_sent = MONO_NEVER; /* Any input after the PING shows that the client is alive. */
    }
    if (conn->ping_sent.us != MONO_NEVER.us) {
        if (is_due(check, deadline_after(conn->ping_sent, check->limits->ping_timeout_us))) {
            abort_conn(conn, false);
        }
    } else if (conn->drain != H2_FIRST_GOAWAY && is_due(check, ping_time(check))) {
        int rv = nghttp2_submit_ping(conn->nghttp2, NGHTTP2_FLAG_NONE, keepalive_ping_data);
        assert(rv == 0);
        conn->ping_sent = check->now;
        if (conn->pending_bytes == 0) {
            conn->last_progress = check->now;
        }
        (void)is_due(check, deadline_after(check->now, check->limits->ping_timeout_us));
        /*
         * Also schedule a check for when the next PING is due. The next PING can be due before this PING
         * times out, and an acknowledgment does not reschedule the timer.
         */
        (void)is_due(check, deadline_after(check->now, check->limits->ping_idle_us));
        h2_conn_flush_later(conn);
    }
}

static void check_queue_and_drain(struct h2_timeout_check *check)
{
    struct h2_conn *conn = check->conn;
    if (conn->closing) {
        return;
    }
    if (conn->waiting != NULL && is_due(check, conn->dispatch_after)) {
        h2_conn_flush_later(conn);
    }
    if (conn->drain == H2_FIRST_GOAWAY && is_due(check, conn->final_goaway_at)) {
        send_final_goaway(conn);
    }
    if (conn->drain == H2_OPEN && conn->n_streams == 0 &&
        is_due(check, deadline_after(conn->idle_since, check->limits->idle_us))) {
        h2_drain_start(conn);
    }
}

void h2_timer_fired(struct h2_conn *conn)
{
    conn->timer_due = MONO_NEVER;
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
    check_queue_and_drain(&check);
    check_keepalive(&check);
    h2_timer_arm(conn, check.next);
}
