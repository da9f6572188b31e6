#include "store/postgres/connection.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/mem.h"
#include "base/thread.h"

#define RESPONSE_MS    3000
#define CLOSE_WAIT_MS  2500 /* longer than the default connect_timeout */
#define OLDEST_VERSION 130000

#define CONNECT_FAILED "cannot connect to PostgreSQL"
#define QUERY_FAILED   "PostgreSQL query failed"

/* PQconnectStart() blocks on DNS and never moves past a silent host, so a thread makes a blocking attempt. */
struct pg_attempt {
    atomic_uint references; /* the connection and the thread */
    int fd;                 /* readable once `conn` is set */
    pthread_t thread;
    PGconn *conn;
    char url[];
};

static void release(struct pg_attempt *attempt)
{
    if (atomic_fetch_sub(&attempt->references, 1) == 1) {
        libpq.finish(attempt->conn);
        (void)close(attempt->fd);
        free(attempt);
    }
}

static void *connect_blocking(void *arg)
{
    struct pg_attempt *attempt = arg;
    /* The URL comes last, so that its parameters override the defaults. */
    const char *const keywords[] = {"target_session_attrs", "connect_timeout", "fallback_application_name",
                                    "dbname", NULL};
    const char *const values[] = {"read-write", "2", "election-agent", attempt->url, NULL};
    attempt->conn = libpq.connectdbParams(keywords, values, 1);
    (void)eventfd_write(attempt->fd, 1);
    release(attempt);
    return NULL;
}

/* Returns 0 or an errno. The thread takes no signals. */
static int start_thread(struct pg_attempt *attempt)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    int failed = pthread_create(&attempt->thread, NULL, connect_blocking, attempt);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return failed;
}

/* Takes the result of the attempt, or abandons it after `wait_ms`. The thread is joined because it releases its OpenSSL state as it
 * exits, which must not race with the exit handlers of the process. */
static void end_attempt(struct pg_connection *c, int wait_ms)
{
    struct pg_attempt *attempt = c->attempt;
    struct pollfd done = {.fd = attempt->fd, .events = POLLIN};
    if (TEMP_FAILURE_RETRY(poll(&done, 1, wait_ms)) == 1) {
        (void)pthread_join(attempt->thread, NULL);
        c->conn = attempt->conn;
        attempt->conn = NULL;
    } else {
        thread_abandon(attempt->thread);
    }
    release(attempt);
    c->attempt = NULL;
}

/* --- descriptors --- */

static void free_handle(uv_handle_t *handle)
{
    mem_free(handle);
}

static void unwatch(struct pg_connection *c)
{
    int fd;
    if (c->poll != NULL && uv_fileno((uv_handle_t *)c->poll, &fd) == 0) {
        uv_close((uv_handle_t *)c->poll, free_handle);
        (void)close(fd);
        c->poll = NULL;
    }
}

/* Watches a duplicate, because libpq closes its socket without notice. Returns 0 or an errno. */
static int watch(struct pg_connection *c, int original, uv_poll_cb callback)
{
    int fd = fcntl(original, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (fd < 0) {
        return errno;
    }
    uv_poll_t *handle = mem_zalloc(sizeof *handle);
    int failed = uv_poll_init(loop_uv(c->loop), handle, fd);
    if (failed != 0) {
        mem_free(handle);
        (void)close(fd);
        return -failed;
    }
    handle->data = c;
    c->poll = handle;
    return -uv_poll_start(handle, UV_READABLE, callback);
}

void pg_close(struct pg_connection *c)
{
    unwatch(c);
    loop_timer_stop(c->loop, &c->timeout);
    if (c->attempt != NULL) {
        end_attempt(c, CLOSE_WAIT_MS); /* only at shutdown */
    }
    while (c->n_results > 0) {
        libpq.clear(c->results[--c->n_results]);
    }
    libpq.finish(c->conn); /* never a cancel request: a canceled wait for replication reports success */
    c->conn = NULL;
    c->busy = false;
    c->failure.text[0] = '\0';
}

/* An error that the server has already reported takes precedence. */
static void fail(struct pg_connection *c, const char *what, const char *message)
{
    struct pg_failure failure = c->failure;
    if (failure.text[0] == '\0') {
        pg_failure_set(&failure, what, NULL, message);
    }
    pg_close(c);
    c->on_failure(c, &failure);
}

/* --- messages --- */

static void keep_error(struct pg_connection *c, const PGresult *result)
{
    const char *message = libpq.resultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
    if (c->failure.text[0] == '\0') {
        pg_failure_set(&c->failure, QUERY_FAILED, libpq.resultErrorField(result, PG_DIAG_SQLSTATE),
                       message != NULL ? message : libpq.resultErrorMessage(result));
    }
}

/* A commit whose wait for replication was interrupted succeeds with nothing but a warning. */
static void on_notice(void *arg, const PGresult *notice)
{
    struct pg_connection *c = arg;
    if (c->busy &&
        str_eq(str_of(libpq.resultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED)), STR("WARNING"))) {
        keep_error(c, notice);
    }
}

