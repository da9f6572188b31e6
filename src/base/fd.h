/*
 * File descriptors of the process. Signal-safe.
 *
 * 0 to 2 are the standard streams. In a process that was started without one, the next socket or file gets its number:
 * then what is printed goes into a connection or a database, and libuv, which takes such a number for a mistake, ends
 * the program when it closes it.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* For a program, first thing: opens /dev/null on each of 0 to 2 that is free. Returns which (a bit each). */
unsigned fd_hold_standard(void);

/* For a library, whose process may want them free: closes them again. */
void fd_release_standard(unsigned held);

/* For a library: `fd` itself, or the same file under a number above 2 (close-on-exec), and `fd` closed. An error (below 0)
 * passes through. */
int fd_above_standard(int fd);

/*
 * Writes to a pipe, a terminal or a socket that may be full, and waits at most so long for whoever reads it. False if not
 * all was taken. Pipes take at most PIPE_BUF bytes whole or not at all. SIGPIPE is the caller's.
 */
bool fd_offer(int fd, const void *p, size_t n, int timeout_ms);
