#include "store/embedded/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <xxhash.h>

#include "base/arena.h"
#include "base/file.h"
#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/random.h"

#define CHECKSUM_DIGITS 16
#define FILE_MODE       0600
#define READ_BYTES      ((size_t)64 * 1024)

/* The file is compacted when it exceeds this size and has also doubled since the last compaction. */
#define COMPACT_BYTES ((size_t)1024 * 1024)

/*
 * The file grows in steps of this size, ahead of its lines. A sync that changes the file's size also has to write its
 * inode, and a power failure during it can leave blocks of zeros, which look like damage.
 */
#define PADDING_BYTES ((size_t)64 * 1024)

#define DAMAGED_LINES_LOGGED 10
#define SECTOR_BYTES         512

/* The maximum size of a journal that is read. A valid journal never gets this large. */
#define FILE_BYTES_MAX ((off_t)1024 * 1024 * 1024)

#define ENCODED_BYTES_MAX (3 * METADATA_BYTES_MAX)
static_assert(CHECKPOINT_BYTES_MAX == METADATA_BYTES_MAX, "attachments share one limit");

/* --- entries --- */

static void compute_checksum(struct str text, char out[CHECKSUM_DIGITS])
{
    uint64_t hash = XXH64(text.p, text.n, 0);
    for (size_t i = CHECKSUM_DIGITS; i-- > 0; hash >>= 4) {
        out[i] = "0123456789abcdef"[hash & 15];
    }
}

/* Returns the part of a line after its checksum. */
static struct str body_of(struct str line)
{
    return line.n > CHECKSUM_DIGITS ? str_from(line.p + CHECKSUM_DIGITS + 1, line.n - CHECKSUM_DIGITS - 1)
                                    : STR("");
}

static bool matches_checksum(struct str line)
{
    char checksum[CHECKSUM_DIGITS];
    compute_checksum(body_of(line), checksum);
    return line.n > CHECKSUM_DIGITS && line.p[CHECKSUM_DIGITS] == ' ' &&
           memcmp(line.p, checksum, sizeof checksum) == 0;
}

static enum attachment_type type_of(struct str field)
{
    return str_eq(field, STR("metadata"))     ? ATTACHMENT_METADATA
           : str_eq(field, STR("checkpoint")) ? ATTACHMENT_CHECKPOINT
           : str_eq(field, STR("position"))   ? ATTACHMENT_POSITION
                                              : JOURNAL_OPTIONS;
}

static bool is_literal(unsigned char byte)
{
    return byte >= ' ' && byte != '%';
}

static void write_attachment(const struct journal_entry *entry, struct buf *out)
{
    buf_add_str(out, entry->type == ATTACHMENT_METADATA   ? STR("metadata\t")
                     : entry->type == ATTACHMENT_POSITION ? STR("position\t")
                                                          : STR("checkpoint\t"));
    /* Releases up to 1.1 delete a checkpoint 35 days after its stamp, as they would after a rollback. */
    buf_add_u64(out, entry->type == ATTACHMENT_CHECKPOINT ? INT64_MAX : entry->stamp);
    buf_add_str(out, STR(" "));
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
    entry->is_kept = locked.n > 1 && locked.p[0] == '0';
    return name_check("leader", leader, NULL) == EA_OK && str_to_i64(locked, &entry->locked_until.us) &&
           entry->locked_until.us >= 0 &&
           (options.n == 0 || election_options_parse(options, &entry->options));
}

void journal_entry_format(const struct journal_entry *entry, struct buf *out)
{
    char options[ELECTION_OPTIONS_TEXT_BYTES];
    size_t at = out->n;
    memset(buf_reserve(out, CHECKSUM_DIGITS + 1), ' ', CHECKSUM_DIGITS + 1);
    out->n += CHECKSUM_DIGITS + 1;
    buf_add_str(out, entry->kind);
    buf_add_str(out, STR("/"));
    buf_add_str(out, entry->election);
    buf_add_str(out, STR("\t"));
    if (entry->type == JOURNAL_OPTIONS) {
        int n = election_options_are_set(&entry->options)
                    ? (int)election_options_format(&entry->options, options)
                    : 0;
        buf_format(out, "%.*s\t%s%" PRId64 " %.*s", n, options, entry->is_kept ? "0" : "",
                   entry->locked_until.us, STR_ARG(entry->leader));
    } else {
        write_attachment(entry, out);
    }
    compute_checksum(body_of(str_from(out->p + at, out->n - at)), out->p + at);
    buf_add(out, "\n", 1);
}

