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

#include "base/file.h"
#include "base/log.h"
#include "base/mem.h"

#define CHECKSUM_DIGITS 16
#define FILE_MODE       0600

/* The file is compacted when it exceeds this size and has also doubled since the last compaction. */
#define COMPACT_BYTES ((size_t)1024 * 1024)

/* The maximum size of a journal that is read. A valid journal never gets this large. */
#define FILE_BYTES_MAX ((off_t)1024 * 1024 * 1024)

#define ENCODED_BYTES_MAX (3 * METADATA_BYTES_MAX)
_Static_assert(CHECKPOINT_BYTES_MAX == METADATA_BYTES_MAX, "attachments share one limit");

/* --- entries --- */

static void compute_checksum(struct str text, char out[CHECKSUM_DIGITS + 1])
{
    (void)snprintf(out, CHECKSUM_DIGITS + 1, "%016" PRIx64, (uint64_t)XXH64(text.p, text.n, 0));
}

static bool is_literal(unsigned char byte)
{
    return byte >= ' ' && byte != '%';
}

static void write_attachment(const struct journal_entry *entry, struct buf *out)
{
    buf_format(out, "%s\t%" PRIu64 " ", entry->type == ATTACHMENT_METADATA ? "metadata" : "checkpoint",
               entry->stamp);
    buf_add_percent(out, entry->text, is_literal);
}

static bool read_attachment(struct str stamp, struct str text, struct journal_entry *entry)
{
    char decoded[ENCODED_BYTES_MAX];
    entry->text = text;
    return str_to_u64(stamp, &entry->stamp) && text.n <= sizeof decoded &&
           str_percent_decode(text, decoded) <= METADATA_BYTES_MAX;
}

static bool read_options(struct str options, struct str locked, struct str leader,
                         struct journal_entry *entry)
{
    entry->leader = leader;
    return name_check("leader", leader, NULL) == EA_OK && str_to_i64(locked, &entry->locked_until.us) &&
           entry->locked_until.us >= 0 &&
           (options.n == 0 || election_options_parse(options, &entry->options));
}

void journal_entry_format(const struct journal_entry *entry, struct buf *out)
{
    char options[ELECTION_OPTIONS_TEXT_BYTES];
    char checksum[CHECKSUM_DIGITS + 1];
    size_t at = out->n;
    buf_format(out, "%*s %.*s/%.*s\t", CHECKSUM_DIGITS, "", STR_ARG(entry->kind), STR_ARG(entry->election));
    if (entry->type == JOURNAL_OPTIONS) {
        int n = election_options_are_set(&entry->options)
                    ? (int)election_options_format(&entry->options, options)
                    : 0;
        buf_format(out, "%.*s\t%" PRId64 " %.*s", n, options, entry->locked_until.us, STR_ARG(entry->leader));
    } else {
        write_attachment(entry, out);
    }
    size_t from = at + CHECKSUM_DIGITS + 1;
    compute_checksum((struct str){out->p + from, out->n - from}, checksum);
    memcpy(out->p + at, checksum, CHECKSUM_DIGITS);
    buf_add(out, "\n", 1);
}

bool journal_entry_parse(struct str text, struct journal_entry *out)
{
    char checksum[CHECKSUM_DIGITS + 1];
    struct journal_entry entry = {.locked_until = {0}};
    struct str stored_checksum;
    struct str options;
    struct str locked;
    if (!str_split(&text, ' ', &stored_checksum) || text.p == NULL) {
        return false;
    }
    compute_checksum(text, checksum);
    if (!str_eq(stored_checksum, str_of(checksum)) || !str_split(&text, '/', &entry.kind) ||
        !str_split(&text, '\t', &entry.election) || !str_split(&text, '\t', &options) ||
        !str_split(&text, ' ', &locked) || text.p == NULL) {
        return false;
    }
    entry.type = str_eq(options, STR("metadata"))     ? ATTACHMENT_METADATA
                 : str_eq(options, STR("checkpoint")) ? ATTACHMENT_CHECKPOINT
                                                      : JOURNAL_OPTIONS;
    bool valid = entry.type == JOURNAL_OPTIONS ? read_options(options, locked, text, &entry)
                                               : read_attachment(locked, text, &entry);
    if (!valid || name_check_kind(entry.kind, NULL) != EA_OK ||
        name_check("election", entry.election, NULL) != EA_OK) {
        return false;
    }
    *out = entry;
    return true;
}

