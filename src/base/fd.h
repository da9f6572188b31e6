/*
 * Helpers for file descriptors. They do not allocate, and are safe on any thread and in signal handlers.
 *
 * If a process starts with stdin, stdout or stderr closed, the next socket or file that it opens gets
 * descriptor 0, 1 or 2. Log output could then be written to a connection or a database file. libuv also
 * aborts when it closes such a descriptor. fd_hold_standard() and fd_above_standard() prevent both problems.
 */
#pragma once

#include <stddef.h>

/*
 * Opens /dev/null on each closed descriptor from 0 to 2, and returns a bit mask of those descriptors. A
 * program calls this first.
 */
unsigned fd_hold_standard(void);

/*
 * Closes the descriptors that fd_hold_standard() opened. A library uses this to leave its host process
 * unchanged.
 */
void fd_release_standard(unsigned held);

/*
 * If `fd` is 0, 1 or 2, duplicates it to a higher number with close-on-exec, closes `fd`, and returns the
 * duplicate. Any other value, including a negative one, is returned unchanged.
 */
int fd_above_standard(int fd);

/*
 * Writes `n` bytes to a pipe, terminal or socket. Whenever `fd` is not writable, waits up to `timeout_ms` for
 * it to become writable. Returns true if all bytes were written. A write of up to PIPE_BUF bytes to a pipe is
 * atomic. The caller must handle SIGPIPE.
 */
bool fd_write_timeout(int fd, const void *p, size_t n, int timeout_ms);
