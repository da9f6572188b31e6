/*
 * A preloaded library that records what a program has synced, so that harness/volatile_disk.py can simulate a power
 * failure. ELECTION_TEST_DISK names a directory with these files:
 *
 *   INODE     the content of a file at its last sync; for a directory, one line "INODE NAME" for each entry
 *   boot_id   replaces the kernel's boot ID
 *   hang      blocks every sync for as long as it exists
 *   delay     the milliseconds that each sync takes, if it exists
 *   syncs     grows by one byte with each sync
 */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

static void require(bool condition)
{
    if (!condition) {
        perror("volatile_disk");
        abort();
    }
}

static const char *path_of(char out[PATH_MAX], const char *name)
{
    (void)snprintf(out, PATH_MAX, "%s/%s", getenv("ELECTION_TEST_DISK"), name);
    return out;
}

static const char *numbered_path(char out[PATH_MAX], const char *prefix, uint64_t number)
{
    char name[64];
    (void)snprintf(name, sizeof name, "%s%llu", prefix, (unsigned long long)number);
    return path_of(out, name);
}

static int open_file(const char *path, int flags)
{
    int fd = (int)syscall(SYS_openat, AT_FDCWD, path, flags | O_CLOEXEC, 0600);
    require(fd >= 0);
    return fd;
}

static void begin_sync(void)
{
    char path[PATH_MAX];
    while (access(path_of(path, "hang"), F_OK) == 0) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    if (access(path_of(path, "delay"), F_OK) == 0) {
        char ms[16] = "";
        int delay = open_file(path, O_RDONLY);
        require(read(delay, ms, sizeof ms - 1) >= 0 && close(delay) == 0);
        (void)usleep((useconds_t)strtoul(ms, NULL, 10) * 1000);
    }
    int fd = open_file(path_of(path, "syncs"), O_WRONLY | O_APPEND | O_CREAT);
    require(write(fd, ".", 1) == 1 && close(fd) == 0);
}

static void copy_entries(const char *from, int to)
{
    DIR *directory = opendir(from);
    require(directory != NULL);
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        require(dprintf(to, "%llu %s\n", (unsigned long long)entry->d_ino, entry->d_name) > 0);
    }
    (void)closedir(directory);
}

static void copy_content(const char *from, int to)
{
    int fd = open_file(from, O_RDONLY);
    for (ssize_t n; (n = sendfile(to, fd, NULL, INT_MAX)) != 0;) {
        require(n > 0);
    }
    (void)close(fd);
}

EXPORT int fsync(int fd)
{
    char self[64];
    char draft[PATH_MAX];
    char path[PATH_MAX];
    struct stat info;
    begin_sync();
    require(fstat(fd, &info) == 0);
    (void)snprintf(self, sizeof self, "/proc/self/fd/%d", fd);
    int copy = open_file(numbered_path(draft, "draft-", (uint64_t)gettid()), O_WRONLY | O_CREAT | O_TRUNC);
    if (S_ISDIR(info.st_mode)) {
        copy_entries(self, copy);
    } else {
        /* The link keeps the file system from reusing the inode number. */
        (void)!linkat(AT_FDCWD, self, AT_FDCWD, numbered_path(path, "link-", info.st_ino), AT_SYMLINK_FOLLOW);
        copy_content(self, copy);
    }
    require(close(copy) == 0 && rename(draft, numbered_path(path, "", info.st_ino)) == 0);
    return 0;
}

EXPORT int fdatasync(int fildes)
{
    return fsync(fildes);
}

/* LMDB writes its meta pages through a descriptor with O_DSYNC, which syncs only those bytes. */
EXPORT ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    char path[PATH_MAX];
    struct stat info;
    if ((fcntl(fd, F_GETFL) & O_DSYNC) != 0 && fstat(fd, &info) == 0) {
        begin_sync();
        int copy = open_file(numbered_path(path, "", info.st_ino), O_WRONLY | O_CREAT);
        require(syscall(SYS_pwrite64, copy, buf, n, offset) == (long)n && close(copy) == 0);
    }
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}

EXPORT ssize_t pwrite64(int fd, const void *buf, size_t n, off64_t offset)
{
    return pwrite(fd, buf, n, offset);
}

EXPORT int open64(const char *file, int oflag, ...)
{
    char path[PATH_MAX];
    va_list arguments;
    va_start(arguments, oflag);
    mode_t mode = (oflag & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    bool is_boot_id = strcmp(file, "/proc/sys/kernel/random/boot_id") == 0;
    return (int)syscall(SYS_openat, AT_FDCWD, is_boot_id ? path_of(path, "boot_id") : file, oflag, mode);
}
