/* What tells one version of a file from the next: also where it was replaced, or a link to it was changed. */
#pragma once

#include <stdbool.h>
#include <sys/stat.h>

struct stamp {
    dev_t device;
    ino_t inode;
    off_t bytes;
    struct timespec changed;
};

/* As the file is now; zeroes if it can't be found, or `file` is NULL. */
struct stamp stamp_of(const char *file);

static inline bool stamp_equal(const struct stamp *a, const struct stamp *b)
{
    return a->device == b->device && a->inode == b->inode && a->bytes == b->bytes &&
           a->changed.tv_sec == b->changed.tv_sec && a->changed.tv_nsec == b->changed.tv_nsec;
}
