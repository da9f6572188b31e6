/*
 * An HTTP/1.1 connection handles one request at a time:
 *
 *   IDLE ──first byte──► HEAD ──complete──► BODY ──complete──► RESPONSE ──finished──► IDLE
 *    │                    │                  │                    │
 *    └────────────────────┴──────────────────┴────────────────────┴── fault, close ──► CLOSING
 *
 * Nothing is parsed while a request waits for its response. Pipelined input from the same read is saved in
 * `pending`, and the stream is paused. This keeps responses in order and limits the buffered input to one
 * read.
 *
 * A request usually arrives in one read. Its strings then point into the read buffer, without any copying.
 * Otherwise it is collected in the exchange's arena.
 *
 * To keep requests cheap, postponing `deadline` does not restart the timer. If the timer fires early, it is
 * started again.
 */
#include "http/h1/h1.h"

#include <assert.h>

#include "base/mem.h"

/*
 * After a client closes its sending side, the server aborts the connection if the response takes longer than
 * this. The limit exists because such a client looks the same as a disconnected one.
 *
 * The time is enough for a store operation. A client that waits for leadership must keep its sending side
 * open.
 */
#define HALF_CLOSED_US INT64_C(1000000)

static const struct sm_state states[H1_STATES] = {
    [H1_IDLE] = {"idle", SM_TO(H1_HEAD) | SM_TO(H1_CLOSING), false},
    [H1_HEAD] = {"head", SM_TO(H1_BODY) | SM_TO(H1_CLOSING), false},
    [H1_BODY] = {"body", SM_TO(H1_RESPONSE) | SM_TO(H1_CLOSING), false},
    [H1_RESPONSE] = {"answer", SM_TO(H1_IDLE) | SM_TO(H1_CLOSING), false},
    [H1_CLOSING] = {"closing", 0, true},
};

static struct h1_conn *h1_of(struct http_conn *conn)
{
    return CONTAINER_OF(conn, struct h1_conn, conn);
}

/* --- timeouts --- */

void h1_set_deadline(struct h1_conn *h1, int64_t us)
{
    h1->deadline = us > 0 ? mono_add_us(loop_now(h1_loop(h1)), us) : MONO_NEVER;
}

void h1_arm_timer(struct h1_conn *h1)
{
    struct loop_timer *timer = &h1->conn.timer;
    if (h1->deadline.us != MONO_NEVER.us &&
        (!wheel_started(&timer->entry) || mono_before(h1->deadline, timer->entry.at))) {
        loop_timer_start(h1_loop(h1), timer, h1->deadline);
    }
}

/* --- ending a request or the connection --- */

static void enter_closing(struct h1_conn *h1)
{
    sm_move(&h1->state, H1_CLOSING);
    h1->deadline = MONO_NEVER;
    /* Do not free `pending` until the stream has closed, because the current request may point into it. */
}

void h1_close(struct h1_conn *h1)
{
    enter_closing(h1);
    stream_close(h1->conn.stream);
}

void h1_abort(struct h1_conn *h1)
{
    enter_closing(h1);
    stream_abort(h1->conn.stream);
}

/*
 * Ends a request whose response is finished, and either closes the connection or prepares for the next
 * request.
 */
static void request_end(struct h1_conn *h1)
{
    h1_detach_exchange(h1);
    bool last = !h1->keep_alive || http_server_draining(h1->conn.server);
    if (last || (h1->peer_ended && h1->pending == NULL)) {
        h1_close(h1);
        return;
    }
    sm_move(&h1->state, H1_IDLE);
    h1_set_deadline(h1, h1_limits(h1)->h1_idle_us);
    h1_arm_timer(h1);
    if (h1->paused || h1->pending != NULL) {
        /*
         * Resume reading at the end of the loop iteration, not now. This function can run inside a store's
         * callback, and the next request must not start inside that callback.
         */
        stream_flush_later(h1->conn.stream);
    }
}

void h1_complete_if_finished(struct h1_conn *h1)
{
    if (h1->in_handler || h1->hx == NULL) {
        return;
    }
    if (h1_state(h1) == H1_CLOSING) {
        h1_detach_exchange(h1);
    } else if (h1_state(h1) == H1_RESPONSE && h1->hx->ex.finished) {
        request_end(h1);
    }
}

/* --- input --- */

