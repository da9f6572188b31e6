/*
 * Lets other processes wait for the exit of the process that opened the watch, although they are not its
 * parent. The watch is inherited by fork(), and continues to refer to that process after it calls exec. Any
 * thread can wait.
 */
#pragma once

#include "base/error.h"

struct exit_watch {
    int fd; /* Closed on exec. */
    bool is_pidfd;
};

/* Watches the calling process. Fails with EA_IO. */
enum err exit_watch_open(struct exit_watch *watch, struct error *error);

/* Returns true as soon as the process has exited, or false after `timeout_ms`. -1 means no timeout. */
bool exit_watch_wait(const struct exit_watch *watch, int timeout_ms);
