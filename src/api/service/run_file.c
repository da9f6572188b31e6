#include "api/service/run_file.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/str.h"

#define HEADER_BYTES 8

static enum err failure(void)
{
    return errno == ENOENT || errno == ESRCH   ? EA_NOT_FOUND
           : errno == EACCES || errno == EPERM ? EA_DENIED
                                               : EA_IO;
}

static bool take_number(struct str *rest, uint64_t *number)
{
    struct str digits;
    return str_split(rest, ':', &digits) && str_to_u64(digits, number);
}

static enum err open_file(const char *reference, int *fd)
{
    struct str rest = str_of(reference);
    size_t n = rest.n;
    uint64_t pid, descriptor;
    if (!take_number(&rest, &pid) || !take_number(&rest, &descriptor)) {
        return EA_NOT_FOUND;
    }
    char path[64];
    (void)snprintf(path, sizeof path, "/proc/%" PRIu64 "/fd/%" PRIu64, pid, descriptor);
    /* The number may now belong to a pipe or a device, on which open() has effects. O_PATH has none. */
    int handle = open(path, O_PATH | O_CLOEXEC);
    if (handle < 0) {
        return failure();
    }
    struct stat status;
    enum err err = EA_NOT_FOUND;
    if (fstat(handle, &status) == 0 && S_ISREG(status.st_mode) && status.st_nlink == 0 &&
        ((size_t)status.st_size == HEADER_BYTES + n || (size_t)status.st_size == HEADER_BYTES + n + 1)) {
        (void)snprintf(path, sizeof path, "/proc/self/fd/%d", handle);
        *fd = open(path, O_RDWR | O_CLOEXEC);
        err = *fd >= 0 ? EA_OK : failure();
    }
    (void)close(handle);
    char text[RUN_FILE_REFERENCE_BYTES];
    if (err == EA_OK &&
        (pread(*fd, text, n, HEADER_BYTES) != (ssize_t)n || memcmp(text, reference, n) != 0)) {
        (void)close(*fd);
        err = EA_NOT_FOUND;
    }
    return err;
}

enum err run_file_check(const char *reference)
{
    int fd = -1;
    enum err err = open_file(reference, &fd);
    if (err == EA_OK) {
        (void)close(fd);
    }
    return err;
}

bool run_file_has_returned(const char *reference)
{
    int fd = -1;
    if (open_file(reference, &fd) != EA_OK) {
        return false;
    }
    bool has_returned = lseek(fd, 0, SEEK_END) > (off_t)(HEADER_BYTES + strlen(reference));
    (void)close(fd);
    return has_returned;
}

uint64_t run_file_pid(const char *reference)
{
    struct str rest = str_of(reference);
    uint64_t pid;
    return take_number(&rest, &pid) ? pid : 0;
}

void run_file_set_validity(const char *reference, int64_t validity_ms)
{
    int fd = -1;
    if (open_file(reference, &fd) == EA_OK) {
        uint64_t value = htobe64((uint64_t)validity_ms);
        (void)!pwrite(fd, &value, sizeof value, 0);
        (void)close(fd);
    }
}