bool journal_entry_parse(struct str line, struct journal_entry *out)
{
    struct journal_entry entry = {.locked_until = {0}};
    struct str text = body_of(line);
    struct str options;
    struct str locked;
    if (!matches_checksum(line) || !str_split(&text, '/', &entry.kind) ||
        !str_split(&text, '\t', &entry.election) || !str_split(&text, '\t', &options) ||
        !str_split(&text, ' ', &locked) || text.p == NULL) {
        return false;
    }
    entry.type = type_of(options);
    bool valid = entry.type == JOURNAL_OPTIONS ? read_options(options, locked, text, &entry)
                                               : read_attachment(locked, text, &entry);
    if (!valid || name_check_kind(entry.kind, NULL) != EA_OK ||
        name_check("election", entry.election, NULL) != EA_OK) {
        return false;
    }
    *out = entry;
    return true;
}

/* --- finding the current entries --- */

/* The journal's content, which is read piecewise, so that a compaction needs little memory. */
struct journal_source {
    int fd; /* -1 if the content is `text` */
    struct str text;
};

/* `is_complete` is false for a last line without a newline. */
typedef void line_visitor(void *arg, struct str line, uint64_t number, bool is_complete);

/* Visits the complete lines of `text`, and returns the rest. */
static struct str visit_complete_lines(struct str text, uint64_t *number, line_visitor *visit, void *arg)
{
    for (const char *end; text.n > 0 && (end = memchr(text.p, '\n', text.n)) != NULL;) {
        size_t n = (size_t)(end - text.p);
        visit(arg, str_from(text.p, n), ++*number, true);
        text = str_from(end + 1, text.n - n - 1);
    }
    return text;
}

/* Returns 0 or an errno value. */
static int for_each_line(const struct journal_source *source, line_visitor *visit, void *arg)
{
    struct buf piece = BUF_EMPTY;
    uint64_t number = 0;
    struct str rest = visit_complete_lines(source->text, &number, visit, arg);
    int errnum = source->fd >= 0 && lseek(source->fd, 0, SEEK_SET) < 0 ? errno : 0;
    for (ssize_t n = 1; source->fd >= 0 && errnum == 0 && n != 0;) {
        n = read(source->fd, buf_reserve(&piece, READ_BYTES), READ_BYTES);
        errnum = n < 0 && errno != EINTR ? errno : 0;
        piece.n += n > 0 ? (size_t)n : 0;
        rest = visit_complete_lines(buf_str(&piece), &number, visit, arg);
        rest.p = memmove(piece.p, rest.p, rest.n);
        piece.n = rest.n;
    }
    if (errnum == 0 && rest.n > 0) {
        visit(arg, rest, number + 1, false);
    }
    buf_fini(&piece);
    return errnum;
}

/* The last valid line of one election and type. They are identified by a seeded hash of 128 bits. */
struct latest_line {
    struct map_node node;
    uint64_t high_hash;
    uint64_t number; /* 0 if the line records a deletion */
};

struct line_index {
    struct map lines;
    struct arena arena;
    uint64_t seed;
    void (*visit)(void *arg, struct str line);
    void *arg;
};

static struct str name_of(struct str line, enum attachment_type *type)
{
    struct str rest = body_of(line);
    struct str name = STR("");
    struct str field = STR("");
    (void)(str_split(&rest, '\t', &name) && str_split(&rest, '\t', &field));
    *type = type_of(field);
    return name;
}

static XXH128_hash_t hash_of(const struct line_index *index, struct str line)
{
    enum attachment_type type;
    struct str name = name_of(line, &type);
    return XXH3_128bits_withSeed(name.p, name.n, index->seed + type);
}

