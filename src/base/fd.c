#include "base/fd.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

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

/* Like write(2), but fails with EAGAIN if `fd` does not become writable within the timeout. */
static ssize_t write_once(int fd, mode_t mode, const void *p, size_t n, int timeout_ms)
{
    struct pollfd writable = {.fd = fd, .events = POLLOUT};
    struct iovec bytes = {(void *)p, n};
    if (S_ISREG(mode)) {
        return write(fd, p, n);
    }
    if (poll(&writable, 1, timeout_ms) <= 0) {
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
    return write(fd, p, n);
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
