#include "electctl/run/input.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/mem.h"

/* The relay's pipe holds one write, so that the kernel reports when the command has read all of it. */
#define CHUNK_BYTES     PIPE_BUF
#define BULK_BYTES      (256 << 10)
#define COPY_BYTES_MAX  ((size_t)1 << 20) /* the largest pipe that Linux allows by default */
#define SAVED_BYTES_MAX ((size_t)16 << 20)

static const char too_large[] = "the command has read more than 16 MiB from a pipe or socket";
static const char no_relay[] = "cannot create a pipe for it";

static void close_fd(int *fd)
{
    if (*fd >= 0) {
        (void)close(*fd);
    }
    *fd = -1;
}

/* --- choosing a method --- */

static int socket_option(int fd, int name)
{
    int value = 0;
    (void)getsockopt(fd, SOL_SOCKET, name, &value, &(socklen_t){sizeof value});
    return value;
}

static enum input_method choose_method(int fd, mode_t mode)
{
    if (S_ISREG(mode) || S_ISBLK(mode)) {
        return INPUT_REWIND;
    }
    if (S_ISFIFO(mode)) {
        /* A named pipe can get another writer at any time, so only the command can tell where its input ends. */
        struct statfs system;
        return fstatfs(fd, &system) == 0 && system.f_type != PIPEFS_MAGIC ? INPUT_UNREPEATABLE : INPUT_RELAY;
    }
    if (!S_ISSOCK(mode) || socket_option(fd, SO_ACCEPTCONN) != 0) {
        return INPUT_INHERIT;
    }
    /* A pipe would lose the boundaries of messages. */
    return socket_option(fd, SO_TYPE) == SOCK_STREAM ? INPUT_RELAY : INPUT_UNREPEATABLE;
}

void input_init(struct run_input *input, int source, bool may_restart)
{
    struct stat file;
    *input = (struct run_input){.source = source,
                                .fd = source,
                                .event_fd = -1,
                                .writer = -1,
                                .scratch = {-1, -1},
                                .holder = {-1, -1}};
    if (!may_restart || fstat(source, &file) != 0) {
        return;
    }
    input->method = choose_method(source, file.st_mode);
    input->is_socket = S_ISSOCK(file.st_mode);
    input->mode = file.st_mode & ACCESSPERMS;
    if (input->method == INPUT_UNREPEATABLE) {
        input->problem = input->is_socket ? "it is a socket for messages" : "it is a named pipe";
    } else if (input->method == INPUT_RELAY &&
               socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, input->holder) != 0) {
        input->problem = no_relay;
    }
}

/* --- the pipe of one attempt --- */

/* A descriptor in an unread message stays open for as long as any process has the receiving socket. */
static bool hold_writer(const struct run_input *input)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {.bytes = {0}};
    control.header = (struct cmsghdr){
        .cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(&control.header), &input->writer, sizeof(int));
    struct msghdr message = {.msg_iov = &(struct iovec){&(char){0}, 1},
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};
    return sendmsg(input->holder[0], &message, 0) == 1;
}

static void close_writer(struct run_input *input)
{
    if (input->writer >= 0) {
        (void)recv(input->holder[1], &(char){0}, 1, 0); /* discards the copy */
        close_fd(&input->writer);
    }
}

static void close_attempt_fd(struct run_input *input)
{
    close_writer(input);
    if (input->fd != input->source) {
        (void)close(input->fd);
        input->fd = input->source;
    }
}

/* Edge-triggered, because the source stays readable until the command has read its bytes. */
static bool watch(const struct run_input *input, int operation, int fd, uint32_t events)
{
    return epoll_ctl(input->event_fd, operation, fd, &(struct epoll_event){.events = events | EPOLLET}) == 0;
}

static bool open_pipe(struct run_input *input)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return false;
    }
    input->fd = ends[0];
    input->writer = ends[1];
    input->replayed = 0;
    (void)fchmod(input->fd, input->mode); /* for a command that changes its user and opens /dev/stdin */
    input->pipe_bytes = fcntl(input->writer, F_SETPIPE_SZ, CHUNK_BYTES);
    if (input->pipe_bytes < 0 || fcntl(input->writer, F_SETFL, O_NONBLOCK) != 0 ||
        !watch(input, EPOLL_CTL_ADD, input->writer, EPOLLOUT) || !hold_writer(input)) {
        close_attempt_fd(input);
        return false;
    }
    return true;
}

