#include "store/embedded/reader.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <lmdb.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/pool.h"

#define LIMIT_MS_MIN       10000
#define LIMIT_BYTES_PER_MS 4096 /* The time limit assumes that the disk reads at least 4 MB per second. */
#define STREAM_BYTES_MIN   ((size_t)64 * 1024)
#define CHUNK_BYTES        ((size_t)64 * 1024)
#define MAP_EXTRA_BYTES    ((size_t)1024 * 1024)

/*
 * The parent's timeout for the child process, as a multiple of the child's CPU time limit. The CPU limit
 * catches a damaged file that makes LMDB loop. The timeout is longer, to tolerate a slow disk or a paused
 * host.
 */
#define WAIT_FACTOR 6

/* The child's exit statuses, and the message that the parent reports for each. */
#define CHILD_EXITS(EXIT)                         \
    EXIT(DONE, "")                                \
    EXIT(META, "its meta pages are inconsistent") \
    EXIT(OPEN, "it is not an LMDB database")      \
    EXIT(READ, "LMDB cannot iterate over it")     \
    EXIT(COUNT, "its record count is incorrect")  \
    EXIT(PIPE, "the reader process cannot write to its pipe")

enum child_exit {
#define EXIT(name, message) CHILD_##name,
    CHILD_EXITS(EXIT)
#undef EXIT
        CHILD_EXIT_COUNT
};

/*
 * For a system error, such as lack of memory, the child exits with CHILD_SYSTEM + errno. This does not
 * indicate a damaged file.
 */
#define CHILD_SYSTEM 100

static const char *const child_errors[] = {
#define EXIT(name, message) message,
    CHILD_EXITS(EXIT)
#undef EXIT
};

/* --- the child --- */

/*
 * LMDB writes its two meta pages alternately, and reads the page with the greater transaction number. If that
 * number is damaged, LMDB silently uses the state before the last commit. meta_pages_are_consistent() detects
 * such damage. In an intact file, the two numbers are consecutive, and the first page has the even number.
 *
 * The offsets below are for LMDB's data version 1 on 64-bit hosts. Each page has a 16-byte MDB_page header,
 * followed by MDB_meta (see LMDB's mdb.c).
 */
#define META_VERSION_OFFSET   20
#define META_PAGE_SIZE_OFFSET 40
#define META_TXN_OFFSET       144
#define META_VERSION          1

/*
 * Maps an LMDB error code or errno to an exit status. A system error becomes CHILD_SYSTEM + code. Any other
 * code indicates a damaged file, and becomes `damage`.
 */
static int exit_status_for(int code, enum child_exit damage)
{
    switch (code) {
    case EMFILE:
    case ENFILE:
    case ENOMEM:
    case EAGAIN:
    case EACCES:
    case EPERM:
    case EIO:
        return CHILD_SYSTEM + code;
    default:
        return (int)damage;
    }
}

static bool meta_pages_are_consistent(int fd)
{
    uint64_t txn[2];
    uint32_t page_bytes = 0;
    if (pread(fd, &page_bytes, sizeof page_bytes, META_PAGE_SIZE_OFFSET) != (ssize_t)sizeof page_bytes ||
        page_bytes < 512 || page_bytes > 65536) {
        return false;
    }
    for (int i = 0; i < 2; i++) {
        off_t page = (off_t)page_bytes * i;
        uint32_t version = 0;
        if (pread(fd, &version, sizeof version, page + META_VERSION_OFFSET) != (ssize_t)sizeof version ||
            version != META_VERSION ||
            pread(fd, &txn[i], sizeof txn[i], page + META_TXN_OFFSET) != (ssize_t)sizeof txn[i]) {
            return false;
        }
    }
    return (txn[0] & 1) == 0 && (txn[0] + 1 == txn[1] || txn[1] + 1 == txn[0]);
}

static int stream_records(MDB_txn *txn, MDB_dbi dbi, int fd)
{
    struct buf out = BUF_EMPTY;
    MDB_cursor *cursor;
    MDB_stat stat;
    MDB_val k;
    MDB_val v;
    uint64_t records = 0;
    int code;
    if ((code = mdb_stat(txn, dbi, &stat)) != 0 || (code = mdb_cursor_open(txn, dbi, &cursor)) != 0) {
        return exit_status_for(code, CHILD_READ);
    }
    while ((code = mdb_cursor_get(cursor, &k, &v, MDB_NEXT)) == 0) {
        if (k.mv_size == 0 || k.mv_size > RECORD_KEY_BYTES_MAX || v.mv_size > RECORD_VALUE_BYTES_MAX) {
            return CHILD_READ;
        }
        record_stream_add(&out, (struct str){k.mv_data, k.mv_size}, (struct str){v.mv_data, v.mv_size});
        records++;
        if (out.n >= CHUNK_BYTES) {
            if (!file_write_all(fd, out.p, out.n)) {
                return CHILD_PIPE;
            }
            buf_clear(&out);
        }
    }
    if (code != MDB_NOTFOUND || records != stat.ms_entries) {
        return code != MDB_NOTFOUND ? exit_status_for(code, CHILD_READ) : CHILD_COUNT;
    }
    record_stream_add_end(&out, records > 0 ? records - 1 : 0);
    return file_write_all(fd, out.p, out.n) ? CHILD_DONE : CHILD_PIPE;
}

