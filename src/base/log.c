#include "base/log.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/fd.h"
#include "base/mem.h"

/* Space that is reserved at the end of each line for the truncation mark and the newline. */
#define TAIL_BYTES_MAX 16

/*
 * How long to wait for a full pipe or terminal before dropping a log line. After a drop, the timeout is 0
 * until a write succeeds.
 */
#define WRITE_TIMEOUT_MS 5

struct log_line {
    char bytes[LOG_LINE_BYTES];
    size_t n;
    bool is_json;
    bool is_truncated; /* true once something did not fit; only the line ending may then be added */
};

static struct log_sink sink = {.format = LOG_FORMAT_TEXT, .fd = STDERR_FILENO, .clock = &clock_system};
static pthread_mutex_t lost_lock = PTHREAD_MUTEX_INITIALIZER;
static uint64_t lost_lines; /* lines dropped since the last successful write */
static _Atomic int min_level = LOG_INFO;
/*
 * The calling thread's receiver of log events (log_use()), or NULL. The initial-exec model avoids dynamic
 * thread-local storage, which aborts the process if it cannot allocate.
 */
static thread_local struct log_tap *tap __attribute__((tls_model("initial-exec")));

static const char *const level_names[] = {
    [LOG_DEBUG] = "debug", [LOG_INFO] = "info",   [LOG_WARNING] = "warning",
    [LOG_ERROR] = "error", [LOG_PANIC] = "panic", [LOG_FATAL] = "fatal",
};

void log_set_sink(const struct log_sink *new_sink)
{
    sink = *new_sink;
    lost_lines = 0;
    if (sink.clock == NULL) {
        sink.clock = &clock_system;
    }
}

void log_set_level(enum log_level level)
{
    atomic_store_explicit(&min_level, (int)level, memory_order_relaxed);
}

struct log_tap *log_use(struct log_tap *new_tap)
{
    struct log_tap *previous = tap;
    tap = new_tap;
    return previous;
}

bool log_enabled(enum log_level level)
{
    if (tap != NULL) {
        return level >= tap->level;
    }
    return (int)level >= atomic_load_explicit(&min_level, memory_order_relaxed);
}

const char *log_level_name(enum log_level level)
{
    return (size_t)level < ARRAY_LENGTH(level_names) ? level_names[level] : "unknown";
}

/* Returns the free space in the line, excluding the reserved tail and another `keep` bytes. */
static size_t space_left(const struct log_line *line, size_t keep)
{
    size_t available = sizeof line->bytes - TAIL_BYTES_MAX - line->n;
    return available > keep ? available - keep : 0;
}

/*
 * Appends all of `s` if that leaves `keep` bytes free. Otherwise appends nothing and marks the line as
 * truncated.
 */
static void add(struct log_line *line, struct str s, size_t keep)
{
    if (line->is_truncated || s.n > space_left(line, keep)) {
        line->is_truncated = true;
        return;
    }
    memcpy(line->bytes + line->n, s.p, s.n);
    line->n += s.n;
}

/* Appends as much of the escaped text as fits, leaving one byte for the closing quote. */
static void add_escaped(struct log_line *line, struct str s)
{
    while (s.n > 0 && !line->is_truncated) {
        size_t plain = str_plain(s);
        size_t available = space_left(line, 1);
        if (plain > available) {
            plain = available;
        }
        add(line, str_from(s.p, plain), 1);
        s.p += plain;
        s.n -= plain;
        if (s.n == 0) {
            return;
        }
        char piece[STR_ESCAPED_BYTES_MAX];
        size_t written;
        size_t used = line->is_json ? str_json_next(s, piece, &written) : str_escape_next(s, piece, &written);
        add(line, str_from(piece, written), 1);
        s.p += used;
        s.n -= used;
    }
}

static void add_quoted(struct log_line *line, struct str s)
{
    add(line, STR("\""), 1);
    if (line->is_truncated) {
        return;
    }
    add_escaped(line, s);
    line->bytes[line->n++] = '"'; /* add_escaped() left space for the closing quote */
}

/*
 * Returns true if a field's name, its punctuation and a short value fit. Otherwise marks the line as
 * truncated.
 */
static bool fits_name(struct log_line *line, const char *name)
{
    const size_t value_bytes_min = 32;
    if (strlen(name) > space_left(line, value_bytes_min)) {
        line->is_truncated = true;
    }
    return !line->is_truncated;
}