static struct latest_line *find_latest(const struct line_index *index, XXH128_hash_t hash)
{
    for (struct map_node *node = map_first(&index->lines, hash.low64); node != NULL;
         node = map_next(node, hash.low64)) {
        struct latest_line *latest = CONTAINER_OF(node, struct latest_line, node);
        if (latest->high_hash == hash.high64) {
            return latest;
        }
    }
    return NULL;
}

static void index_line(void *arg, struct str line, uint64_t number, bool is_complete)
{
    struct line_index *index = arg;
    struct journal_entry entry;
    if (!journal_entry_parse(line, &entry)) {
        return;
    }
    XXH128_hash_t hash = hash_of(index, line);
    struct latest_line *latest = find_latest(index, hash);
    if (latest == NULL) {
        latest = arena_zalloc(&index->arena, sizeof *latest);
        latest->high_hash = hash.high64;
        map_add(&index->lines, &latest->node, hash.low64);
    }
    latest->number = election_options_are_set(&entry.options) || entry.text.n > 0 ? number : 0;
}

static void visit_if_latest(void *arg, struct str line, uint64_t number, bool is_complete)
{
    const struct line_index *index = arg;
    const struct latest_line *latest = find_latest(index, hash_of(index, line));
    if (latest != NULL && latest->number == number) {
        index->visit(index->arg, line);
    }
}

/* Visits the last valid line of each election and type, unless it records a deletion. Returns 0 or an errno value. */
static int for_each_current_line(const struct journal_source *source,
                                 void (*visit)(void *arg, struct str line), void *arg)
{
    struct rng rng;
    rng_seed_system(&rng);
    struct line_index index = {.seed = rng_next(&rng), .visit = visit, .arg = arg};
    map_init(&index.lines);
    arena_init(&index.arena, NULL, 0);
    int errnum = for_each_line(source, index_line, &index);
    if (errnum == 0) {
        errnum = for_each_line(source, visit_if_latest, &index);
    }
    map_fini(&index.lines);
    arena_fini(&index.arena);
    return errnum;
}

struct entry_visitor {
    void (*visit)(void *arg, const struct journal_entry *entry);
    void *arg;
};

static void visit_entry(void *arg, struct str line)
{
    const struct entry_visitor *visitor = arg;
    char decoded[ENCODED_BYTES_MAX];
    struct journal_entry entry;
    if (journal_entry_parse(line, &entry)) {
        entry.text = str_from(decoded, str_percent_decode(entry.text, decoded));
        visitor->visit(visitor->arg, &entry);
    }
}

void journal_for_each_entry(struct str text, void (*visit)(void *arg, const struct journal_entry *entry),
                            void *arg)
{
    (void)for_each_current_line(&(struct journal_source){-1, text}, visit_entry,
                                &(struct entry_visitor){visit, arg});
}

/* --- damage --- */

struct line_range {
    size_t offset;
    size_t n;
};

struct damage_check {
    const char *path;
    enum journal_ending ending;
    size_t offset;          /* of the next line */
    struct buf interrupted; /* an array of struct line_range */
    uint64_t n_damaged;
};

static bool is_padding(struct str text)
{
    while (text.n > 0 && text.p[text.n - 1] == ' ') {
        text.n--;
    }
    return text.n == 0;
}

/* A disk writes the sectors of an append in any order. One that it has not written still holds padding. */
static bool has_unwritten_sector(struct str line, size_t offset)
{
    for (size_t at = 0, n; at < line.n; at += n) {
        n = SECTOR_BYTES - (offset + at) % SECTOR_BYTES;
        if (is_padding(str_from(line.p + at, n < line.n - at ? n : line.n - at))) {
            return true;
        }
    }
    return false;
}

static bool is_intact(struct str line)
{
    return matches_checksum(line) || is_padding(line);
}

static struct str logged_name_of(struct str line)
{
    enum attachment_type type;
    struct str name = name_of(line, &type);
    name.n = name.n < KIND_BYTES_MAX + 1 + NAME_BYTES_MAX ? name.n : KIND_BYTES_MAX + 1 + NAME_BYTES_MAX;
    return name;
}