static size_t unread_bytes(const struct run_input *input)
{
    int n = 0;
    (void)ioctl(input->fd, FIONREAD, &n);
    return (size_t)n;
}

/* The kernel reports a read only if the pipe was full, so this first undoes an enlargement by the command. */
static bool is_drained(const struct run_input *input)
{
    if (fcntl(input->writer, F_GETPIPE_SZ) != input->pipe_bytes) {
        (void)fcntl(input->writer, F_SETPIPE_SZ, CHUNK_BYTES);
    }
    return unread_bytes(input) == 0;
}

/* --- relaying --- */

/* Like read(), but never blocks. O_NONBLOCK would also affect the other processes that have the source. */
static ssize_t read_source(const struct run_input *input, char *out, size_t n, bool consumes)
{
    if (input->is_socket) {
        return recv(input->source, out, n, consumes ? MSG_DONTWAIT : MSG_DONTWAIT | MSG_PEEK);
    }
    ssize_t copied = consumes ? splice(input->source, NULL, input->scratch[1], NULL, n, SPLICE_F_NONBLOCK)
                              : tee(input->source, input->scratch[1], n, SPLICE_F_NONBLOCK);
    return copied > 0 ? read(input->scratch[0], out, (size_t)copied) : copied;
}

/* Moves the `n` offered bytes that the command has read from the source to input->saved. */
static void consume(struct run_input *input, size_t n)
{
    char chunk[CHUNK_BYTES];
    input->offered = 0;
    if (n == 0) {
        return;
    }
    input->was_read = true;
    if (read_source(input, chunk, n, true) != (ssize_t)n) {
        input->problem = "another process has read from it";
    } else if (input->saved.n + n > SAVED_BYTES_MAX) {
        input->problem = too_large;
    }
    if (input->problem == NULL) {
        buf_add(&input->saved, chunk, n);
    } else {
        buf_fini(&input->saved);
    }
    input->replayed = input->saved.n;
}

/* The pipe is empty, so the write is complete or fails. Returns the number of bytes written. */
static size_t give(const struct run_input *input, const char *bytes, size_t n)
{
    ssize_t written = write(input->writer, bytes, n < CHUNK_BYTES ? n : CHUNK_BYTES);
    return written > 0 ? (size_t)written : 0;
}

/*
 * Once nothing is saved, speed matters more than an exact position in the source. A socket cannot be spliced without
 * blocking.
 */
static bool is_bulk(const struct run_input *input)
{
    return input->problem != NULL && !input->is_socket;
}

static void relay_in_bulk(struct run_input *input)
{
    if (input->pipe_bytes != BULK_BYTES) { /* only once, because it causes an event */
        (void)fcntl(input->writer, F_SETPIPE_SZ, BULK_BYTES);
        input->pipe_bytes = BULK_BYTES;
    }
    ssize_t n = splice(input->source, NULL, input->writer, NULL, BULK_BYTES, SPLICE_F_NONBLOCK);
    if (n == 0) {
        close_writer(input);
    } else if (n > 0) {
        /* This causes an event if the pipe still has space. */
        (void)watch(input, EPOLL_CTL_MOD, input->writer, EPOLLOUT);
    }
}

bool input_relay(struct run_input *input)
{
    struct epoll_event events[2];
    char chunk[CHUNK_BYTES];
    if (input->event_fd < 0) {
        return true;
    }
    (void)epoll_wait(input->event_fd, events, ARRAY_LENGTH(events), 0);
    if (input->writer < 0 || (!is_bulk(input) && !is_drained(input))) {
        return true;
    }
    consume(input, input->offered);
    if (is_bulk(input)) {
        relay_in_bulk(input);
        return true;
    }
    if (input->replayed < input->saved.n) {
        input->replayed += give(input, input->saved.p + input->replayed, input->saved.n - input->replayed);
        return true;
    }
    ssize_t n = read_source(input, chunk, sizeof chunk, false);
    if (n > 0) {
        input->offered = give(input, chunk, (size_t)n);
    } else if (n < 0 && errno == EAGAIN) {
        return true;
    } else if (n < 0 && input->was_read) {
        /* A pipe cannot pass on the error, and closing it would report the input as complete. */
        input->problem = "its connection has failed";
        close_fd(&input->event_fd);
        return false;
    } else {
        close_writer(input);
    }
    return true;
}

