#include "base/fd.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/str.h"

#define TERMINAL_PIECE_BYTES 256 /* A Linux terminal that is writable has room for this much. */
#define TERMINAL_ATTEMPTS    16

unsigned fd_hold_standard(void)
{
    unsigned held = 0;
    for (;;) {
        int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
        if (fd < 0 || fd > STDERR_FILENO) {
            if (fd >= 0) {
                (void)close(fd);
            }
            return held;
        }
        held |= 1U << fd;
    }
}

void fd_release_standard(unsigned held)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if ((held & 1U << fd) != 0) {
            (void)close(fd);
        }
    }
}

int fd_above_standard(int fd)
{
    if (fd < 0 || fd > STDERR_FILENO) {
        return fd;
    }
    int moved = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    int errnum = errno;
    (void)close(fd);
    errno = errnum;
    return moved;
}

static bool wait_until_writable(int fd, int timeout_ms)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, timeout_ms) > 0;
}

/*
 * Returns a nonblocking descriptor of the same terminal, or -1. That requires /proc, a free descriptor and
 * permission to open the terminal. Opening the master side of a pseudoterminal would create a new one.
 */
static int reopen_terminal(int fd)
{
    char path[40] = "/proc/self/fd/";
    unsigned number;
    (void)str_from_u64((uint64_t)fd, path + strlen(path));
    bool is_master = ioctl(fd, TIOCGPTN, &number) == 0;
    return is_master ? -1 : open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

/* A writable terminal can have too little room for the whole text, and does not support RWF_NOWAIT. */
static ssize_t write_terminal(int fd, const char *p, size_t n, int timeout_ms)
{
    int own = reopen_terminal(fd);
    if (own < 0) {
        /* The kernel checks for room again before each line ending, so that is written separately. */
        n = n < TERMINAL_PIECE_BYTES ? n : TERMINAL_PIECE_BYTES;
        const char *end = memchr(p, '\n', n);
        return write(fd, p, end == NULL ? n : end == p ? 1 : (size_t)(end - p));
    }
    ssize_t written = write(own, p, n);
    /* A nonblocking write also fails while another process is writing. */
    for (int i = 1; i < TERMINAL_ATTEMPTS && written < 0 && wait_until_writable(own, timeout_ms); i++) {
        written = write(own, p, n);
    }
    int errnum = errno;
    (void)close(own);
    errno = errnum;
    return written;
}

/* Like write(2), but fails with EAGAIN if `fd` does not become writable within the timeout. */
static ssize_t write_once(int fd, mode_t mode, const void *p, size_t n, int timeout_ms)
{
    struct iovec bytes = {(void *)p, n};
    if (S_ISREG(mode)) {
        return write(fd, p, n);
    }
    if (!wait_until_writable(fd, timeout_ms)) {
        errno = EAGAIN;
        return -1;
    }
    if (S_ISSOCK(mode)) {
        return send(fd, p, n, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    if (S_ISFIFO(mode)) {
        /*
         * Another process may fill the pipe after poll() returns. RWF_NOWAIT keeps the write from blocking in
         * that case. O_NONBLOCK is unsuitable, because it would affect every process that shares the pipe. If
         * the kernel is too old to support RWF_NOWAIT on pipes, fall back to write().
         */
        ssize_t written = pwritev2(fd, &bytes, 1, -1, RWF_NOWAIT);
        if (written >= 0 || (errno != EOPNOTSUPP && errno != ENOSYS && errno != EINVAL)) {
            return written;
        }
    }
    return S_ISCHR(mode) && isatty(fd) ? write_terminal(fd, p, n, timeout_ms) : write(fd, p, n);
}

bool fd_write_timeout(int fd, const void *p, size_t n, int timeout_ms)
{
    struct stat file;
    const char *at = p;
    if (fstat(fd, &file) != 0) {
        return false;
    }
    while (n > 0) {
        ssize_t written = write_once(fd, file.st_mode, at, n, timeout_ms);
        if (written < 0 && errno == EINTR) {
            continue;
        }
        if (written <= 0) {
            return false;
        }
        at += written;
        n -= (size_t)written;
    }
    return true;
}
