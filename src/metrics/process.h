/* Reads the resource usage of this process into the caller's struct. Any thread can call these functions. */
#pragma once

#include <stdint.h>

struct process_stats {
    int64_t cpu_us;
    /* The following values are negative if they could not be read. */
    int64_t resident_bytes;
    int64_t open_fds;
    int64_t max_fds; /* INT64_MAX if there is no limit. */
};

void process_read(struct process_stats *out);

/*
 * Counts open file descriptors by listing a directory such as /proc/self/fd, excluding the descriptor used to
 * read it. Needed before Linux 6.2, where stat() does not report the count. Returns a negative value on
 * failure.
 */
int64_t process_list_fds(const char *directory);
