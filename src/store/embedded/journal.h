/*
 * An append-only text file for the data that the database format has no fields for: election options, a lock
 * delay in progress, leader metadata and checkpoints. Losing the journal never causes two leaders.
 *
 * Each change is one line, and the last line for an election and type wins. CHECKSUM is the XXH64 of the rest
 * of the line after the space, in 16 hexadecimal digits. A line with a valid checksum and an unknown format is
 * skipped. Options are stored as:
 *
 *   CHECKSUM KIND/ELECTION \t OPTIONS \t LOCKED LEADER \n
 *
 * OPTIONS is the output of election_options_format(), or empty if they were deleted. LOCKED is the end of the
 * lock delay in microseconds since 1970, or 0. An extra leading 0, which older agents ignore, marks an
 * operator's options. LEADER is the last leader. Names cannot contain tabs or newlines. Attachments have
 * lines of their own:
 *
 *   CHECKSUM KIND/ELECTION \t metadata|checkpoint|position \t STAMP TEXT \n
 *
 * STAMP is as in struct stored_attachment. TEXT is percent-encoded, and empty if it was deleted.
 *
 * While the file is open with `sync`, it ends in spaces, which the next lines overwrite.
 *
 * The main thread opens the journal at startup. After that, only the writer thread uses it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/error.h"
#include "core/names.h"
#include "core/options.h"
#include "store/embedded/table/lease_table.h"

/* the `type` of a journal entry that holds election options, not metadata or a checkpoint */
#define JOURNAL_OPTIONS 0

struct journal_entry {
    struct str kind;
    struct str election;
    struct election_options options; /* all 0 if the options were deleted */
    bool is_kept;                    /* as in struct stored_election_options */
    struct wall locked_until;        /* the end of the lock delay, or 0 if there is none */
    struct str leader;               /* the last leader */
    enum attachment_type type;
    uint64_t stamp;
    struct str text;
};

void journal_entry_format(const struct journal_entry *entry, struct buf *out);
/*
 * Parses one line without its newline. Returns false if it is malformed. The strings point into `line`, so
 * out->text is still percent-encoded.
 */
[[nodiscard]] bool journal_entry_parse(struct str line, struct journal_entry *out);

/*
 * Visits the last entry of each election and type in `text`, in file order. Entries that record a deletion
 * are skipped.
 */
void journal_for_each_entry(struct str text, void (*visit)(void *arg, const struct journal_entry *entry),
                            void *arg);

/*
 * An open journal file. After a failure, each append tries the file again, and only the first failure in a
 * row is logged.
 */
struct journal {
    char path[4096 + 32];
    int fd;                 /* -1 until the file is opened for writing */
    size_t bytes;           /* the offset of the next line */
    size_t padded_bytes;    /* the offset at which the padding ends, or 0 if there is none */
    size_t compacted_bytes; /* the file's size after the last compaction */
    bool sync;              /* sync each append to disk */
    bool directory_synced;  /* the file's directory entry is on disk */
    bool ends_in_line;      /* the file may end in a partial line, so the next append starts a new one */
    bool failed;            /* the last operation failed, and that was logged */
};

/* How the previous run ended. Each value adds invalid lines that can be the result of an interrupted write. */
enum journal_ending {
    JOURNAL_CLOSED,
    JOURNAL_KILLED,      /* an incomplete last line */
    JOURNAL_HOST_FAILED, /* lines in which a sector still holds padding, and zeros in an incomplete last line */
    JOURNAL_UNSYNCED     /* zeros in any line, because the host failed without `sync` */
};

/*
 * Erases the remains of interrupted writes. If the file has other invalid lines, logs them, changes nothing, and fails
 * with EA_CORRUPT. Fails with EA_IO if the file cannot be read. Call it before journal_open().
 */
enum err journal_check(const char *directory, enum journal_ending ending, struct error *error);

/*
 * Passes the current entries of an existing journal to `visit`, and compacts the file. Fails with EA_IO if the file
 * cannot be read.
 */
enum err journal_open(struct journal *journal, const char *directory, bool sync,
                      void (*visit)(void *arg, const struct journal_entry *entry), void *arg,
                      struct error *error);
/*
 * Appends complete lines from journal_entry_format(). Without `needs_sync`, a power failure can lose them even with
 * `sync`. Returns 0 or an errno value.
 */
int journal_append(struct journal *journal, struct str lines, bool needs_sync);
/*
 * Syncs the journal at `path` and its directory. Any thread can call this, even during an append. Returns false,
 * with errno set, on failure.
 */
bool journal_sync_path(const char *path);
/* Syncs and closes the file. */
void journal_close(struct journal *journal);
