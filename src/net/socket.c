/*
 * Sockets are watched with uv_poll and read and written here, not by libuv's own streams: so a request costs
 * one recv() and one send(), a write to a dead peer raises no SIGPIPE, and an idle connection holds neither
 * buffers nor requests.
 *
 * States: see net/stream_ops.h. DEAD is left by on_closed alone, out of libuv's closing callback or, when the
 * stage's task is still queued then, out of that.
 */
#include "net/socket.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/sm.h"
#include "net/address.h"
#include "net/loop_private.h"
#include "net/output.h"
#include "net/read_fairness.h"
#include "net/stream_ops.h"

/* One turn's writes of one connection: at most so many calls of so many chunks, then others have their turn.
 */
#define WRITES_PER_TURN  4
#define CHUNKS_PER_WRITE 16U

/* Who has sent more than was read of it is one of the crowd, until so many reads got all there was. */
#define BUSY_READS 8

/* Reads of what arrived before a connection broke. */
#define LAST_READS 16

struct plain {
    struct stream stream;
    uv_poll_t poll;
    struct output out;
    struct loop_task task;   /* in LOOP_STAGE_STREAM */
    struct loop_timer timer; /* FLUSHING, LINGERING */
    struct sm sm;
    int fd;
    uint8_t reason; /* enum err of on_closed */
    uint8_t events; /* what libuv watches */
    bool paused;
    bool ended;         /* the peer has sent its FIN */
    bool blocked;       /* the socket took less than it was given */
    bool above_high;    /* on_drain is owed */
    bool flush_wanted;  /* on_flush is owed */
    bool leaves;        /* the task is leave()'s */
    bool resets;        /* instead of an end the peer gets a reset */
    bool handle_gone;   /* libuv's closing callback was there */
    bool shares;        /* see plain_stream_share() */
    uint8_t busy_reads; /* one of the crowd for so many reads more */
};

static struct plain *plain_of(const struct stream *stream)
{
    return CONTAINER_OF(stream, struct plain, stream);
}

static unsigned state(const struct plain *p)
{
    return sm_now(&p->sm);
}

/* An errno of a connection as what it means for a stream. */
static enum err what_broke(int errnum)
{
    switch (errnum) {
    case ECONNRESET:
    case ECONNABORTED:
    case EPIPE:
    case ENOTCONN:
        return EA_CLOSED;
    case ETIMEDOUT:
        return EA_TIMEOUT;
    default:
        return EA_IO;
    }
}

/* --- the end --- */

static void finish(struct plain *p)
{
    struct loop *loop = p->stream.loop;

    if (p->stream.handler != NULL) {
        p->stream.handler->on_closed(&p->stream, (enum err)p->reason);
    }
    slab_free(loop_stream_slab(loop, sizeof *p), p);
}

static void on_handle_gone(uv_handle_t *handle)
{
    struct plain *p = handle->data;

    loop_enter(p->stream.loop);
    p->handle_gone = true;
    if (!p->task.queued) {
        finish(p);
    }
}

/* To shut and to close a socket costs as much as to answer a request: a crowd that leaves does not hold up who stays. */
static void leave_soon(struct plain *p)
{
    if (!p->task.queued) { /* else run_task() sees to it */
        p->leaves = true;
        loop_defer(p->stream.loop, &p->task);
    }
}

static void die(struct plain *p, enum err reason, bool reset)
{
    if (state(p) != STREAM_DEAD) {
        sm_move(&p->sm, STREAM_DEAD);
        p->reason = (uint8_t)reason;
        p->resets = reset;
        output_clear(&p->out, p->stream.loop);
        loop_timer_stop(p->stream.loop, &p->timer);
        leave_soon(p);
    }
}

