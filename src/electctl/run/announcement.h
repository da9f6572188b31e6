/*
 * Tells an `electctl pause` that a candidate belongs to its command. The pause listens on an abstract socket, and passes
 * its name to the command in ANNOUNCEMENT_VARIABLE. The variable also contains a secret, because any local user can
 * reach such a socket. Main thread only.
 */
#pragma once

#include <sys/types.h>

#include "core/names.h"

#define ANNOUNCEMENT_VARIABLE "ELECTION_PAUSE"

struct announcement {
    char kind[KIND_BYTES_MAX + 1];
    char election[NAME_BYTES_MAX + 1];
    char candidate[NAME_BYTES_MAX + 1];
    bool is_finite; /* with --once, --once-per or --schedule */
    pid_t pid;
    pid_t parent;
};

/* Call before the first campaign. Does nothing outside a pause, or after it has ended. */
void announcement_send(struct election_name name, const char *candidate, bool is_finite);

#define ANNOUNCEMENT_VALUE_BYTES 32

struct announcement_listener {
    int fd;
    char value[ANNOUNCEMENT_VALUE_BYTES + 1]; /* of the variable */
};

/* Returns false and sets errno on failure. The caller closes listener->fd, unless it is -1. */
bool announcement_listen(struct announcement_listener *listener);

/* Returns false if no announcement is waiting. Never blocks. */
bool announcement_receive(const struct announcement_listener *listener, struct announcement *out);