/*
 * Returns true if there is enough memory to map the file. This tells apart two causes of ENOMEM from LMDB: a
 * real lack of memory, and a damaged meta page that requests an impossible map size.
 */
static bool can_map(int file, size_t bytes)
{
    return mmap(NULL, bytes + MAP_EXTRA_BYTES, PROT_READ, MAP_SHARED, file, 0) != MAP_FAILED;
}

static int read_file(const char *path, int file, size_t bytes, int fd)
{
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi dbi;
    unsigned flags = MDB_NOSUBDIR | MDB_NOLOCK | MDB_NOTLS | MDB_RDONLY;
    int code;
    errno = 0;
    if (!meta_pages_are_consistent(file)) {
        return exit_status_for(errno, CHILD_META);
    }
    if ((code = mdb_env_create(&env)) != 0 ||
        (code = mdb_env_set_mapsize(env, bytes + MAP_EXTRA_BYTES)) != 0 ||
        (code = mdb_env_open(env, path, flags, 0)) != 0 ||
        (code = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn)) != 0 ||
        (code = mdb_dbi_open(txn, NULL, 0, &dbi)) != 0) {
        return code == ENOMEM && can_map(file, bytes) ? CHILD_OPEN : exit_status_for(code, CHILD_OPEN);
    }
    return stream_records(txn, dbi, fd); /* the process exits next, so nothing is freed */
}

[[noreturn]] static void out_of_memory(struct mem_source *source)
{
    _exit(CHILD_SYSTEM + ENOMEM);
}

/*
 * Prepares the child for a crash, which is an expected result of reading a damaged file. Resets the parent's
 * signal handlers, suppresses core files and error output, and limits CPU time.
 */
static void prepare_for_crash(int64_t limit_ms, pid_t parent)
{
    static const int signals[] = {SIGSEGV, SIGBUS,  SIGILL, SIGFPE, SIGABRT,
                                  SIGPIPE, SIGTERM, SIGINT, SIGXCPU};
    struct rlimit none = {0, 0};
    /*
     * The soft CPU limit is below the hard one, so that an endless loop ends with SIGXCPU. The parent could
     * not distinguish the hard limit's SIGKILL from an out-of-memory kill.
     */
    struct rlimit cpu = {(rlim_t)(limit_ms / 1000 + 1), (rlim_t)(limit_ms / 1000 + 10)};
    int null = open("/dev/null", O_WRONLY | O_CLOEXEC);
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        (void)signal(signals[i], SIG_DFL);
    }
    (void)setrlimit(RLIMIT_CORE, &none);
    (void)setrlimit(RLIMIT_CPU, &cpu);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (null >= 0) {
        (void)dup2(null, STDERR_FILENO);
    }
    if (getppid() != parent) {
        _exit(CHILD_PIPE); /* the parent died before PR_SET_PDEATHSIG took effect */
    }
}

/* --- the parent --- */

struct reader_pipe {
    int fd;
    pid_t child;
    struct mono deadline;
    size_t bytes_left;
};

static enum err receive(struct reader_pipe *reader, struct record_stream *stream, struct error *error)
{
    char chunk[16 * 1024];
    for (;;) {
        int64_t left_us = mono_sub(reader->deadline, clock_mono(&clock_system));
        struct pollfd poll_fd = {.fd = reader->fd, .events = POLLIN};
        int ready = left_us > 0 ? poll(&poll_fd, 1, (int)(left_us / 1000) + 1) : 0;
        if (ready < 0 && errno == EINTR) {
            continue;
        }
        if (ready <= 0) {
            return error_set(error, EA_TIMEOUT,
                             "read timed out; the disk may be slow, or the host may have been paused");
        }
        ssize_t n = read(reader->fd, chunk, sizeof chunk);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            return error_set_errno(error, EA_IO, errno, "cannot read from the reader");
        }
        if (n == 0) {
            return EA_OK;
        }
        if ((size_t)n > reader->bytes_left) {
            return error_set(error, EA_CORRUPT, "its records exceed the file size");
        }
        reader->bytes_left -= (size_t)n;
        enum err err = record_stream_feed(stream, chunk, (size_t)n, error);
        if (err != EA_OK) {
            return err;
        }
    }
}

