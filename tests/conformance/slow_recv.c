/*
 * A preloaded library that imitates a shortage of CPU time. While the file that ELECTION_TEST_SLOW_RECV names
 * exists, the process pauses between learning that a socket is readable and reading from it.
 */
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define PAUSE_NS 150000000

__attribute__((visibility("default"))) ssize_t recv(int fd, void *buf, size_t n, int flags)
{
    const char *path = getenv("ELECTION_TEST_SLOW_RECV");
    if (path != NULL && access(path, F_OK) == 0) {
        (void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
    }
    return recvfrom(fd, buf, n, flags, NULL, NULL);
}
