#include "base/notify.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/str.h"

/*
 * Parses NOTIFY_SOCKET, which is a path or, with a leading '@', an abstract socket name. Returns the length
 * of the address, or 0 if there is none.
 */
static socklen_t address_of(struct sockaddr_un *address)
{
    const char *path = getenv("NOTIFY_SOCKET");
    size_t n = path != NULL ? strlen(path) : 0;
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    if (n == 0 || n >= sizeof address->sun_path || (path[0] != '/' && path[0] != '@')) {
        return 0;
    }
    memcpy(address->sun_path, path, n);
    address->sun_path[0] = path[0] == '@' ? '\0' : path[0];
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + n);
}

bool notify_send(const char *state, int timeout_ms)
{
    struct sockaddr_un address;
    const struct timeval timeout = {.tv_sec = timeout_ms / 1000,
                                    .tv_usec = (suseconds_t)(timeout_ms % 1000) * 1000};
    socklen_t size = address_of(&address);
    int fd = size > 0 ? socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
    if (fd < 0) {
        return false;
    }
    int flags = MSG_NOSIGNAL;
    if (timeout_ms == 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0) {
        flags |= MSG_DONTWAIT;
    }
    bool sent = sendto(fd, state, strlen(state), flags, (const struct sockaddr *)&address, size) >= 0;
    (void)close(fd);
    return sent;
}

int64_t notify_watchdog_us(void)
{
    const char *period = getenv("WATCHDOG_USEC");
    const char *watched_pid = getenv("WATCHDOG_PID");
    int64_t us = 0;
    int64_t pid = 0;
    if (period == NULL || !str_to_i64(str_of(period), &us) || us < 0) {
        return 0;
    }
    return watched_pid == NULL || (str_to_i64(str_of(watched_pid), &pid) && (pid == 0 || pid == getpid()))
               ? us
               : 0;
}