/* --- an input that is complete --- */

static bool has_ended(const struct run_input *input)
{
    struct pollfd source = {.fd = input->source, .events = POLLRDHUP};
    return poll(&source, 1, 0) == 1 && (source.revents & POLLERR) == 0;
}

/* If the source has ended, saves the rest of it without consuming it. The input then needs no relay. */
static bool save_rest(struct run_input *input)
{
    int n = 0;
    if (!has_ended(input) || ioctl(input->source, FIONREAD, &n) != 0 ||
        input->saved.n + (size_t)n > COPY_BYTES_MAX) {
        return false;
    }
    if (!input->is_socket) {
        (void)fcntl(input->scratch[1], F_SETPIPE_SZ, fcntl(input->source, F_GETPIPE_SZ));
    }
    char *rest = mem_alloc((size_t)n + 1);
    bool is_saved = n == 0 || read_source(input, rest, (size_t)n, false) == n;
    if (is_saved) {
        buf_add(&input->saved, rest, (size_t)n);
        input->method = INPUT_COPY;
        close_fd(&input->event_fd);
    }
    mem_free(rest);
    return is_saved;
}

/* The copy is a pipe, because a command may read its input only if it is one. */
static bool open_copy(struct run_input *input)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return false;
    }
    input->fd = ends[0];
    size_t n = input->saved.n;
    (void)fchmod(input->fd, input->mode);
    bool is_written = n == 0 || (fcntl(ends[1], F_SETPIPE_SZ, (int)n) >= 0 &&
                                 write(ends[1], input->saved.p, n) == (ssize_t)n);
    (void)close(ends[1]);
    return is_written;
}

/*
 * The offset of the source may be shared with a caller that is still reading, as in a loop that starts electctl in
 * the background. It is moved only if this user cannot open the file.
 */
static bool reopen_file(struct run_input *input)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", input->source);
    int fd = open(path, (fcntl(input->source, F_GETFL) & O_ACCMODE) | O_CLOEXEC);
    input->fd = fd >= 0 ? fd : input->source;
    return lseek(input->fd, input->start, SEEK_SET) >= 0;
}

/* --- attempts --- */

void input_begin(struct run_input *input)
{
    if (input->has_begun || input->problem != NULL) {
        return;
    }
    input->has_begun = true;
    if (input->method == INPUT_REWIND) {
        input->start = lseek(input->source, 0, SEEK_CUR);
    } else if (input->method == INPUT_RELAY) {
        input->event_fd = epoll_create1(EPOLL_CLOEXEC);
        if (!watch(input, EPOLL_CTL_ADD, input->source, EPOLLIN) ||
            pipe2(input->scratch, O_CLOEXEC | O_NONBLOCK) != 0 || (!save_rest(input) && !open_pipe(input))) {
            input->problem = no_relay;
        }
    }
}

void input_end(struct run_input *input)
{
    size_t unread = input->offered > 0 ? unread_bytes(input) : 0;
    consume(input, unread < input->offered ? input->offered - unread : 0);
    close_attempt_fd(input);
}

bool input_repeat(struct run_input *input)
{
    if (input->problem != NULL) {
        return false;
    }
    if (input->method == INPUT_RELAY && !save_rest(input) && !open_pipe(input)) {
        input->problem = no_relay;
    } else if (input->method == INPUT_COPY && !open_copy(input)) {
        input->problem = "cannot create a copy of it";
    } else if (input->method == INPUT_REWIND && !reopen_file(input)) {
        input->problem = "the file cannot be rewound";
    }
    return input->problem == NULL;
}

void input_fini(struct run_input *input)
{
    close_fd(&input->event_fd);
    close_fd(&input->writer);
    close_attempt_fd(input);
    for (int i = 0; i < 2; i++) {
        close_fd(&input->scratch[i]);
        close_fd(&input->holder[i]);
    }
    buf_fini(&input->saved);
}
