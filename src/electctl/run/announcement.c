#include "electctl/run/announcement.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/random.h"

/* The socket's queue is short, and the pause does not read it during a request. */
#define SEND_TIMEOUT_S 30

struct announcement_message {
    char value[ANNOUNCEMENT_VALUE_BYTES];
    struct announcement body;
};

/* Only the first half of the value becomes public. */
static socklen_t address_of(const char *value, struct sockaddr_un *address)
{
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    int n = snprintf(address->sun_path + 1, sizeof address->sun_path - 1, "electctl-pause-%.*s",
                     ANNOUNCEMENT_VALUE_BYTES / 2, value);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)n);
}

void announcement_send(struct election_name name, const char *candidate, bool is_finite)
{
    const char *value = getenv(ANNOUNCEMENT_VARIABLE);
    int fd = value != NULL && strlen(value) == ANNOUNCEMENT_VALUE_BYTES
                 ? socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0)
                 : -1;
    if (fd < 0) {
        return;
    }
    const struct timeval timeout = {.tv_sec = SEND_TIMEOUT_S};
    struct sockaddr_un address;
    socklen_t length = address_of(value, &address);
    struct announcement_message message;
    struct announcement *body = &message.body;
    memset(&message, 0, sizeof message);
    memcpy(message.value, value, sizeof message.value);
    (void)snprintf(body->kind, sizeof body->kind, "%.*s", STR_ARG(name.kind));
    (void)snprintf(body->election, sizeof body->election, "%.*s", STR_ARG(name.election));
    (void)snprintf(body->candidate, sizeof body->candidate, "%s", candidate);
    body->is_finite = is_finite;
    body->pid = getpid();
    body->parent = getppid();
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    (void)sendto(fd, &message, sizeof message, MSG_NOSIGNAL, (const struct sockaddr *)&address, length);
    (void)close(fd);
}

/* Each half has its own seed, so that the socket's name does not reveal the secret. */
static uint64_t random_half(void)
{
    struct rng rng;
    rng_seed_system(&rng);
    return rng_next(&rng);
}

bool announcement_listen(struct announcement_listener *listener)
{
    struct sockaddr_un address;
    (void)snprintf(listener->value, sizeof listener->value, "%016" PRIx64 "%016" PRIx64, random_half(),
                   random_half());
    socklen_t length = address_of(listener->value, &address);
    listener->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    return listener->fd >= 0 && bind(listener->fd, (const struct sockaddr *)&address, length) == 0;
}

bool announcement_receive(const struct announcement_listener *listener, struct announcement *out)
{
    struct announcement_message message;
    for (ssize_t n; (n = recv(listener->fd, &message, sizeof message, MSG_TRUNC)) >= 0;) {
        if (n == sizeof message && memcmp(message.value, listener->value, sizeof message.value) == 0) {
            *out = message.body;
            out->kind[KIND_BYTES_MAX] = out->election[NAME_BYTES_MAX] = out->candidate[NAME_BYTES_MAX] = '\0';
            return true;
        }
    }
    return false;
}
