/*
 * Helpers for file descriptors. They do not allocate, and are safe on any thread and in signal handlers.
 *
 * If a process starts with stdin, stdout or stderr closed, the next socket or file receives that descriptor
 * number. Log output would then go into a connection or a database, and libuv aborts when it closes a
 * descriptor below 3. The first three functions prevent this.
 */
#pragma once

#include <stdbool.h>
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
 * Returns `fd` if it is above 2. Otherwise duplicates it to a higher number (close-on-exec), closes `fd` and
 * returns the duplicate. A negative `fd` is returned unchanged.
 */
int fd_above_standard(int fd);

/*
 * Writes to a pipe, terminal or socket, waiting at most `timeout_ms` each time that it is full. Returns false
 * if not all bytes were written. A write of up to PIPE_BUF bytes to a pipe is atomic. The caller must handle
 * SIGPIPE.
 */
bool fd_write_timeout(int fd, const void *p, size_t n, int timeout_ms);
