/*
 * The last token given out, as the kernel remembers it for the next process: so that after kill -9 tokens go on where they
 * were, and not at the ceiling, which is ahead of the clock.
 *
 * It stands in the lock file, which is never synced: a record counts only within the boot that wrote it, and only beside a
 * database with the ceiling that it names. So after a power cut, a restored copy or a run of an agent that doesn't know of
 * it, the ceiling counts. Two records take turns, since the database changes its ceiling at another moment than this file.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "store/embedded/record.h"

struct last_token {
    int fd; /* the lock file's: nobody else may open and close it, or the lock is gone */
    char boot_id[BOOT_ID_BYTES];
    uint64_t token; /* as written */
    uint64_t ceiling;
    unsigned slot; /* of the record that was written last */
    bool disabled; /* the file system takes no records */
};

void last_token_open(struct last_token *last, int fd, const char boot_id[BOOT_ID_BYTES]);

/* The greatest token that can have been given out by whoever left a database with this ceiling: from a record, else the
 * ceiling itself. */
uint64_t last_token_read(struct last_token *last, uint64_t ceiling);

/*
 * Before a write to the database that gives out tokens up to `token` and leaves it with `ceiling`. EA_IO if an outdated record
 * can neither be replaced nor removed: then nothing may be given out.
 */
enum err last_token_write(struct last_token *last, uint64_t token, uint64_t ceiling,
                          struct error *error) EA_MUST_CHECK;
