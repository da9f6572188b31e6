#include "config/file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define CHUNK_BYTES ((size_t)16 * 1024)

void config_file_format_path(const char *path, char out[CONFIG_SHOWN_PATH_BYTES])
{
    /* Keep the end of a long path, because it contains the file name. */
    struct str s = str_of(path);
    size_t capacity = CONFIG_SHOWN_PATH_BYTES - 4;
    if (s.n > capacity) {
        memset(out, '.', 3);
        str_escape(str_from(s.p + s.n - capacity, capacity), out + 3, CONFIG_SHOWN_PATH_BYTES - 3);
    } else {
        str_escape(s, out, CONFIG_SHOWN_PATH_BYTES);
    }
}

enum err config_file_read(const char *path, struct buf *out, struct error *error)
{
    char shown[CONFIG_SHOWN_PATH_BYTES];
    config_file_format_path(path, shown);
    enum err e = EA_OK;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return error_set_errno(error, errno == ENOENT ? EA_NOT_FOUND : EA_CONFIG, errno, "cannot read %s",
                               shown);
    }
    struct stat st;
    if (fstat(fd, &st) == 0 && S_ISDIR(st.st_mode)) {
        e = error_set_errno(error, EA_NOT_FOUND, EISDIR, "cannot read %s", shown);
        goto out;
    }
    for (;;) {
        ssize_t n = read(fd, buf_reserve(out, CHUNK_BYTES), CHUNK_BYTES);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            e = error_set_errno(error, EA_CONFIG, errno, "cannot read %s", shown);
            goto out;
        }
        if (n == 0) {
            break;
        }
        out->n += (size_t)n;
        if (out->n > CONFIG_FILE_BYTES_MAX) {
            e = error_set(error, EA_CONFIG, "%s is larger than %zu bytes", shown, CONFIG_FILE_BYTES_MAX);
            goto out;
        }
    }
out:
    close(fd);
    return e;
}

enum err config_file_read_utf8(const char *path, struct buf *out, struct error *error)
{
    enum err e = config_file_read(path, out, error);
    if (e != EA_OK || out->n == 0) {
        return e;
    }
    if (memchr(out->p, '\0', out->n) != NULL) {
        char shown[CONFIG_SHOWN_PATH_BYTES];
        config_file_format_path(path, shown);
        return error_set(error, EA_CONFIG, "%s contains a NUL byte, as UTF-16 does; save it as UTF-8", shown);
    }
    const struct str byte_order_mark = STR("\xef\xbb\xbf");
    char line_end = memchr(out->p, '\n', out->n) != NULL ? '\n' : '\r';
    size_t n = 0;
    for (size_t i = str_starts(buf_str(out), byte_order_mark) ? byte_order_mark.n : 0; i < out->n; i++) {
        if (!str_starts(str_from(out->p + i, out->n - i), STR("\r\n"))) {
            out->p[n++] = out->p[i] == line_end ? '\n' : out->p[i];
        }
    }
    out->n = n;
    return EA_OK;
}