static void close_socket(struct plain *p)
{
    if (p->resets) {
        const struct linger none = {.l_onoff = 1, .l_linger = 0};

        (void)setsockopt(p->fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
    }
    uv_close((uv_handle_t *)&p->poll, on_handle_gone);
    /* Allowed once uv_close() was called; the number may be given out again at once. */
    (void)close(p->fd);
    p->fd = -1;
}

/* --- what libuv watches --- */

static void on_poll(uv_poll_t *handle, int status, int events);

/* Tells libuv what to watch, where that has changed: each change costs two system calls. */
static void watch(struct plain *p)
{
    bool reads =
        state(p) == STREAM_OPEN ? !p->paused : state(p) == STREAM_FLUSHING || state(p) == STREAM_LINGERING;
    int events = (reads && !p->ended ? UV_READABLE : 0) | (p->blocked ? UV_WRITABLE : 0);

    if (state(p) == STREAM_DEAD || events == p->events) {
        return;
    }
    p->events = (uint8_t)events;
    if (events == 0) {
        (void)uv_poll_stop(&p->poll);
    } else {
        (void)uv_poll_start(&p->poll, events, on_poll);
    }
}

/* --- output --- */

static void begin_close(struct plain *p, enum err reason)
{
    struct loop *loop = p->stream.loop;

    sm_move(&p->sm, STREAM_FLUSHING);
    p->reason = (uint8_t)reason;
    loop_timer_start(loop, &p->timer, mono_add_ms(loop_now(loop), STREAM_FLUSH_STALL_MS));
    loop_at_end(loop, LOOP_STAGE_STREAM, &p->task);
}

/* Nothing is left to be written, or to be waited for. */
static bool may_leave(const struct plain *p)
{
    return state(p) == STREAM_FLUSHING ? p->out.bytes == 0 : state(p) == STREAM_DEAD && p->fd >= 0;
}

static void leave(struct plain *p)
{
    if (state(p) == STREAM_DEAD) {
        close_socket(p);
    } else if (!p->ended && shutdown(p->fd, SHUT_WR) == 0) {
        sm_move(&p->sm, STREAM_LINGERING);
        loop_timer_start(p->stream.loop, &p->timer, mono_add_ms(loop_now(p->stream.loop), STREAM_LINGER_MS));
    } else {
        die(p, (enum err)p->reason, false); /* and comes back */
    }
}

/* One system call. True if there may be use in another. */
static bool write_some(struct plain *p)
{
    struct iovec pieces[CHUNKS_PER_WRITE];
    size_t n;
    unsigned count = output_peek(&p->out, pieces, CHUNKS_PER_WRITE, &n);
    ssize_t sent;

    if (count == 1) {
        sent = send(p->fd, pieces[0].iov_base, n, MSG_NOSIGNAL);
    } else {
        struct msghdr message = {.msg_iov = pieces, .msg_iovlen = count};

        sent = sendmsg(p->fd, &message, MSG_NOSIGNAL);
    }
    if (sent < 0) {
        if (errno == EAGAIN) {
            p->blocked = true;
        } else if (errno != EINTR) {
            die(p, what_broke(errno), false);
        }
        return errno == EINTR;
    }
    output_consume(&p->out, p->stream.loop, (size_t)sent);
    p->blocked = (size_t)sent < n;
    if (state(p) == STREAM_FLUSHING && sent > 0) {
        loop_timer_start(p->stream.loop, &p->timer,
                         mono_add_ms(loop_now(p->stream.loop), STREAM_FLUSH_STALL_MS));
    }
    return !p->blocked && p->out.bytes > 0;
}

static void write_out(struct plain *p)
{
    bool more = p->out.bytes > 0 && !p->blocked;

    for (unsigned i = 0; more && i < WRITES_PER_TURN; i++) {
        more = write_some(p);
    }
    if (more) {
        loop_at_end(p->stream.loop, LOOP_STAGE_STREAM, &p->task);
    }
}

static void run_task(struct loop *loop, struct loop_task *task)
{
    struct plain *p = CONTAINER_OF(task, struct plain, task);
    bool leaves = p->leaves;

    p->leaves = false;
    if (state(p) == STREAM_OPEN && p->flush_wanted) {
        p->flush_wanted = false;
        p->stream.handler->on_flush(&p->stream);
    }
    if (state(p) == STREAM_OPEN || state(p) == STREAM_FLUSHING) {
        write_out(p);
    }
    if (p->out.bytes == 0) {
        output_clear(&p->out, loop); /* what was reserved and not used */
    }
    if (state(p) == STREAM_OPEN && p->above_high && p->out.bytes <= STREAM_LOW_BYTES) {
        p->above_high = false;
        if (p->stream.handler->on_drain != NULL) {
            p->stream.handler->on_drain(&p->stream);
        }
    }
    if (may_leave(p) && !leaves) {
        leave_soon(p);
        return;
    }
    if (may_leave(p)) {
        leave(p);
    }
    watch(p);
    if (p->handle_gone && !p->task.queued) {
        finish(p);
    }
}

static uint8_t *plain_reserve(struct stream *stream, size_t min, size_t *room)
{
    struct plain *p = plain_of(stream);

    if (state(p) != STREAM_NEW && state(p) != STREAM_OPEN) {
        *room = LOOP_CHUNK_BYTES;
        return loop_scratch(stream->loop);
    }
    loop_at_end(stream->loop, LOOP_STAGE_STREAM, &p->task);
    return output_reserve(&p->out, stream->loop, min, room);
}

static void plain_commit(struct stream *stream, size_t n)
{
    struct plain *p = plain_of(stream);

    if (state(p) == STREAM_NEW || state(p) == STREAM_OPEN) {
        output_commit(&p->out, n);
        p->above_high = p->above_high || p->out.bytes > STREAM_HIGH_BYTES;
    }
}

static size_t plain_backlog(const struct stream *stream)
{
    return plain_of(stream)->out.bytes;
}

static void plain_flush_later(struct stream *stream)
{
    struct plain *p = plain_of(stream);

    if (state(p) == STREAM_OPEN && stream->handler->on_flush != NULL) {
        p->flush_wanted = true;
        loop_at_end(stream->loop, LOOP_STAGE_STREAM, &p->task);
    }
}

static void plain_expect_drain(struct stream *stream)
{
    struct plain *p = plain_of(stream);

    p->above_high = true;
    loop_at_end(stream->loop, LOOP_STAGE_STREAM, &p->task);
}

/* --- input --- */

static void peer_ended(struct plain *p)
{
    p->ended = true;
    if (state(p) == STREAM_LINGERING) {
        die(p, (enum err)p->reason, false);
    } else if (state(p) == STREAM_OPEN && p->stream.handler->on_end != NULL) {
        p->stream.handler->on_end(&p->stream);
    } else if (state(p) == STREAM_OPEN) {
        begin_close(p, EA_CLOSED);
    }
}

/* What is read of it at a time. */
static size_t share(const struct plain *p)
{
    struct read_fairness *fairness = loop_read_fairness(p->stream.loop);

    if (!p->shares) {
        return LOOP_READ_BYTES;
    }
    /* Also after a stall: reading all busy connections in full would take long enough to count as the next stall. */
    if (p->busy_reads > 0) {
        return fairness->share;
    }
    if (loop_was_stalled(p->stream.loop)) {
        return LOOP_READ_BYTES; /* a request and its cancellation should be seen together */
    }
    fairness->other = loop_now(p->stream.loop);
    return READ_FAIRNESS_SHARE_BYTES;
}

/* One recv(). False when there is nothing more to get now. */
static bool read_some(struct plain *p)
{
    uint8_t *buffer = loop_read_buffer(p->stream.loop);
    size_t most = share(p);
    ssize_t n = recv(p->fd, buffer, most, 0);

    if (n == (ssize_t)most) {
        p->busy_reads = BUSY_READS;
    } else if (p->busy_reads > 0) {
        p->busy_reads--;
    }
    if (n > 0) {
        if (state(p) == STREAM_OPEN) {
            p->stream.handler->on_data(&p->stream, buffer, (size_t)n);
        }
        return true;
    }
    if (n == 0) {
        peer_ended(p);
    } else if (errno != EAGAIN && errno != EINTR) {
        /* Once all is written and our side has ended, how the peer ends does not matter any more. */
        die(p, state(p) == STREAM_LINGERING ? (enum err)p->reason : what_broke(errno), false);
    }
    return false;
}

/* The socket has an error; what came before it is still there to be read. */
static void on_broken(struct plain *p)
{
    int errnum = 0;
    socklen_t size = sizeof errnum;

    for (unsigned i = 0; i < LAST_READS && state(p) == STREAM_OPEN && !p->paused && !p->ended; i++) {
        if (!read_some(p)) {
            break;
        }
    }
    if (state(p) != STREAM_DEAD) {
        (void)getsockopt(p->fd, SOL_SOCKET, SO_ERROR, &errnum, &size);
        die(p,
            state(p) == STREAM_LINGERING ? (enum err)p->reason
                                         : what_broke(errnum != 0 ? errnum : ECONNRESET),
            false);
    }
}

/* If not, libuv tells again in the next turn. */
static bool is_its_turn(const struct plain *p)
{
    return !p->shares || p->busy_reads == 0 || read_fairness_may_read(loop_read_fairness(p->stream.loop));
}

static void on_poll(uv_poll_t *handle, int status, int events)
{
    struct plain *p = handle->data;

    loop_enter(p->stream.loop);
    if (state(p) == STREAM_DEAD) {
        (void)uv_poll_stop(handle);
        return;
    }
    if (status < 0) {
        p->events = 0; /* libuv has stopped watching */
        on_broken(p);
        return;
    }
    if (events & UV_WRITABLE) {
        p->blocked = false;
        loop_at_end(p->stream.loop, LOOP_STAGE_STREAM, &p->task);
    }
    if (events & UV_READABLE) {
        if (p->ended || (state(p) == STREAM_OPEN && p->paused)) {
            watch(p); /* only now that something came: most pauses, and most streams, end before */
        } else if (is_its_turn(p)) {
            (void)read_some(p);
        }
    }
}

static void plain_start(struct stream *stream)
{
    struct plain *p = plain_of(stream);

    if (state(p) == STREAM_NEW) {
        sm_move(&p->sm, STREAM_OPEN);
        watch(p);
        if (p->out.bytes > 0) {
            loop_at_end(stream->loop, LOOP_STAGE_STREAM, &p->task);
        }
    }
}

static void plain_pause(struct stream *stream)
{
    plain_of(stream)->paused = true;
}

static void plain_resume(struct stream *stream)
{
    struct plain *p = plain_of(stream);

    p->paused = false;
    if (state(p) == STREAM_OPEN) {
        watch(p);
    }
}

/* --- closing --- */

static void on_time_is_up(struct loop *loop, struct loop_timer *timer)
{
    struct plain *p = CONTAINER_OF(timer, struct plain, timer);

    if (state(p) == STREAM_LINGERING) {
        die(p, (enum err)p->reason, false);
    } else {
        die(p, EA_TIMEOUT, true);
    }
}

static void plain_close(struct stream *stream)
{
    struct plain *p = plain_of(stream);

    if (state(p) == STREAM_NEW || state(p) == STREAM_OPEN) {
        begin_close(p, EA_OK);
    }
}

static void plain_abort(struct stream *stream)
{
    die(plain_of(stream), EA_OK, true);
}

void plain_stream_share(struct stream *stream)
{
    plain_of(stream)->shares = true;
}

void plain_stream_drop(struct stream *stream)
{
    struct plain *p = plain_of(stream);

    sm_move(&p->sm, STREAM_DEAD);
    close_socket(p); /* at once: who comes over a limit must not add to it */
}

/* --- facts --- */

static bool plain_has_ended(const struct stream *stream)
{
    char byte;
    ssize_t n = recv(plain_of(stream)->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);

    return n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR);
}

