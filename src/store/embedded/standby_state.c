/*
 * Stores the agent's standby state and the store ID. Each is a one-line file beside the database, and is
 * replaced atomically. The writes block the event loop, which is acceptable because they happen only at the
 * first start or on an operator's request.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "store/embedded/internal.h"

#define FILE_MODE 0640

struct state_file_paths {
    char directory[PATH_MAX];
    char file[PATH_MAX + 16];
    char new_path[PATH_MAX + 16];
};

static void build_paths(struct state_file_paths *paths, const char *database, const char *file)
{
    const char *slash = strrchr(database, '/');
    size_t n = slash != NULL ? (size_t)(slash - database) : 0;
    (void)snprintf(paths->directory, sizeof paths->directory, "%.*s", (int)n, database);
    (void)snprintf(paths->file, sizeof paths->file, "%s/%s", paths->directory, file);
    (void)snprintf(paths->new_path, sizeof paths->new_path, "%s/%s.new", paths->directory, file);
}

static bool write_line(const char *path, const char *text)
{
    char line[STORE_STANDBY_STATE_BYTES + 1];
    int n = snprintf(line, sizeof line, "%s\n", text);
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
    bool ok = fd >= 0 && write(fd, line, (size_t)n) == n && fsync(fd) == 0;
    int errnum = errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    errno = errnum;
    return ok;
}

static bool replace_file(const struct state_file_paths *paths, const char *text)
{
    return write_line(paths->new_path, text) && rename(paths->new_path, paths->file) == 0 &&
           file_sync_directory(paths->directory);
}

/*
 * Reads the file's first line. A missing file yields an empty text. Returns false on failure, with errno set.
 */
static bool read_line(const char *path, char text[STORE_STANDBY_STATE_BYTES])
{
    char line[STORE_STANDBY_STATE_BYTES + 1] = "";
    if (file_read_head(path, line, sizeof line - 1) < 0) {
        text[0] = '\0';
        return errno == ENOENT;
    }
    line[strcspn(line, "\r\n")] = '\0';
    (void)snprintf(text, STORE_STANDBY_STATE_BYTES, "%.*s", STORE_STANDBY_STATE_BYTES - 1, line);
    return true;
}

void embedded_standby_state(struct store *store, struct standby_state_request *standby_state)
{
    struct embedded *self = CONTAINER_OF(store, struct embedded, store);
    struct state_file_paths paths = {.file = ""};
    bool ok = true;
    if (self->writer == NULL) {
        memcpy(standby_state->write ? self->standby_state : standby_state->text,
               standby_state->write ? standby_state->text : self->standby_state, STORE_STANDBY_STATE_BYTES);
    } else {
        build_paths(&paths, self->startup.path, "status");
        ok = standby_state->write ? replace_file(&paths, standby_state->text)
                                  : read_line(paths.file, standby_state->text);
    }
    standby_state->err = ok ? EA_OK : EA_UNAVAILABLE;
    if (!ok) {
        (void)snprintf(standby_state->reason, sizeof standby_state->reason, "%.400s: %.80s", paths.file,
                       strerror(errno));
    }
    standby_state->done(standby_state);
}

void embedded_load_id(struct embedded *self)
{
    struct state_file_paths paths;
    char text[STORE_STANDBY_STATE_BYTES];
    store_id_generate(self->id);
    if (self->writer == NULL) {
        return;
    }
    build_paths(&paths, self->startup.path, "id");
    if (read_line(paths.file, text) && !store_id_parse(str_of(text), self->id) &&
        !replace_file(&paths, self->id)) {
        (void)unlink(paths.new_path);
    }
}
