#include "store/embedded/startup.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <lmdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/file.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "store/embedded/reader.h"

#define LOAD_BYTES     ((size_t)4 * 1024 * 1024) /* how many bytes of records are copied in one transaction */
#define DIRECTORY_MODE 0700
#define FILE_MODE      0600
#define MAP_FACTOR     4

/* --- the directory and its lock --- */

static enum err directory_error(struct error *error, int errnum, const char *action, const char *directory)
{
    const char *advice = "";
    enum err err = EA_CONFIG;
    switch (errnum) {
    case EMFILE:
    case ENFILE:
    case ENOMEM:
    case ENOSPC:
    case EDQUOT:
    case EIO:
        err = EA_IO;
        break;
    case EACCES:
    case EPERM:
        advice = "; make it writable by the agent's user, or set embedded.path to another directory";
        break;
    case EROFS:
        advice = "; set embedded.path to a writable directory, such as a mounted volume";
        break;
    case ENOENT:
    case ENOTDIR:
        advice = "; create its parent directory first";
        break;
    default:
        break;
    }
    char message[128];
    return error_set(error, err, "cannot %s %s: %s%s", action, directory,
                     strerror_r(errnum, message, sizeof message), advice);
}

static enum err make_directory(const char *directory, struct error *error)
{
    struct stat info;
    if (mkdir(directory, DIRECTORY_MODE) == 0) {
        /* Without this sync, a power failure could remove the directory. The parent need not be readable. */
        char parent[4096];
        (void)snprintf(parent, sizeof parent, "%s", directory);
        (void)file_sync_directory(dirname(parent));
        return EA_OK;
    }
    if (errno != EEXIST) {
        return directory_error(error, errno, "create the directory", directory);
    }
    if (stat(directory, &info) != 0 || !S_ISDIR(info.st_mode)) {
        return error_set(error, EA_CONFIG, "%s is not a directory", directory);
    }
    return EA_OK;
}

enum err startup_check(const char *directory, struct error *error)
{
    struct stat info;
    char parent[4096];
    if (stat(directory, &info) == 0) {
        if (!S_ISDIR(info.st_mode)) {
            return error_set(error, EA_CONFIG, "%s is not a directory", directory);
        }
        return faccessat(AT_FDCWD, directory, W_OK | X_OK, AT_EACCESS) == 0
                   ? EA_OK
                   : directory_error(error, errno, "write in the directory", directory);
    }
    if (errno == ENOENT) {
        (void)snprintf(parent, sizeof parent, "%s", directory);
        if (faccessat(AT_FDCWD, dirname(parent), W_OK | X_OK, AT_EACCESS) == 0) {
            return EA_OK;
        }
    }
    return directory_error(error, errno, "create the directory", directory);
}

/*
 * Takes the lock that excludes a second agent. The kernel releases it when the process exits, even after a
 * crash.
 */
static enum err take_lock(struct startup *s, const char *directory, struct error *error)
{
    char path[sizeof s->path + 16];
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    (void)snprintf(path, sizeof path, "%s/leases.lock", directory);
    s->lock_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, FILE_MODE);
    if (s->lock_fd < 0) {
        return directory_error(error, errno, "write in the directory", directory);
    }
    if (fcntl(s->lock_fd, F_SETLK, &lock) == 0) {
        return EA_OK;
    }
    int errnum = errno;
    lock.l_type = F_WRLCK;
    if ((errnum == EACCES || errnum == EAGAIN) && fcntl(s->lock_fd, F_GETLK, &lock) == 0 &&
        lock.l_type != F_UNLCK) {
        if (lock.l_pid <= 0) { /* the holder is in another PID namespace or on another host */
            return error_set(error, EA_BUSY,
                             "%s is in use by a process in another container or on another host; stop it, or "
                             "use a shared store",
                             directory);
        }
        return error_set(error, EA_BUSY, "%s is in use by process %ld; stop it, or use a shared store",
                         directory, (long)lock.l_pid);
    }
    return error_set_errno(error, EA_IO, errnum, "cannot lock %s", path);
}

/* --- copying the old file to the new one --- */

struct startup_load {
    struct startup *startup;
    struct buf records; /* records that are not written yet, each preceded by its key and value lengths */
    bool in_memory;     /* keep all records in memory, because there is no new file to write them to */
    bool found;
    struct database_header old;
    int32_t longest_ms; /* the longest term among the leases read */
    uint64_t max_token;
    enum err err;
    struct error error;
};