static void add_name(struct log_line *line, const char *name)
{
    if (line->is_json) {
        add(line, STR(",\""), 0);
        add(line, str_of(name), 0);
        add(line, STR("\":"), 0);
    } else {
        add(line, STR(" "), 0);
        add(line, str_of(name), 0);
        add(line, STR("="), 0);
    }
}

static void add_field(struct log_line *line, const struct log_field *field)
{
    if (!fits_name(line, field->name)) {
        return;
    }
    add_name(line, field->name);
    char digits[24];
    size_t n = 0;
    switch (field->type) {
    case LOG_FIELD_STR:
        add_quoted(line, field->s);
        return;
    case LOG_FIELD_INT:
        if (field->i < 0) {
            digits[n++] = '-';
        }
        n += str_from_u64(field->i < 0 ? -(uint64_t)field->i : (uint64_t)field->i, digits + n);
        break;
    case LOG_FIELD_UINT:
        n = str_from_u64(field->u, digits);
        break;
    }
    add(line, str_from(digits, n), 0);
}

static void add_head(struct log_line *line, enum log_level level, const char *part, const char *message)
{
    char time[WALL_TEXT_BYTES];
    wall_format(clock_wall(sink.clock), time);
    if (line->is_json) {
        add(line, STR("{\"time\":\""), 0);
        add(line, str_of(time), 0);
        add(line, STR("\",\"level\":\""), 0);
        add(line, str_of(log_level_name(level)), 0);
        add(line, STR("\""), 0);
        add_field(line, &LOG_TEXT("part", part));
        add_field(line, &LOG_TEXT("message", message));
    } else {
        add(line, str_of(time), 0);
        add(line, STR(" "), 0);
        add(line, str_of(log_level_name(level)), 0);
        add(line, STR(" "), 0);
        add_escaped(line, str_of(part));
        add(line, STR(": "), 0);
        add_escaped(line, str_of(message));
    }
}

static void add_tail(struct log_line *line)
{
    struct str tail = line->is_json ? (line->is_truncated ? STR(",\"cut\":true}\n") : STR("}\n"))
                                    : (line->is_truncated ? STR(" (cut)\n") : STR("\n"));
    memcpy(line->bytes + line->n, tail.p, tail.n);
    line->n += tail.n;
}

/* Uses a single write(2), so that lines from different threads and processes do not interleave. */
static bool write_line(enum log_level level, const struct log_line *line)
{
    if (sink.write != NULL) {
        sink.write(sink.arg, level, str_from(line->bytes, line->n));
        return true;
    }
    return fd_write_timeout(sink.fd, line->bytes, line->n, lost_lines > 0 ? 0 : WRITE_TIMEOUT_MS);
}

static void begin_line(struct log_line *line, enum log_level level, const char *part, const char *message)
{
    line->n = 0;
    line->is_truncated = false;
    line->is_json = sink.format == LOG_FORMAT_JSON;
    add_head(line, level, part, message);
}

/* Writes the line, or drops and counts it if the output is blocked. Logging must not stall a thread. */
static void deliver(enum log_level level, const struct log_line *line)
{
    pthread_mutex_lock(&lost_lock);
    if (lost_lines > 0) {
        struct log_line note; /* left uninitialized, to avoid zeroing 4 KiB */
        begin_line(&note, LOG_WARNING, "log", "lines were lost because the log output was blocked");
        add_field(&note, &LOG_UINT("lines", lost_lines));
        add_tail(&note);
        if (write_line(LOG_WARNING, &note)) {
            lost_lines = 0;
        }
    }
    if (lost_lines > 0 || !write_line(level, line)) {
        lost_lines++;
    }
    pthread_mutex_unlock(&lost_lock);
}

void log_write(enum log_level level, const char *part, const char *message, const struct log_field *fields,
               size_t n)
{
    int saved_errno = errno;
    if (tap != NULL) {
        tap->take(tap, level, part, message, fields, n);
        errno = saved_errno;
        return;
    }
    struct log_line line; /* left uninitialized, to avoid zeroing 4 KiB for every line */
    begin_line(&line, level, part, message);
    for (size_t i = 0; i < n; i++) {
        add_field(&line, &fields[i]);
    }
    add_tail(&line);
    deliver(level, &line);
    errno = saved_errno;
}