void h1_update_pause(struct h1_conn *h1)
{
    if (h1_state(h1) == H1_CLOSING) {
        return;
    }
    bool pause = h1->pending != NULL;
    if (pause == h1->paused) {
        return;
    }
    h1->paused = pause;
    if (pause) {
        stream_pause(h1->conn.stream);
    } else {
        stream_resume(h1->conn.stream);
    }
}

static void h1_data(struct http_conn *conn, const uint8_t *bytes, size_t n)
{
    struct h1_conn *h1 = h1_of(conn);
    assert(h1->pending == NULL); /* The stream is paused while there is pending input. */
    size_t used = h1_read(h1, bytes, n);
    if (h1_state(h1) == H1_CLOSING) {
        return;
    }
    if (used < n) {
        h1->pending_bytes = n - used;
        h1->pending = mem_dup(bytes + used, h1->pending_bytes);
    }
    h1_update_pause(h1);
}

/* Handles a client that has closed its sending side. Called once all its input has been parsed. */
static void input_ended(struct h1_conn *h1)
{
    switch (h1_state(h1)) {
    case H1_IDLE:
        h1_close(h1);
        break;
    case H1_HEAD:
    case H1_BODY:
        h1_reject(h1, FAULT_INCOMPLETE);
        break;
    case H1_RESPONSE:
        if (h1->hx->ex.started || h1->hx->ex.long_lived) {
            h1->hx->ex.closed_by_client = true;
            /* Treat this as a disconnect: clients of streamed responses keep their side open. */
            h1_abort(h1);
            h1_detach_exchange(h1);
        } else if (!h1->hx->probing) {
            h1_set_deadline(h1, HALF_CLOSED_US);
            h1_arm_timer(h1);
        }
        break;
    case H1_CLOSING:
    default:
        break;
    }
}

/*
 * While the process was paused, the client of a state-changing request may have timed out and closed its
 * connection. Executing the request could then grant a lease that nobody uses, or resign a lease that the
 * client acquired later.
 *
 * A disconnected client looks the same as a client that has only closed its sending side. To tell them apart,
 * the server sends the first bytes of the response, which are always the same. A disconnected client replies
 * with a TCP reset. The request is executed only if no reset arrives within HTTP_PROBE_US.
 */
bool h1_start_probe(struct h1_conn *h1)
{
    struct h1_exchange *hx = h1->hx;
    if (http_method_is_safe(hx->ex.method) || !stream_input_is_stale(h1->conn.stream) ||
        !stream_has_ended(h1->conn.stream)) {
        return false;
    }
    exchange_keep(&hx->ex);
    hx->probing = true;
    hx->prefix_sent = true;
    stream_write(h1->conn.stream, H1_RESPONSE_PREFIX, sizeof H1_RESPONSE_PREFIX - 1);
    h1_set_deadline(h1, HTTP_PROBE_US);
    h1_arm_timer(h1);
    return true;
}

/*
 * Executes a request that h1_start_probe() delayed. No TCP reset has arrived since then, so the client is
 * still connected.
 */
static void finish_probe(struct h1_conn *h1)
{
    h1->hx->probing = false;
    h1->deadline = MONO_NEVER;
    h1_dispatch(h1);
    if (h1->peer_ended && h1->pending == NULL) {
        input_ended(h1);
    }
}

static void h1_end(struct http_conn *conn)
{
    struct h1_conn *h1 = h1_of(conn);
    h1->peer_ended = true;
    if (h1->pending == NULL) {
        input_ended(h1);
    }
}

/* Parses saved pipelined input once the connection is idle. */
static void read_pending(struct h1_conn *h1)
{
    if (h1->pending == NULL || h1_state(h1) != H1_IDLE) {
        return;
    }
    h1->pending_at += h1_read(h1, h1->pending + h1->pending_at, h1->pending_bytes - h1->pending_at);
    if (h1_state(h1) == H1_CLOSING || h1->pending_at < h1->pending_bytes) {
        return;
    }
    mem_free(h1->pending);
    h1->pending = NULL;
    h1->pending_at = 0;
    h1->pending_bytes = 0;
    if (h1->peer_ended) {
        input_ended(h1);
    }
}

static void h1_flush(struct http_conn *conn)
{
    struct h1_conn *h1 = h1_of(conn);
    read_pending(h1);
    h1_update_pause(h1);
}