/* Reads the record at offset *at, and advances *at past it. */
static void next_record(const struct buf *records, size_t *at, struct str *key, struct str *value)
{
    uint16_t sizes[2];
    memcpy(sizes, records->p + *at, sizeof sizes);
    const char *p = records->p + *at + sizeof sizes;
    *key = (struct str){p, sizes[0]};
    *value = (struct str){p + sizes[0], sizes[1]};
    *at += sizeof sizes + sizes[0] + sizes[1];
}

/* The records that one transaction writes, from offset `at` up to `end`. */
struct load_chunk {
    const struct buf *records;
    size_t at;
    size_t end; /* set by put_chunk() */
};

static enum err put_chunk(struct database_txn *txn, void *arg)
{
    struct load_chunk *chunk = arg;
    enum err err = EA_OK;
    chunk->end = chunk->at;
    while (chunk->end < chunk->records->n && chunk->end - chunk->at < LOAD_BYTES && err == EA_OK) {
        struct str key;
        struct str value;
        next_record(chunk->records, &chunk->end, &key, &value);
        err = database_put(txn, key, value);
    }
    return err;
}

static enum err put_records(struct database *db, const struct buf *records, struct error *error)
{
    enum err err = EA_OK;
    for (struct load_chunk chunk = {.records = records}; chunk.at < records->n && err == EA_OK;
         chunk.at = chunk.end) {
        err = database_write(db, put_chunk, &chunk, error);
    }
    return err;
}

static void load_write(struct startup_load *load)
{
    if (load->in_memory) {
        return;
    }
    if (load->err == EA_OK) {
        load->err = put_records(load->startup->db, &load->records, &load->error);
    }
    buf_clear(&load->records);
}

static void load_header(void *arg, const struct database_header *header)
{
    struct startup_load *load = arg;
    load->found = true;
    load->old = *header;
}

static void load_lease(void *arg, struct str key, struct str value, const struct stored_lease *record)
{
    struct startup_load *load = arg;
    const uint16_t sizes[2] = {(uint16_t)key.n, (uint16_t)value.n};
    load->startup->leases++;
    if (record->term_ms > load->longest_ms) {
        load->longest_ms = record->term_ms;
    }
    if (record->token > load->max_token) {
        load->max_token = record->token;
    }
    buf_add(&load->records, sizes, sizeof sizes);
    buf_add_str(&load->records, key);
    buf_add_str(&load->records, value);
    if (load->records.n >= LOAD_BYTES) {
        load_write(load);
    }
}

static enum err load_old(struct startup_load *load, const char *path, struct error *error)
{
    struct record_stream stream = {.header = load_header, .lease = load_lease, .arg = load};
    load->startup->leases = 0;
    enum err err = reader_run(path, &stream, error);
    record_stream_fini(&stream);
    if (err == EA_OK) {
        load_write(load);
        err = load->err;
        if (err != EA_OK && error != NULL) {
            *error = load->error;
        }
    }
    return err;
}

/* --- recovering from the previous run --- */

static void read_boot_id(const char *path, char out[BOOT_ID_BYTES])
{
    if (file_read_head(path, out, BOOT_ID_BYTES) != BOOT_ID_BYTES) {
        memset(out, 0, BOOT_ID_BYTES);
    }
}

/* An unreadable boot ID counts as a reboot. */
static bool is_same_boot(const struct database_header *old, const char boot_id[BOOT_ID_BYTES])
{
    static const char unknown[BOOT_ID_BYTES];
    return memcmp(old->boot_id, boot_id, BOOT_ID_BYTES) == 0 && memcmp(boot_id, unknown, BOOT_ID_BYTES) != 0;
}

/*
 * Returns true if acknowledged writes may be missing from the file: the host has rebooted, and the file was
 * neither closed cleanly nor synced at every commit.
 */
static bool may_have_lost_writes(const struct database_header *old, const char boot_id[BOOT_ID_BYTES])
{
    return !is_same_boot(old, boot_id) && !old->clean && !old->power;
}

/* This precedes the new header, so that a repeated start reaches the same result. */
static enum err check_journal(const struct startup *s, const struct startup_load *load, struct error *error)
{
    enum journal_ending ending = !load->found                           ? JOURNAL_HOST_FAILED
                                 : load->old.clean                      ? JOURNAL_CLOSED
                                 : is_same_boot(&load->old, s->boot_id) ? JOURNAL_KILLED
                                 : load->old.power                      ? JOURNAL_HOST_FAILED
                                                                        : JOURNAL_UNSYNCED;
    return journal_check(s->directory, ending, error);
}