struct numbered_entry {
    struct journal_entry entry;
    size_t position;
};

static int by_election(const void *a, const void *b)
{
    const struct numbered_entry *x = a;
    const struct numbered_entry *y = b;
    int order = str_cmp(x->entry.kind, y->entry.kind);
    if (order == 0) {
        order = str_cmp(x->entry.election, y->entry.election);
    }
    if (order == 0) {
        order = (int)x->entry.type - (int)y->entry.type;
    }
    return order != 0 ? order : x->position < y->position ? -1 : 1;
}

static int by_position(const void *a, const void *b)
{
    return ((const struct numbered_entry *)a)->position < ((const struct numbered_entry *)b)->position ? -1
                                                                                                       : 1;
}

static size_t keep_latest(struct numbered_entry *items, size_t n)
{
    size_t n_kept = 0;
    for (size_t i = 0; i < n; i++) {
        const struct journal_entry *entry = &items[i].entry;
        bool last = i + 1 == n || items[i + 1].entry.type != entry->type ||
                    !str_eq(items[i + 1].entry.kind, entry->kind) ||
                    !str_eq(items[i + 1].entry.election, entry->election);
        if (last && (election_options_are_set(&entry->options) || entry->text.n > 0)) {
            items[n_kept++] = items[i];
        }
    }
    return n_kept;
}

void journal_for_each_entry(struct str text, void (*visit)(void *arg, const struct journal_entry *entry),
                            void *arg)
{
    struct buf buf = BUF_EMPTY;
    struct str line;
    for (size_t at = 0; str_split(&text, '\n', &line); at++) {
        struct numbered_entry item = {.position = at};
        if (journal_entry_parse(line, &item.entry)) {
            buf_add(&buf, &item, sizeof item);
        }
    }
    struct numbered_entry *items = (struct numbered_entry *)(void *)buf.p;
    size_t n = buf.n / sizeof *items;
    if (n > 0) {
        qsort(items, n, sizeof *items, by_election);
        n = keep_latest(items, n);
        qsort(items, n, sizeof *items, by_position);
    }
    for (size_t i = 0; i < n; i++) {
        char decoded[ENCODED_BYTES_MAX];
        struct journal_entry entry = items[i].entry;
        entry.text = str_from(decoded, str_percent_decode(entry.text, decoded));
        visit(arg, &entry);
    }
    buf_fini(&buf);
}

/* --- the file --- */

static int report_failure(struct journal *journal, const char *action)
{
    int errnum = errno;
    char message[128];
    if (!journal->failed) {
        log_warning("store",
                    "cannot access the options file; election options, metadata and checkpoints may be lost "
                    "at the next restart, and changes of them may be rejected",
                    LOG_TEXT("file", journal->path), LOG_TEXT("doing", action),
                    LOG_TEXT("why", strerror_r(errnum, message, sizeof message)));
    }
    journal->failed = true;
    return errnum;
}

/* Appends the whole journal to `out`. A missing file counts as empty. Returns false on failure. */
static bool read_file(struct journal *journal, struct buf *out)
{
    struct stat info;
    int fd = open(journal->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT;
    }
    bool ok = fstat(fd, &info) == 0 && S_ISREG(info.st_mode) && info.st_size <= FILE_BYTES_MAX;
    while (ok) {
        char *buffer = buf_reserve(out, 65536);
        ssize_t n = read(fd, buffer, 65536);
        if (n <= 0 && !(n < 0 && errno == EINTR)) {
            ok = n == 0;
            break;
        }
        out->n += n > 0 ? (size_t)n : 0;
    }
    (void)close(fd);
    return ok;
}

