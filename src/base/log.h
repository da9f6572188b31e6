/*
 * Structured logging. Each event is one line of text or JSON with a time, level, part, message and fields.
 * The part is the module that logs, such as `net` or `store`. Any thread may log, and errno is preserved.
 *
 * A line is formatted on the caller's stack and written with one write(2). Values are escaped here, so
 * callers can pass untrusted bytes. A line longer than LOG_LINE_BYTES is truncated and ends in " (cut)" or
 * "cut":true. If the output is a full pipe or terminal, lines are dropped rather than blocking the thread,
 * and a warning later reports how many. Do not log once per request at the info level.
 *
 *     log_info("store", "opened", LOG_STR("path", path), LOG_INT("leases", n));
 *
 *     2026-11-24T13:10:09.123Z info store: opened path="/var/lib/x" leases=3
 *     {"time":"2026-11-24T13:10:09.123Z","level":"info","part":"store","message":"opened","path":...}
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/str.h"

#define LOG_LINE_BYTES 4096

/* LOG_PANIC and LOG_FATAL exist because existing configurations use them to silence almost all output. */
enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERROR, LOG_PANIC, LOG_FATAL };
enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

struct log_field {
    const char *name;
    enum { LOG_FIELD_STR, LOG_FIELD_INT, LOG_FIELD_UINT } type;
    struct str s;
    int64_t i;
    uint64_t u;
};

#define LOG_STR(k, v)  ((struct log_field){.name = (k), .type = LOG_FIELD_STR, .s = (v)})
#define LOG_TEXT(k, v) ((struct log_field){.name = (k), .type = LOG_FIELD_STR, .s = str_of(v)})
#define LOG_INT(k, v)  ((struct log_field){.name = (k), .type = LOG_FIELD_INT, .i = (int64_t)(v)})
#define LOG_UINT(k, v) ((struct log_field){.name = (k), .type = LOG_FIELD_UINT, .u = (uint64_t)(v)})

/* The destination of log lines. There is one per process. The default writes text to stderr. */
struct log_sink {
    enum log_format format;
    int fd;
    /* Optional. If set, it is called instead of writing to `fd`. The line ends in a newline. */
    void (*write)(void *arg, enum log_level level, struct str line);
    void *arg;
    const struct clock *clock; /* NULL selects the system clock */
};

/* Copies `sink`. Call this before other threads start. */
void log_set_sink(const struct log_sink *sink);

/*
 * A tap intercepts the log events of one thread before they are formatted. Those events do not reach the
 * sink. libelection uses a tap to pass its events to the application's own logger.
 */
struct log_tap {
    enum log_level level; /* events below this level are dropped */
    void (*take)(struct log_tap *tap, enum log_level level, const char *part, const char *message,
                 const struct log_field *fields, size_t n);
};

/* Installs a tap for the calling thread, or removes it if NULL. Returns the previous tap. */
struct log_tap *log_use(struct log_tap *new_tap);

/* Sets the minimum level, which starts as info. It may be changed while threads run, as on SIGHUP. */
void log_set_level(enum log_level level);
bool log_enabled(enum log_level level);

const char *log_level_name(enum log_level level);

/*
 * Writes one line without checking the level. Prefer the macros below, which call log_enabled() before they
 * evaluate the fields.
 */
void log_write(enum log_level level, const char *part, const char *message, const struct log_field *fields,
               size_t n);

#define LOG_AT(level, part, message, ...)                                           \
    do {                                                                            \
        if (log_enabled(level)) {                                                   \
            const struct log_field log_fields_[] = {{.name = NULL}, ##__VA_ARGS__}; \
            log_write(level, part, message, log_fields_ + 1,                        \
                      sizeof log_fields_ / sizeof log_fields_[0] - 1);              \
        }                                                                           \
    } while (0)

#define log_debug(part, ...)   LOG_AT(LOG_DEBUG, part, __VA_ARGS__)
#define log_info(part, ...)    LOG_AT(LOG_INFO, part, __VA_ARGS__)
#define log_warning(part, ...) LOG_AT(LOG_WARNING, part, __VA_ARGS__)
#define log_error(part, ...)   LOG_AT(LOG_ERROR, part, __VA_ARGS__)
