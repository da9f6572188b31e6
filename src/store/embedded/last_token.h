/*
 * Keeps the last fencing token in the lock file, so that tokens continue from there after the process is
 * killed. Without it, they would jump to the ceiling in the database header, which is minutes ahead of the
 * clock.
 *
 * The lock file is never synced, so a record is trusted only within the boot that wrote it, and only if its
 * ceiling equals the database's. After a power failure, a restored backup or a run of an older agent, the
 * ceiling is used instead. The file holds two records, for the old and the new ceiling, because the two files
 * cannot be updated atomically.
 *
 * The struct is part of struct startup. After startup, only the writer thread uses it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "store/embedded/record.h"

struct last_token {
    /*
     * The lock file, which is borrowed. Closing any other descriptor for that file would release the POSIX
     * lock.
     */
    int fd;
    char boot_id[BOOT_ID_BYTES];
    uint64_t token; /* the token in the last record written */
    uint64_t ceiling;
    unsigned slot; /* the index of the last record written */
    bool disabled; /* the boot ID is unknown or the file cannot be written, so no records are kept */
};

void last_token_open(struct last_token *last, int fd, const char boot_id[BOOT_ID_BYTES]);

/*
 * Returns an upper bound on the tokens issued by the process that left a database with this ceiling. The
 * bound comes from a matching record, or is the ceiling itself if there is none.
 */
uint64_t last_token_read(struct last_token *last, uint64_t ceiling);

/*
 * Must be called before a transaction that issues tokens up to `token` and leaves the database with
 * `ceiling`. Fails with EA_IO if an outdated record can be neither replaced nor removed. The transaction must
 * then not be committed.
 */
enum err last_token_write(struct last_token *last, uint64_t token, uint64_t ceiling,
                          struct error *error) EA_MUST_CHECK;
