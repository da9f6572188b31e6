#include "base/stamp.h"

#include <stddef.h>

struct stamp stamp_of(const char *file)
{
    struct stat now;
    if (file == NULL || stat(file, &now) != 0) {
        return (struct stamp){0};
    }
    /* Use ctime rather than mtime, because it also changes when chmod or chown makes the file readable. */
    return (struct stamp){now.st_dev, now.st_ino, now.st_size, now.st_ctim};
}