/* True when the response is complete. */
static bool collect_results(struct pg_connection *c)
{
    while (c->busy && !libpq.isBusy(c->conn)) {
        PGresult *result = libpq.getResult(c->conn);
        if (result == NULL) {
            return true;
        }
        ExecStatusType status = libpq.resultStatus(result);
        if (status == PGRES_TUPLES_OK && c->n_results < PG_RESULTS_MAX) {
            c->results[c->n_results++] = result;
            continue;
        }
        if (status != PGRES_COMMAND_OK) {
            keep_error(c, result);
        }
        libpq.clear(result);
        if (c->failure.text[0] != '\0') {
            return true;
        }
    }
    return false;
}

static void deliver(struct pg_connection *c)
{
    PGresult *results[PG_RESULTS_MAX];
    size_t n = c->n_results;
    memcpy(results, c->results, sizeof results);
    c->n_results = 0;
    c->busy = false;
    loop_timer_stop(c->loop, &c->timeout);
    (void)loop_refresh(c->loop);
    c->on_ready(c, results, n);
    while (n > 0) {
        libpq.clear(results[--n]);
    }
}

static void on_socket(uv_poll_t *handle, int status, int events);

static bool flush(struct pg_connection *c)
{
    int pending = libpq.flush(c->conn);
    c->progress = clock_mono(&clock_system);
    return pending >= 0 &&
           uv_poll_start(c->poll, UV_READABLE | (pending > 0 ? UV_WRITABLE : 0), on_socket) == 0;
}

static void on_socket(uv_poll_t *handle, int status, int events)
{
    struct pg_connection *c = handle->data;
    bool alive = true;
    bool complete = false;
    loop_enter(c->loop);
    /* libpq may read only half of a TLS record, and the rest does not make the socket readable. */
    for (int reads = 0; reads < 2 && alive && !complete; reads++) {
        alive = libpq.consumeInput(c->conn) && flush(c);
        complete = alive && collect_results(c);
    }
    for (PGnotify *notify; (notify = libpq.notifies(c->conn)) != NULL; libpq.freemem(notify)) {
        if (c->on_notify != NULL && notify->be_pid != libpq.backendPID(c->conn)) {
            c->on_notify(c, notify->extra);
        }
    }
    if (!alive || c->failure.text[0] != '\0') {
        fail(c, "connection to PostgreSQL lost", libpq.errorMessage(c->conn));
    } else if (complete) {
        deliver(c);
    }
}

static void on_timeout(struct loop *loop, struct loop_timer *timer)
{
    struct pg_connection *c = CONTAINER_OF(timer, struct pg_connection, timeout);
    int64_t left_us = mono_sub(mono_add_ms(c->progress, RESPONSE_MS), clock_mono(&clock_system));
    if (left_us > 0) {
        loop_timer_start(loop, timer, mono_add_us(loop_now(loop), left_us));
    } else {
        c->timed_out = true;
        fail(c, QUERY_FAILED,
             "no response within 3 s; check the network, the server and its synchronous standbys");
    }
}

void pg_send(struct pg_connection *c, const char *sql)
{
    assert(c->conn != NULL && !c->busy);
    c->busy = true;
    c->timeout.fire = on_timeout;
    loop_timer_start(c->loop, &c->timeout, mono_add_ms(loop_now(c->loop), RESPONSE_MS));
    if (!libpq.sendQuery(c->conn, sql) || !flush(c)) {
        fail(c, QUERY_FAILED, libpq.errorMessage(c->conn));
    }
}

/* --- connecting --- */

static void on_connected(uv_poll_t *handle, int status, int events)
{
    struct pg_connection *c = handle->data;
    loop_enter(c->loop);
    unwatch(c);
    end_attempt(c, 0);
    if (libpq.status(c->conn) != CONNECTION_OK || libpq.setnonblocking(c->conn, 1) != 0) {
        fail(c, CONNECT_FAILED, libpq.errorMessage(c->conn));
        return;
    }
    int failed = watch(c, libpq.socket(c->conn), on_socket);
    if (failed != 0 || libpq.serverVersion(c->conn) < OLDEST_VERSION) {
        fail(c, CONNECT_FAILED,
             failed != 0 ? strerror(failed) : "the server is older than version 13; upgrade it");
        return;
    }
    (void)libpq.setNoticeReceiver(c->conn, on_notice, c);
    deliver(c);
}

void pg_connect(struct pg_connection *c, const char *url)
{
    size_t bytes = strlen(url) + 1;
    struct pg_attempt *attempt =
        calloc(1, sizeof *attempt + bytes); /* may outlive a library instance's pool */
    c->timed_out = false;
    if (attempt == NULL) {
        fail(c, CONNECT_FAILED, strerror(ENOMEM));
        return;
    }
    memcpy(attempt->url, url, bytes);
    atomic_init(&attempt->references, 2);
    attempt->fd = fd_above_standard(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    int failed = attempt->fd < 0 ? errno : watch(c, attempt->fd, on_connected);
    failed = failed != 0 ? failed : start_thread(attempt);
    if (failed != 0) {
        (void)close(attempt->fd);
        free(attempt);
        fail(c, CONNECT_FAILED, strerror(failed));
        return;
    }
    c->attempt = attempt;
}