static void format_entry(void *arg, const struct journal_entry *entry)
{
    journal_entry_format(entry, arg);
}

/* Replaces the journal with a new file that has only the current entries. */
static void compact(struct journal *journal, struct str text)
{
    char new_path[sizeof journal->path + 8];
    struct buf lines = BUF_EMPTY;
    journal_for_each_entry(text, format_entry, &lines);
    (void)snprintf(new_path, sizeof new_path, "%s.new", journal->path);
    int fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
    if (fd >= 0 && file_write_all(fd, lines.p, lines.n) && fsync(fd) == 0 &&
        rename(new_path, journal->path) == 0) {
        if (journal->fd >= 0) {
            (void)close(journal->fd);
        }
        journal->fd = fd;
        journal->directory_synced = false;
        journal->ends_in_line = false;
        journal->bytes = lines.n;
        journal->compacted_bytes = lines.n;
    } else {
        report_failure(journal, "compact");
        journal->compacted_bytes = journal->bytes; /* do not retry until the file has doubled again */
        if (fd >= 0) {
            (void)close(fd);
            (void)unlink(new_path);
        }
    }
    buf_fini(&lines);
}

void journal_open(struct journal *journal, const char *directory, bool sync,
                  void (*visit)(void *arg, const struct journal_entry *entry), void *arg)
{
    struct buf text = BUF_EMPTY;
    *journal = (struct journal){.fd = -1, .sync = sync};
    (void)snprintf(journal->path, sizeof journal->path, "%s/leases.options", directory);
    if (!read_file(journal, &text)) {
        report_failure(journal, "read");
    } else if (text.n > 0) {
        journal->bytes = text.n;
        journal->ends_in_line = text.p[text.n - 1] != '\n';
        journal_for_each_entry(buf_str(&text), visit, arg);
        compact(journal, buf_str(&text));
    }
    buf_fini(&text);
}

/*
 * Syncs the journal to disk. After the file was created or renamed, this also syncs its directory, without
 * which the file could disappear in a power failure.
 */
static bool sync_file(struct journal *journal)
{
    if (!journal->directory_synced) {
        char path[sizeof journal->path];
        journal->directory_synced = file_sync_directory(dirname(memcpy(path, journal->path, sizeof path)));
    }
    return journal->directory_synced && fdatasync(journal->fd) == 0;
}

static bool open_file(struct journal *journal)
{
    struct stat info;
    if (journal->fd < 0) {
        journal->fd = open(journal->path, O_WRONLY | O_CREAT | O_CLOEXEC, FILE_MODE);
        journal->bytes = journal->fd >= 0 && fstat(journal->fd, &info) == 0 ? (size_t)info.st_size : 0;
    }
    return journal->fd >= 0 && lseek(journal->fd, (off_t)journal->bytes, SEEK_SET) >= 0;
}

int journal_append(struct journal *journal, struct str lines)
{
    if (!open_file(journal)) {
        return report_failure(journal, "open");
    }
    struct str separator = journal->ends_in_line ? STR("\n") : STR("");
    if (!file_write_all(journal->fd, separator.p, separator.n) ||
        !file_write_all(journal->fd, lines.p, lines.n) || (journal->sync && !sync_file(journal))) {
        int errnum = report_failure(journal, "write");
        /* Remove any partial line, which would corrupt the next one. */
        (void)!ftruncate(journal->fd, (off_t)journal->bytes);
        return errnum;
    }
    if (journal->failed) {
        log_info("store", "the options file is writable again", LOG_TEXT("file", journal->path));
    }
    journal->failed = false;
    journal->ends_in_line = false;
    journal->bytes += separator.n + lines.n;
    if (journal->bytes > COMPACT_BYTES && journal->bytes > 2 * journal->compacted_bytes) {
        struct buf text = BUF_EMPTY;
        if (read_file(journal, &text)) {
            compact(journal, buf_str(&text));
        }
        buf_fini(&text);
    }
    return 0;
}

void journal_close(struct journal *journal)
{
    if (journal->fd >= 0) {
        (void)close(journal->fd);
        journal->fd = -1;
    }
}
