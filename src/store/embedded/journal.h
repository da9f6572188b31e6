/*
 * A journal beside the database for what its format has no place for: election options, a running lock_delay, leader metadata
 * and checkpoints. Losing it never causes two leaders.
 *
 * A line for each change, the last one of an election counts:
 *
 *   CHECK KIND/ELECTION \t OPTIONS \t LOCKED LEADER \n     16 hexadecimal digits of XXH64 over what follows them and the space
 *
 * OPTIONS as election_options_format() writes them, nothing if the election is forgotten; LOCKED until when only LEADER is elected, in
 * microseconds since 1970, or 0. No name contains a control character. Lines that are not exactly so are left out.
 *
 * Attachments (store/embedded/table/lease_table.h) have lines of their own, which older agents skip. TEXT is percent-encoded, and empty if deleted:
 *
 *   CHECK KIND/ELECTION \t metadata|checkpoint \t STAMP TEXT \n
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/error.h"
#include "core/names.h"
#include "core/options.h"
#include "store/embedded/table/lease_table.h"

#define JOURNAL_OPTIONS 0 /* the type of a line that is not an attachment */

struct journal_entry {
    struct str kind;
    struct str election;
    struct election_options options; /* all 0: forgotten */
    struct wall locked_until;        /* 0: it is not */
    struct str leader;               /* the last */
    enum attachment_type type;
    uint64_t stamp;
    struct str text;
};

void journal_entry_format(const struct journal_entry *entry, struct buf *out);
/* `text` without its end. Slices point into it, so out->text is still encoded. */
bool journal_entry_parse(struct str text, struct journal_entry *out) __attribute__((warn_unused_result));

/* Visits the last line of each election and type in `text` that is not forgotten, in their order. */
void journal_for_each_entry(struct str text, void (*visit)(void *arg, const struct journal_entry *entry),
                            void *arg);

/* The file. One thread at a time. What fails is said in the log, once, and tried again with what comes next. */
struct journal {
    char path[4096 + 32];
    int fd; /* -1: not open yet */
    size_t bytes;
    size_t compacted_bytes; /* after it was written anew */
    bool sync;              /* each write to the disk */
    bool directory_synced;  /* the directory entry is on the disk */
    bool failed;            /* and that was said */
};

/* Reads what is there. */
void journal_open(struct journal *journal, const char *directory, bool sync,
                  void (*visit)(void *arg, const struct journal_entry *entry), void *arg);
/* Whole lines, as journal_entry_format() writes them. Returns 0 or an errno. */
int journal_append(struct journal *journal, struct str lines);
void journal_close(struct journal *journal);
