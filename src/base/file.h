/*
 * Reads small files, such as tokens and the files in /proc. The caller owns the buffers. Any thread may
 * call these functions. Files are opened with O_NONBLOCK, so a named pipe cannot block an event loop.
 */
#pragma once

#include <stddef.h>
#include <sys/types.h>

/*
 * Reads at most `capacity` bytes from the start of a file with one read(2), and adds no terminator.
 * Returns the number of bytes read, or -1 with errno set. Does not allocate, and is async-signal-safe.
 */
ssize_t file_read_head(const char *path, void *out, size_t capacity);