static void check_line(void *arg, struct str line, uint64_t number, bool is_complete)
{
    struct damage_check *check = arg;
    const struct line_range range = {check->offset, line.n};
    check->offset += line.n + 1;
    if (is_intact(line)) {
        return;
    }
    const char *zero = memchr(line.p, '\0', line.n);
    bool has_zeros = zero != NULL;
    if (check->ending >= JOURNAL_HOST_FAILED && !is_complete && has_zeros && zero != line.p &&
        is_padding(str_from(line.p, (size_t)(zero - line.p)))) {
        /* The padding was being extended. The last line before it is intact. */
    } else if (check->ending != JOURNAL_CLOSED && !is_complete && !has_zeros) {
        log_info("store", "skipping an incomplete last line of the options file",
                 LOG_TEXT("file", check->path), LOG_STR("election", logged_name_of(line)));
    } else if (check->ending >= JOURNAL_HOST_FAILED &&
               (!is_complete || has_unwritten_sector(line, range.offset) ||
                (check->ending == JOURNAL_UNSYNCED && has_zeros))) {
        log_warning(
            "store",
            "skipping a partly written line of the options file after a host failure; if the write was "
            "acknowledged, a checkpoint, job record or option has an older value",
            LOG_TEXT("file", check->path), LOG_STR("election", logged_name_of(line)));
    } else {
        if (check->n_damaged++ < DAMAGED_LINES_LOGGED) {
            log_error("store", "damaged line in the options file", LOG_TEXT("file", check->path),
                      LOG_UINT("line", number), LOG_STR("election", logged_name_of(line)));
        }
        return;
    }
    buf_add(&check->interrupted, &range, sizeof range);
}

