/*
 * A preloaded library that makes name lookups and fork() fail. Files in the working directory control it:
 *
 *   NAME.test   "MS ADDRESS": a lookup of that name takes this long. Without an address, it then fails.
 *               "MS?": it fails with "no such name", as it does in an outage if a module follows dns in
 *               nsswitch.conf.
 *   no-fork     fork() fails, as it does at the process limit.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

EXPORTED int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                         struct addrinfo **pai)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (name == NULL || strstr(name, ".test") == NULL || (req != NULL && (req->ai_flags & AI_NUMERICHOST))) {
        return real(name, service, req, pai);
    }
    char text[64] = "";
    char *rest;
    int fd = open(name, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)!read(fd, text, sizeof text - 1);
        (void)close(fd);
    }
    (void)poll(NULL, 0, (int)strtol(text, &rest, 10));
    return rest[0] == ' ' ? real(rest + 1, service, req, pai) : rest[0] == '?' ? EAI_NONAME : EAI_AGAIN;
}

EXPORTED pid_t fork(void)
{
    pid_t (*real)(void);
    *(void **)&real = dlsym(RTLD_NEXT, "fork");
    if (access("no-fork", F_OK) == 0) {
        errno = EAGAIN;
        return -1;
    }
    return real();
}
