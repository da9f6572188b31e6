#include "store/embedded/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <xxhash.h>

#include "base/log.h"
#include "base/mem.h"

#define CHECK_DIGITS 16
#define FILE_MODE    0600

/* Written anew when it is larger than this, and than twice what was left the last time. */
#define COMPACT_BYTES ((size_t)1024 * 1024)

/* More is not read: a file of ours is never as large. */
#define FILE_BYTES_MAX ((off_t)1024 * 1024 * 1024)

#define ENCODED_BYTES_MAX (3 * METADATA_BYTES_MAX)
_Static_assert(CHECKPOINT_BYTES_MAX == METADATA_BYTES_MAX, "attachments share one limit");

/* --- lines --- */

static void check_of(struct str text, char out[CHECK_DIGITS + 1])
{
    (void)snprintf(out, CHECK_DIGITS + 1, "%016" PRIx64, (uint64_t)XXH64(text.p, text.n, 0));
}

static void write_attachment(const struct memory_line *line, struct buf *out)
{
    buf_format(out, "%s\t%" PRIu64 " ", line->type == BOOK_METADATA ? "metadata" : "checkpoint", line->stamp);
    for (size_t i = 0; i < line->text.n; i++) {
        uint8_t byte = (uint8_t)line->text.p[i];
        if (byte < ' ' || byte == '%') {
            buf_format(out, "%%%02X", byte);
        } else {
            buf_add(out, &byte, 1);
        }
    }
}

static bool read_attachment(struct str stamp, struct str text, struct memory_line *line)
{
    char decoded[ENCODED_BYTES_MAX];
    line->text = text;
    return str_to_u64(stamp, &line->stamp) && text.n <= sizeof decoded &&
           str_percent_decode(text, decoded) <= METADATA_BYTES_MAX;
}

static bool read_options(struct str options, struct str locked, struct str leader, struct memory_line *line)
{
    line->leader = leader;
    return name_check("leader", leader, NULL) == EA_OK && str_to_i64(locked, &line->locked.us) &&
           line->locked.us >= 0 && (options.n == 0 || election_options_parse(options, &line->options));
}

void memory_line_write(const struct memory_line *line, struct buf *out)
{
    char options[ELECTION_OPTIONS_TEXT_BYTES];
    char check[CHECK_DIGITS + 1];
    size_t at = out->n;
    buf_format(out, "%*s %.*s/%.*s\t", CHECK_DIGITS, "", STR_ARG(line->kind), STR_ARG(line->election));
    if (line->type == MEMORY_OPTIONS) {
        int n = election_options_are_set(&line->options)
                    ? (int)election_options_format(&line->options, options)
                    : 0;
        buf_format(out, "%.*s\t%" PRId64 " %.*s", n, options, line->locked.us, STR_ARG(line->leader));
    } else {
        write_attachment(line, out);
    }
    size_t from = at + CHECK_DIGITS + 1;
    check_of((struct str){out->p + from, out->n - from}, check);
    memcpy(out->p + at, check, CHECK_DIGITS);
    buf_add(out, "\n", 1);
}

bool memory_line_read(struct str text, struct memory_line *out)
{
    char check[CHECK_DIGITS + 1];
    struct memory_line line = {.locked = {0}};
    struct str said;
    struct str options;
    struct str locked;
    if (!str_split(&text, ' ', &said) || text.p == NULL) {
        return false;
    }
    check_of(text, check);
    if (!str_eq(said, str_of(check)) || !str_split(&text, '/', &line.kind) ||
        !str_split(&text, '\t', &line.election) || !str_split(&text, '\t', &options) ||
        !str_split(&text, ' ', &locked) || text.p == NULL) {
        return false;
    }
    line.type = str_eq(options, STR("metadata"))     ? BOOK_METADATA
                : str_eq(options, STR("checkpoint")) ? BOOK_CHECKPOINT
                                                     : MEMORY_OPTIONS;
    bool valid = line.type == MEMORY_OPTIONS ? read_options(options, locked, text, &line)
                                             : read_attachment(locked, text, &line);
    if (!valid || name_check_kind(line.kind, NULL) != EA_OK ||
        name_check("election", line.election, NULL) != EA_OK) {
        return false;
    }
    *out = line;
    return true;
}

struct place {
    struct memory_line line;
    size_t at;
};

static int by_election(const void *a, const void *b)
{
    const struct place *x = a;
    const struct place *y = b;
    int order = str_cmp(x->line.kind, y->line.kind);
    order = order == 0 ? str_cmp(x->line.election, y->line.election) : order;
    order = order == 0 ? (int)x->line.type - (int)y->line.type : order;
    return order != 0 ? order : x->at < y->at ? -1 : 1;
}

static int by_place(const void *a, const void *b)
{
    return ((const struct place *)a)->at < ((const struct place *)b)->at ? -1 : 1;
}

static size_t leave_last(struct place *places, size_t n)
{
    size_t left = 0;
    for (size_t i = 0; i < n; i++) {
        const struct memory_line *line = &places[i].line;
        bool last = i + 1 == n || places[i + 1].line.type != line->type ||
                    !str_eq(places[i + 1].line.kind, line->kind) ||
                    !str_eq(places[i + 1].line.election, line->election);
        if (last && (election_options_are_set(&line->options) || line->text.n > 0)) {
            places[left++] = places[i];
        }
    }
    return left;
}

