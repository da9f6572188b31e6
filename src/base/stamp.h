/*
 * Detects that a file has changed, including when it was replaced or a symbolic link to it was redirected. A
 * stamp is a plain value, and any thread may take one.
 */
#pragma once

#include <sys/stat.h>

struct stamp {
    dev_t device;
    ino_t inode;
    off_t bytes;
    struct timespec changed;
};

/* Returns the file's current stamp, or a zeroed stamp if `file` is NULL or cannot be found. */
struct stamp stamp_of(const char *file);

static inline bool stamp_equal(const struct stamp *a, const struct stamp *b)
{
    return a->device == b->device && a->inode == b->inode && a->bytes == b->bytes &&
           a->changed.tv_sec == b->changed.tv_sec && a->changed.tv_nsec == b->changed.tv_nsec;
}