static bool plain_has_more(const struct stream *stream)
{
    return plain_of(stream)->busy_reads == BUSY_READS;
}

static size_t plain_peer(const struct stream *stream, char *out, size_t cap)
{
    struct sockaddr_storage address = {.ss_family = AF_UNSPEC};
    socklen_t size = sizeof address;

    assert(cap > 0);
    if (getpeername(plain_of(stream)->fd, (struct sockaddr *)&address, &size) != 0) {
        address.ss_family = AF_UNSPEC;
    }
    return address_text((const struct sockaddr *)&address, out, cap);
}

static void plain_patience(struct stream *stream, int64_t ms)
{
    struct plain *p = plain_of(stream);
    unsigned timeout = (unsigned)ms;
    if (p->fd >= 0) { /* not for unix sockets, whose peers do not vanish */
        (void)setsockopt(p->fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout, sizeof timeout);
    }
}

static const struct stream_ops plain_ops = {
    .start = plain_start,
    .reserve = plain_reserve,
    .commit = plain_commit,
    .backlog = plain_backlog,
    .flush_later = plain_flush_later,
    .pause = plain_pause,
    .resume = plain_resume,
    .close = plain_close,
    .abort = plain_abort,
    .has_ended = plain_has_ended,
    .has_more = plain_has_more,
    .patience = plain_patience,
    .peer = plain_peer,
    .alpn = NULL,
    .expect_drain = plain_expect_drain,
    .tls = false,
};

_Static_assert(sizeof(struct plain) <= 320, "an idle connection costs little");

enum err plain_stream_new(struct stream **out, struct loop *loop, int fd, struct error *error)
{
    struct slab *slab = loop_stream_slab(loop, sizeof(struct plain));
    struct plain *p = slab_alloc(slab);
    int rc;

    *p = (struct plain){.stream = {.ops = &plain_ops, .loop = loop}, .fd = fd};
    rc = uv_poll_init(loop_uv(loop), &p->poll, fd);
    if (rc != 0) {
        slab_free(slab, p);
        (void)close(fd);
        *out = NULL;
        return error_set_errno(error, EA_IO, -rc, "cannot poll connection");
    }
    p->poll.data = p;
    p->task.run = run_task;
    p->timer.fire = on_time_is_up;
    sm_init(&p->sm, stream_states, STREAM_STATES, STREAM_NEW);
    *out = &p->stream;
    return EA_OK;
}