uint64_t startup_ceiling(uint64_t token, struct wall now)
{
    assert(token < HLC_LIMIT);
    uint64_t ceiling =
        token < HLC_LIMIT - 1 - CEILING_STEP_TOKENS ? token + CEILING_STEP_TOKENS : HLC_LIMIT - 1;
    if (now.us > 0 && (uint64_t)now.us < HLC_WALL_LIMIT && (uint64_t)now.us + CEILING_STEP_US > ceiling) {
        ceiling = (uint64_t)now.us + CEILING_STEP_US;
    }
    return ceiling;
}

static void recover_header(struct startup *s, const struct startup_load *load)
{
    uint64_t last = load->found ? last_token_read(&s->last, load->old.ceiling) : 0;
    s->first_token = load->max_token > last ? load->max_token : last;
    /*
     * The new header raises the ceiling, the upper bound on fencing tokens. It must be on disk before any
     * token is issued (S4).
     */
    s->header = (struct database_header){.ceiling = startup_ceiling(s->first_token, clock_wall(s->clock)),
                                         .longest_ms = load->longest_ms};
    if (load->found && may_have_lost_writes(&load->old, s->boot_id)) {
        s->quarantine_ms = load->old.longest_ms;
        s->header.longest_ms = load->old.longest_ms;
    }
    if (s->quarantine_ms == 0) {
        memcpy(s->header.boot_id, s->boot_id, BOOT_ID_BYTES);
        s->header.power = s->sync_power;
    }
}

static enum err put_header(struct database_txn *txn, void *arg)
{
    char value[HEADER_VALUE_BYTES];
    header_encode(arg, value);
    return database_put(txn, header_key, (struct str){value, sizeof value});
}

static void path_of_new(const struct startup *s, char out[sizeof s->path + 16])
{
    (void)snprintf(out, sizeof s->path + 16, "%s.new", s->path);
}

/*
 * Completes the new file, which already has its records. Writes the header, syncs the file, and renames it
 * over the old one.
 */
static enum err install_new_file(struct startup *s, struct error *error)
{
    char new_path[sizeof s->path + 16];
    path_of_new(s, new_path);
    enum err err = database_write(s->db, put_header, &s->header, error);
    if (err == EA_OK) {
        err = database_sync(s->db, error);
    }
    if (err == EA_OK) {
        err = last_token_write(&s->last, s->first_token, s->header.ceiling, error);
    }
    if (err != EA_OK) {
        return err;
    }
    if (rename(new_path, s->path) != 0) {
        return error_set_errno(error, EA_IO, errno, "cannot rename %s", new_path);
    }
    database_renamed(s->db, s->path);
    database_set_sync(s->db, s->sync_power);
    return file_sync_directory(s->directory)
               ? EA_OK
               : error_set_errno(error, EA_IO, errno, "cannot sync the directory %s", s->directory);
}

static void discard_new_file(struct startup *s)
{
    char new_path[sizeof s->path + 16];
    path_of_new(s, new_path);
    if (s->db != NULL) {
        database_free(s->db);
        s->db = NULL;
    }
    (void)unlink(new_path);
}

static enum err rebuild_file(struct startup *s, bool exists, size_t bytes, struct error *error)
{
    struct startup_load load = {.startup = s};
    char new_path[sizeof s->path + 16];
    path_of_new(s, new_path);
    enum err err = database_new(&s->db, new_path, bytes * MAP_FACTOR, false, error);
    if (err == EA_OK && exists) {
        err = load_old(&load, s->path, error);
    }
    if (err == EA_OK) {
        err = check_journal(s, &load, error);
    }
    if (err == EA_OK) {
        recover_header(s, &load);
        err = install_new_file(s, error);
    }
    if (err != EA_OK) {
        discard_new_file(s);
    }
    buf_fini(&load.records);
    return err;
}

/*
 * Used when the disk is too full for a new file. Holds the old file's records in memory until
 * startup_retry_create() succeeds.
 */
static enum err load_into_memory(struct startup *s, bool exists, struct error *error)
{
    struct startup_load load = {.startup = s, .in_memory = true};
    enum err err = exists ? load_old(&load, s->path, error) : EA_OK;
    err = err != EA_OK ? err : check_journal(s, &load, error);
    if (err != EA_OK) {
        buf_fini(&load.records);
        return err;
    }
    recover_header(s, &load);
    s->records = load.records;
    return EA_OK;
}