/* Turns interrupted writes into padding, because a later start could not tell them from damage. This needs no space. */
static void erase_lines(const char *path, const struct buf *ranges)
{
    int fd = ranges->n > 0 ? open(path, O_WRONLY | O_CLOEXEC) : -1;
    if (fd < 0) {
        return;
    }
    for (size_t at = 0; at < ranges->n; at += sizeof(struct line_range)) {
        const struct line_range *range = (const void *)(ranges->p + at);
        char *padding = memset(mem_alloc(range->n), ' ', range->n);
        (void)!pwrite(fd, padding, range->n, (off_t)range->offset);
        mem_free(padding);
    }
    (void)fdatasync(fd);
    (void)close(fd);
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

/* Opens the journal for reading. The descriptor is -1 if the file is missing or empty. Returns 0 or an errno value. */
static int open_source(const struct journal *journal, struct journal_source *source, size_t *bytes)
{
    struct stat info;
    *source = (struct journal_source){.fd = -1};
    int fd = open(journal->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT ? 0 : errno;
    }
    int errnum = 0;
    if (fstat(fd, &info) != 0) {
        errnum = errno;
    } else if (!S_ISREG(info.st_mode)) {
        errnum = S_ISDIR(info.st_mode) ? EISDIR : EINVAL;
    } else if (info.st_size > FILE_BYTES_MAX) {
        errnum = EFBIG;
    } else if (info.st_size > 0) {
        source->fd = fd;
        *bytes = (size_t)info.st_size;
        return 0;
    }
    (void)close(fd);
    return errnum;
}

struct compacted_file {
    int fd;
    int errnum;
    size_t bytes;
    uint64_t n_damaged;
    struct buf pending;
};

static void write_pending(struct compacted_file *file)
{
    if (file->errnum == 0 && !file_write_all(file->fd, file->pending.p, file->pending.n)) {
        file->errnum = errno;
    }
    file->bytes += file->pending.n;
    buf_clear(&file->pending);
}

static void add_line(void *arg, struct str line)
{
    struct compacted_file *file = arg;
    buf_add_str(&file->pending, line);
    buf_add_str(&file->pending, STR("\n"));
    if (file->pending.n >= READ_BYTES) {
        write_pending(file);
    }
}

/* Without this line, the next start would use an older value, or none, and report no error. */
static void add_if_damaged(void *arg, struct str line, uint64_t number, bool is_complete)
{
    struct compacted_file *file = arg;
    if (is_complete && !is_intact(line)) {
        if (file->n_damaged++ < DAMAGED_LINES_LOGGED) {
            log_error("store", "the options file has been damaged; the next start will fail",
                      LOG_STR("election", logged_name_of(line)));
        }
        add_line(file, line);
    }
}

/* Replaces the journal with a new file that has only the current entries. */
static void compact(struct journal *journal, const struct journal_source *source, bool keeps_damage)
{
    char new_path[sizeof journal->path + 8];
    (void)snprintf(new_path, sizeof new_path, "%s.new", journal->path);
    int fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
    struct compacted_file file = {.fd = fd, .errnum = fd < 0 ? errno : 0, .pending = BUF_EMPTY};
    int errnum = keeps_damage ? for_each_line(source, add_if_damaged, &file) : 0;
    errnum = errnum != 0 ? errnum : for_each_current_line(source, add_line, &file);
    write_pending(&file);
    buf_fini(&file.pending);
    errno = errnum != 0 ? errnum : file.errnum;
    if (errno == 0 && fsync(fd) == 0 && rename(new_path, journal->path) == 0) {
        if (journal->fd >= 0) {
            (void)close(journal->fd);
        }
        journal->fd = fd;
        journal->directory_synced = false;
        journal->ends_in_line = false;
        journal->bytes = file.bytes;
        journal->padded_bytes = 0;
        journal->compacted_bytes = file.bytes;
    } else {
        report_failure(journal, "compact");
        journal->compacted_bytes = journal->bytes; /* do not retry until the file has doubled again */
        if (fd >= 0) {
            (void)close(fd);
            (void)unlink(new_path);
        }
    }
}

static bool sync_directory_of(const char *file)
{
    char path[sizeof((struct journal *)0)->path];
    (void)snprintf(path, sizeof path, "%s", file);
    return file_sync_directory(dirname(path));
}

static bool sync_directory(struct journal *journal)
{
    journal->directory_synced = journal->directory_synced || sync_directory_of(journal->path);
    return journal->directory_synced;
}

/*
 * Syncs the journal to disk. After the file was created or renamed, this also syncs its directory, without
 * which the file could disappear in a power failure.
 */
static bool sync_file(struct journal *journal)
{
    return sync_directory(journal) && fdatasync(journal->fd) == 0;
}

static void set_path(struct journal *journal, const char *directory)
{
    (void)snprintf(journal->path, sizeof journal->path, "%s/leases.options", directory);
}

static enum err report_unreadable(const struct journal *journal, int errnum, struct error *error)
{
    char message[128];
    return error_set(error, EA_IO,
                     "cannot read %s: %s; make it readable, or move it away to start without checkpoints, "
                     "job records and options",
                     journal->path, strerror_r(errnum, message, sizeof message));
}

enum err journal_check(const char *directory, enum journal_ending ending, struct error *error)
{
    struct journal_source source;
    struct journal journal = {.fd = -1};
    struct damage_check check = {.path = journal.path, .ending = ending, .interrupted = BUF_EMPTY};
    set_path(&journal, directory);
    int errnum = open_source(&journal, &source, &journal.bytes);
    if (source.fd >= 0) {
        errnum = for_each_line(&source, check_line, &check);
        (void)close(source.fd);
    }
    if (errnum == 0 && check.n_damaged == 0) {
        erase_lines(journal.path, &check.interrupted);
    }
    buf_fini(&check.interrupted);
    if (errnum != 0) {
        return report_unreadable(&journal, errnum, error);
    }
    return check.n_damaged == 0 ? EA_OK
                                : error_set(error, EA_CORRUPT,
                                            "damaged lines in %s: %" PRIu64
                                            "; delete each logged line, and then check the checkpoints "
                                            "and options",
                                            journal.path, check.n_damaged);
}

enum err journal_open(struct journal *journal, const char *directory, bool sync,
                      void (*visit)(void *arg, const struct journal_entry *entry), void *arg,
                      struct error *error)
{
    struct journal_source source;
    *journal = (struct journal){.fd = -1, .sync = sync};
    set_path(journal, directory);
    int errnum = open_source(journal, &source, &journal->bytes);
    if (source.fd >= 0) {
        char last = '\0';
        journal->ends_in_line = pread(source.fd, &last, 1, (off_t)journal->bytes - 1) != 1 || last != '\n';
        errnum = for_each_current_line(&source, visit_entry, &(struct entry_visitor){visit, arg});
        if (errnum == 0) {
            compact(journal, &source, false);
        }
        (void)close(source.fd);
    }
    if (errnum != 0) {
        return report_unreadable(journal, errnum, error);
    }
    /* The previous run may not have synced the old file, so a power failure must not bring it back. */
    if (journal->fd >= 0 && !sync_directory(journal)) {
        (void)report_failure(journal, "sync");
    }
    return EA_OK;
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

/* Extends the padding beyond `end` if necessary. Returns true if the file has grown, which the caller must sync. */
static bool pad_file(struct journal *journal, size_t end)
{
    if (!journal->sync || end <= journal->padded_bytes) {
        return false;
    }
    size_t at = journal->padded_bytes > journal->bytes ? journal->padded_bytes : journal->bytes;
    size_t wanted = end + PADDING_BYTES - end % PADDING_BYTES - at;
    char *padding = memset(mem_alloc(wanted), ' ', wanted);
    ssize_t n = pwrite(journal->fd, padding, wanted, (off_t)at);
    mem_free(padding);
    journal->padded_bytes = n > 0 ? at + (size_t)n : journal->padded_bytes;
    return n > 0;
}

/* Removes the padding, and whatever a failed append has left. */
static void truncate_file(struct journal *journal)
{
    (void)!ftruncate(journal->fd, (off_t)journal->bytes);
    journal->padded_bytes = 0;
}

int journal_append(struct journal *journal, struct str lines, bool needs_sync)
{
    if (!open_file(journal)) {
        return report_failure(journal, "open");
    }
    struct str separator = journal->ends_in_line ? STR("\n") : STR("");
    size_t end = journal->bytes + separator.n + lines.n;
    size_t synced_bytes = journal->padded_bytes;
    /* Lines overwrite only synced padding. Usually an earlier append has added it, with its own sync. */
    bool has_grown = pad_file(journal, end + PADDING_BYTES / 2);
    bool written = (!has_grown || end <= synced_bytes || sync_file(journal)) &&
                   file_write_all(journal->fd, separator.p, separator.n) &&
                   file_write_all(journal->fd, lines.p, lines.n);
    if (!written || (journal->sync && (needs_sync || has_grown) && !sync_file(journal))) {
        int errnum = report_failure(journal, "write");
        truncate_file(journal); /* a partial line would corrupt the next one */
        journal->ends_in_line =
            journal->bytes > 0; /* a failed sync may have lost the end of an unsynced line */
        return errnum;
    }
    if (journal->failed) {
        log_info("store", "the options file is writable again", LOG_TEXT("file", journal->path));
    }
    journal->failed = false;
    journal->ends_in_line = false;
    journal->bytes = end;
    if (journal->bytes > COMPACT_BYTES && journal->bytes > 2 * journal->compacted_bytes) {
        struct journal_source source;
        size_t bytes;
        if (open_source(journal, &source, &bytes) == 0 && source.fd >= 0) {
            compact(journal, &source, true);
            (void)close(source.fd);
        }
    }
    return 0;
}

bool journal_sync_path(const char *path)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT;
    }
    /* If a compaction replaces the file meanwhile, it has synced the same entries in the new one. */
    bool synced = fdatasync(fd) == 0 && sync_directory_of(path);
    int errnum = errno;
    (void)close(fd);
    errno = errnum;
    return synced;
}

void journal_close(struct journal *journal)
{
    if (journal->fd < 0) {
        return;
    }
    if (journal->padded_bytes > 0) {
        truncate_file(journal);
    }
    if (!sync_file(journal)) { /* Even with `sync`, the last lines may not have needed it. */
        char message[128];
        log_error("store", "cannot write the last changes before shutdown", LOG_TEXT("file", journal->path),
                  LOG_TEXT("why", strerror_r(errno, message, sizeof message)));
    }
    (void)close(journal->fd);
    journal->fd = -1;
}