void memory_lines_each(struct str text, void (*visit)(void *arg, const struct memory_line *line), void *arg)
{
    struct buf buf = BUF_EMPTY;
    struct str one;
    for (size_t at = 0; str_split(&text, '\n', &one); at++) {
        struct place place = {.at = at};
        if (memory_line_read(one, &place.line)) {
            buf_add(&buf, &place, sizeof place);
        }
    }
    struct place *places = (struct place *)(void *)buf.p;
    size_t n = buf.n / sizeof *places;
    if (n > 0) {
        qsort(places, n, sizeof *places, by_election);
        n = leave_last(places, n);
        qsort(places, n, sizeof *places, by_place);
    }
    for (size_t i = 0; i < n; i++) {
        char decoded[ENCODED_BYTES_MAX];
        struct memory_line line = places[i].line;
        line.text = str_from(decoded, str_percent_decode(line.text, decoded));
        visit(arg, &line);
    }
    buf_fini(&buf);
}

/* --- the file --- */

static int fail(struct memories *memories, const char *doing)
{
    int errnum = errno;
    char words[128];
    if (!memories->failed) {
        log_warning("store",
                    "cannot access the options file; election options, metadata and checkpoints may be lost "
                    "at the next restart",
                    LOG_TEXT("file", memories->path), LOG_TEXT("doing", doing),
                    LOG_TEXT("why", strerror_r(errnum, words, sizeof words)));
    }
    memories->failed = true;
    return errnum;
}

static bool write_all(int fd, struct str text)
{
    while (text.n > 0) {
        ssize_t n = write(fd, text.p, text.n);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        size_t done = n > 0 ? (size_t)n : 0;
        text = (struct str){text.p + done, text.n - done};
    }
    return true;
}

/* Empty if there is none. */
static bool read_file(struct memories *memories, struct buf *out)
{
    struct stat stat_of;
    int fd = open(memories->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT;
    }
    bool good = fstat(fd, &stat_of) == 0 && S_ISREG(stat_of.st_mode) && stat_of.st_size <= FILE_BYTES_MAX;
    while (good) {
        char *room = buf_reserve(out, 65536);
        ssize_t n = read(fd, room, 65536);
        if (n <= 0 && !(n < 0 && errno == EINTR)) {
            good = n == 0;
            break;
        }
        out->n += n > 0 ? (size_t)n : 0;
    }
    (void)close(fd);
    return good;
}

static void add_line(void *arg, const struct memory_line *line)
{
    memory_line_write(line, arg);
}

/* The last lines alone, in a new file that takes the old one's place. */
static void compact(struct memories *memories, struct str text)
{
    char made[sizeof memories->path + 8];
    struct buf lines = BUF_EMPTY;
    memory_lines_each(text, add_line, &lines);
    (void)snprintf(made, sizeof made, "%s.new", memories->path);
    int fd = open(made, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
    if (fd >= 0 && write_all(fd, buf_str(&lines)) && fsync(fd) == 0 && rename(made, memories->path) == 0) {
        if (memories->fd >= 0) {
            (void)close(memories->fd);
        }
        memories->fd = fd;
        memories->linked = false;
        memories->bytes = lines.n;
        memories->bytes_compact = lines.n;
    } else {
        fail(memories, "compact");
        memories->bytes_compact = memories->bytes; /* not with each line */
        if (fd >= 0) {
            (void)close(fd);
            (void)unlink(made);
        }
    }
    buf_fini(&lines);
}

void memories_open(struct memories *memories, const char *directory, bool sync,
                   void (*visit)(void *arg, const struct memory_line *line), void *arg)
{
    struct buf text = BUF_EMPTY;
    *memories = (struct memories){.fd = -1, .sync = sync};
    (void)snprintf(memories->path, sizeof memories->path, "%s/leases.options", directory);
    if (!read_file(memories, &text)) {
        fail(memories, "read");
    } else if (text.n > 0) {
        memories->bytes = text.n;
        memory_lines_each(buf_str(&text), visit, arg);
        compact(memories, buf_str(&text));
    }
    buf_fini(&text);
}

/* A file that was created or renamed survives a power failure only once its directory is synced. */
static bool sync_file(struct memories *memories)
{
    if (!memories->linked) {
        char path[sizeof memories->path];
        int fd = open(dirname(memcpy(path, memories->path, sizeof path)), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (fd >= 0) {
            memories->linked = fsync(fd) == 0;
            (void)close(fd);
        }
    }
    return memories->linked && fdatasync(memories->fd) == 0;
}

static bool open_file(struct memories *memories)
{
    struct stat stat_of;
    if (memories->fd < 0) {
        memories->fd = open(memories->path, O_WRONLY | O_CREAT | O_CLOEXEC, FILE_MODE);
        memories->bytes =
            memories->fd >= 0 && fstat(memories->fd, &stat_of) == 0 ? (size_t)stat_of.st_size : 0;
    }
    return memories->fd >= 0 && lseek(memories->fd, (off_t)memories->bytes, SEEK_SET) >= 0;
}

int memories_add(struct memories *memories, struct str lines)
{
    if (!open_file(memories)) {
        return fail(memories, "open");
    }
    if (!write_all(memories->fd, lines) || (memories->sync && !sync_file(memories))) {
        int errnum = fail(memories, "write");
        (void)!ftruncate(memories->fd, (off_t)memories->bytes); /* what is half a line would spoil the next */
        return errnum;
    }
    memories->failed = false;
    memories->bytes += lines.n;
    if (memories->bytes > COMPACT_BYTES && memories->bytes > 2 * memories->bytes_compact) {
        struct buf text = BUF_EMPTY;
        if (read_file(memories, &text)) {
            compact(memories, buf_str(&text));
        }
        buf_fini(&text);
    }
    return 0;
}

void memories_close(struct memories *memories)
{
    if (memories->fd >= 0) {
        (void)close(memories->fd);
        memories->fd = -1;
    }
}