/*
 * Returns false if the records clearly do not fit on the disk. This avoids writing most of a large database
 * at every retry.
 */
static bool has_disk_space(const struct startup *s)
{
    struct statvfs fs;
    return statvfs(s->directory, &fs) != 0 || (uint64_t)fs.f_bavail * fs.f_frsize > s->records.n;
}

enum err startup_retry_create(struct startup *s, struct error *error)
{
    char new_path[sizeof s->path + 16];
    path_of_new(s, new_path);
    if (!has_disk_space(s)) {
        return error_set(error, EA_FULL, "cannot create %s: %s", new_path, strerrordesc_np(ENOSPC));
    }
    enum err err = database_new(&s->db, new_path, s->records.n * MAP_FACTOR, false, error);
    if (err == EA_OK) {
        err = put_records(s->db, &s->records, error);
    }
    if (err == EA_OK) {
        err = install_new_file(s, error);
    }
    if (err != EA_OK) {
        discard_new_file(s);
        return err;
    }
    buf_fini(&s->records);
    s->records = BUF_EMPTY;
    return EA_OK;
}

enum err startup_run(struct startup *out, const struct startup_options *options, struct error *error)
{
    enum err err;
    struct stat info;
    struct error build_error = ERROR_NONE;
    *out = (struct startup){
        .lock_fd = -1, .journal = {.fd = -1}, .clock = options->clock, .sync_power = options->sync_power};
    int n = snprintf(out->path, sizeof out->path, "%s/leases.mdb", options->directory);
    if (n < 0 || (size_t)n >= sizeof out->path) {
        return error_set(error, EA_CONFIG, "embedded.path is too long");
    }
    int lmdb_major;
    const char *lmdb = mdb_version(&lmdb_major, NULL, NULL);
    if (lmdb_major != MDB_VERSION_MAJOR) {
        return error_set(error, EA_CONFIG, "unsupported library \"%s\"; replace it with LMDB 0.9", lmdb);
    }
    (void)snprintf(out->directory, sizeof out->directory, "%s", options->directory);
    if ((err = make_directory(options->directory, error)) != EA_OK ||
        (err = take_lock(out, options->directory, error)) != EA_OK) {
        goto out;
    }
    read_boot_id(options->boot_id_file, out->boot_id);
    last_token_open(&out->last, out->lock_fd, out->boot_id);
    bool exists = stat(out->path, &info) == 0;
    if (!exists && errno != ENOENT) { /* never start with an empty database if the file may exist */
        err = error_set_errno(error, EA_CONFIG, errno, "cannot access %s", out->path);
        goto out;
    }
    err = rebuild_file(out, exists, exists ? (size_t)info.st_size : 0, &build_error);
    if (err == EA_FULL) {
        (void)snprintf(out->create_error, sizeof out->create_error, "%s", build_error.text);
        err = load_into_memory(out, exists, error);
    } else if (err != EA_OK && error != NULL) {
        *error = build_error;
    }
out:
    if (err != EA_OK) {
        startup_fini(out);
    }
    return err;
}

void startup_fini(struct startup *startup)
{
    database_free(startup->db);
    startup->db = NULL;
    journal_close(&startup->journal);
    buf_fini(&startup->records);
    startup->records = BUF_EMPTY;
    if (startup->lock_fd >= 0) {
        (void)close(startup->lock_fd);
        startup->lock_fd = -1;
    }
}

/* --- restoring the leases --- */

struct restore_visitor {
    void (*visit)(void *arg, const struct stored_lease *record);
    void *arg;
};

static enum err restore_record(void *arg, struct str key, struct str value, struct error *error)
{
    const struct restore_visitor *restore = arg;
    struct stored_lease record;
    if (str_eq(key, header_key)) {
        return EA_OK;
    }
    enum err err = record_decode(key, value, &record, error);
    if (err == EA_OK) {
        restore->visit(restore->arg, &record);
    }
    return err;
}

enum err startup_restore(struct startup *startup, void (*visit)(void *arg, const struct stored_lease *record),
                         void *arg, struct error *error)
{
    struct restore_visitor restore = {visit, arg};
    if (startup->db == NULL) {
        enum err err = EA_OK;
        for (size_t at = 0; at < startup->records.n && err == EA_OK;) {
            struct str key;
            struct str value;
            next_record(&startup->records, &at, &key, &value);
            err = restore_record(&restore, key, value, error);
        }
        return err;
    }
    return database_for_each(startup->db, restore_record, &restore, error);
}