/*
 * Returns true for the signals that a damaged file can cause. Any other signal came from a user or from the
 * kernel's out-of-memory killer.
 */
static bool is_crash(int number)
{
    static const int crashes[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGXCPU};
    for (size_t i = 0; i < sizeof crashes / sizeof crashes[0]; i++) {
        if (crashes[i] == number) {
            return true;
        }
    }
    return false;
}

/*
 * Returns the overall result of reading the file. `status` is the child's wait status. `err` is the result of
 * reading from the pipe, and an error in it takes precedence. Truncated output is checked last, because a
 * failure of the child also truncates its output.
 */
static enum err check_child_exit(int status, enum err err, const struct record_stream *stream,
                                 struct error *error)
{
    if (err != EA_OK) {
        return err;
    }
    if (WIFSIGNALED(status) && is_crash(WTERMSIG(status))) {
        return error_set(error, EA_CORRUPT, "reading it crashes (signal %d)", WTERMSIG(status));
    }
    if (WIFSIGNALED(status)) {
        return error_set(error, EA_IO,
                         "the reader process was killed (signal %d), possibly for lack of memory",
                         WTERMSIG(status));
    }
    int end = WIFEXITED(status) ? WEXITSTATUS(status) : CHILD_READ;
    if (end > CHILD_SYSTEM) {
        return error_set_errno(error, EA_IO, end - CHILD_SYSTEM, "cannot read it now");
    }
    if (end != CHILD_DONE) {
        return error_set(error, EA_CORRUPT, "%s",
                         end < CHILD_EXIT_COUNT ? child_errors[end] : child_errors[CHILD_READ]);
    }
    return record_stream_end(stream, error);
}

static enum err run_child(const char *path, int file, size_t bytes, struct record_stream *stream,
                          struct error *error)
{
    int64_t limit_ms = LIMIT_MS_MIN + (int64_t)(bytes / LIMIT_BYTES_PER_MS);
    pid_t parent = getpid();
    int ends[2];
    int status = 0;
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return error_set_errno(error, EA_IO, errno, "cannot create a pipe");
    }
    pid_t child = fork();
    if (child == 0) {
        struct pool none = {.first = NULL};
        struct mem_source source = {&none, out_of_memory};
        (void)mem_use(&source);
        (void)close(ends[0]);
        prepare_for_crash(limit_ms, parent);
        _exit(read_file(path, file, bytes, ends[1])); /* _exit() skips the parent's exit handlers */
    }
    int errnum = errno;
    (void)close(ends[1]);
    enum err err;
    if (child < 0) {
        err = error_set_errno(error, EA_IO, errnum, "cannot start a process to read %s", path);
    } else {
        struct reader_pipe reader = {.fd = ends[0],
                                     .child = child,
                                     .deadline =
                                         mono_add_ms(clock_mono(&clock_system), WAIT_FACTOR * limit_ms),
                                     .bytes_left = 2 * bytes + STREAM_BYTES_MIN};
        err = receive(&reader, stream, error);
        if (err != EA_OK) {
            (void)kill(child, SIGKILL);
        }
        while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
        }
        err = check_child_exit(status, err, stream, error);
    }
    (void)close(ends[0]);
    return err;
}

enum err reader_run(const char *path, struct record_stream *stream, struct error *error)
{
    struct stat stat;
    enum err err;
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (file < 0) {
        bool is_resource_error = errno == EMFILE || errno == ENFILE || errno == ENOMEM;
        return error_set_errno(error, is_resource_error ? EA_IO : EA_CONFIG, errno, "cannot read %s", path);
    }
    if (fstat(file, &stat) != 0) {
        err = error_set_errno(error, EA_IO, errno, "cannot access %s", path);
    } else if (!S_ISREG(stat.st_mode)) {
        err = error_set(error, EA_CONFIG, "%s is not a file", path);
    } else {
        struct error cause = ERROR_NONE;
        err = run_child(path, file, (size_t)stat.st_size, stream, &cause);
        if (err == EA_CORRUPT) {
            err = error_set(error, EA_CORRUPT,
                            "%s is damaged (%s): wait for the longest term, then move it away to start "
                            "empty, or restore a copy",
                            path, cause.text);
        } else if (err != EA_OK) {
            err = error_set(error, EA_IO, "%s: %s; the file is unchanged, try again", path, cause.text);
        }
    }
    (void)close(file);
    return err;
}
