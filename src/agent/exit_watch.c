#include "agent/exit_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define POLL_MS 50

/* The positions of two fields of /proc/PID/stat, counted from the end of the command name. */
#define STATE_FIELD   1
#define THREADS_FIELD 18

enum err exit_watch_open(struct exit_watch *watch, struct error *error)
{
    watch->fd = (int)syscall(SYS_pidfd_open, getpid(), 0);
    watch->is_pidfd = watch->fd >= 0;
    if (!watch->is_pidfd) { /* Kernels before 5.3 and some container sandboxes lack the call. */
        watch->fd = open("/proc/self/stat", O_RDONLY | O_CLOEXEC);
    }
    return watch->fd >= 0 ? EA_OK
                          : error_set_errno(error, EA_IO, errno,
                                            "cannot watch the command without pidfd_open() or /proc");
}

/*
 * A zombie counts as exited, because its parent may read our stderr to the end before it reaps the zombie. A
 * process whose main thread alone has exited also has the state Z, but has several threads.
 */
static bool has_exited(int stat_fd)
{
    char text[1024];
    ssize_t n = pread(stat_fd, text, sizeof text, 0);
    const char *name_end = n > 0 ? memrchr(text, ')', (size_t)n) : NULL;
    if (name_end == NULL) {
        return n == 0 || errno == ESRCH || errno == ENOENT;
    }
    struct str rest = str_from(name_end, (size_t)(text + n - name_end));
    struct str field;
    for (int i = 0; i <= THREADS_FIELD && str_split(&rest, ' ', &field); i++) {
        if (i == STATE_FIELD && !str_eq(field, STR("Z")) && !str_eq(field, STR("X"))) {
            return false;
        }
        if (i == THREADS_FIELD) {
            return str_eq(field, STR("0")) || str_eq(field, STR("1"));
        }
    }
    return false;
}

bool exit_watch_wait(const struct exit_watch *watch, int timeout_ms)
{
    if (watch->is_pidfd) {
        int ready;
        do {
            ready = poll(&(struct pollfd){.fd = watch->fd, .events = POLLIN}, 1, timeout_ms);
        } while (ready < 0);
        return ready > 0;
    }
    for (int left_ms = timeout_ms; !has_exited(watch->fd); left_ms -= timeout_ms < 0 ? 0 : POLL_MS) {
        if (timeout_ms >= 0 && left_ms <= 0) {
            return false;
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    return true;
}