/* --- other connection events --- */

static void h1_writable(struct http_conn *conn)
{
    struct h1_conn *h1 = h1_of(conn);
    struct exchange *ex = h1->hx != NULL ? &h1->hx->ex : NULL;
    if (ex != NULL && ex->started && !ex->finished && ex->on_writable != NULL) {
        h1->in_handler = true;
        ex->on_writable(ex);
        h1->in_handler = false;
        h1_complete_if_finished(h1);
    }
    read_pending(h1);
    h1_update_pause(h1);
}

static void h1_timeout(struct http_conn *conn)
{
    struct h1_conn *h1 = h1_of(conn);
    if (mono_before(loop_now(h1_loop(h1)), h1->deadline)) {
        h1_arm_timer(h1); /* The deadline was postponed after the timer was started. */
        return;
    }
    if (h1_state(h1) != H1_RESPONSE && stream_input_is_queued(conn->stream)) {
        h1_set_deadline(h1, HTTP_QUEUED_INPUT_US);
        h1_arm_timer(h1);
        return;
    }
    switch (h1_state(h1)) {
    case H1_IDLE:
        /*
         * If pipelined requests are pending, the connection is not idle: the client is reading its responses
         * slowly. ../server.c has a separate timeout for that case.
         */
        if (h1->pending == NULL) {
            h1_close(h1);
        }
        break;
    case H1_HEAD:
        h1_reject(h1, FAULT_HEAD_TIMEOUT);
        break;
    case H1_BODY:
        h1_reject(h1, FAULT_BODY_TIMEOUT);
        break;
    case H1_RESPONSE:
        if (h1->hx->probing) {
            finish_probe(h1);
            break;
        }
        h1_abort(h1);
        h1_detach_exchange(h1);
        break;
    case H1_CLOSING:
    default:
        break;
    }
}

/*
 * Starts a graceful close. During shutdown, an idle connection closes after a short wait.
 *
 * An idle connection that has reached its maximum age stays open, and closes after its next response. Closing
 * it while idle could drop a request that the client is just sending.
 */
static void h1_drain(struct http_conn *conn)
{
    struct h1_conn *h1 = h1_of(conn);
    if (h1_state(h1) == H1_IDLE && h1->pending == NULL && http_server_draining(conn->server)) {
        h1_set_deadline(h1, HTTP_DRAIN_IDLE_US);
        loop_timer_start(h1_loop(h1), &conn->timer, h1->deadline);
    } else if (h1->hx != NULL) {
        h1->in_handler = true;
        http_exchange_drain(&h1->hx->ex);
        h1->in_handler = false;
        h1_complete_if_finished(h1);
    }
}

static bool h1_overdue(const struct http_conn *conn, struct mono since)
{
    const struct h1_conn *h1 = CONTAINER_OF(conn, struct h1_conn, conn);
    return h1_state(h1) == H1_RESPONSE && !h1->hx->ex.long_lived && mono_before(h1->hx->ex.arrived, since);
}

static void h1_closed(struct http_conn *conn, enum err reason)
{
    (void)reason;
    struct h1_conn *h1 = h1_of(conn);
    h1_detach_exchange(h1);
    mem_free(h1->pending);
    mem_free(h1);
}

static const struct http_conn_ops conn_ops = {
    .data = h1_data,
    .end = h1_end,
    .flush = h1_flush,
    .writable = h1_writable,
    .timeout = h1_timeout,
    .drain = h1_drain,
    .overdue = h1_overdue,
    .closed = h1_closed,
};

struct http_conn *http1_conn_new(struct http_server *server, struct stream *stream)
{
    struct h1_conn *h1 = mem_zalloc(sizeof *h1);
    h1->conn.ops = &conn_ops;
    h1->conn.server = server;
    h1->conn.stream = stream;
    h1->conn.version = 1;
    h1->keep_alive = true;
    sm_init(&h1->state, states, H1_STATES, H1_IDLE);
    /*
     * Limit the wait for the first request. Otherwise a client could keep the connection open by sending only
     * empty lines, which start no request and therefore no header timeout.
     */
    const struct http_limits *limits = h1_limits(h1);
    h1_set_deadline(h1, limits->header_us > 0 ? limits->header_us : limits->h1_idle_us);
    h1_arm_timer(h1);
    return &h1->conn;
}
