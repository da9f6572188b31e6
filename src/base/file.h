/*
 * Reads small files, such as tokens and the files in /proc, and writes files durably. The caller owns the
 * buffers. Any thread may call these functions.
 */
#pragma once

#include <stddef.h>
#include <sys/types.h>

/*
 * Reads at most `capacity` bytes from the start of a file with one read(2), and adds no terminator.
 * Returns the number of bytes read, or -1 with errno set. Does not allocate, and is async-signal-safe.
 * A named pipe cannot block it.
 */
ssize_t file_read_head(const char *path, void *out, size_t capacity);

/* These two functions block. They return false, with errno set, on failure. */
bool file_write_all(int fd, const void *p, size_t n);
/* Makes the creation or renaming of the directory's files survive a power failure. */
bool file_sync_directory(const char *path);
