/*
 * Keeps the last fencing token in the lock file. If the process is killed, the next run continues from that
 * token. Without it, the next run continues from the ceiling, which is an upper bound on all tokens and is
 * stored in the database header. The ceiling is minutes ahead of the clock, so tokens then jump forward.
 *
 * The lock file is never synced to disk. A record in it is therefore trusted only under two conditions: the
 * host has not rebooted, and the record has the same ceiling as the database. A power failure or a restored
 * backup breaks one of these conditions.
 *
 * The lock file and the database cannot be updated together atomically. The lock file therefore holds two
 * records, one with the old ceiling and one with the new.
 *
 * The struct is part of struct startup. After startup, only the writer thread uses it.
 */
#pragma once

#include <stdint.h>

#include "base/error.h"
#include "store/embedded/record.h"

struct last_token {
    /*
     * The descriptor of the lock file, borrowed from struct startup. The file must not be opened a second
     * time, because closing any descriptor for it releases the POSIX lock.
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
 * Returns an upper bound on the fencing tokens that the previous run issued. Pass the ceiling from the
 * database header. If the lock file has a valid record with that ceiling, the result is the last token in the
 * file. Otherwise the result is `ceiling`.
 */
uint64_t last_token_read(struct last_token *last, uint64_t ceiling);

/*
 * Records `token` as the last fencing token. Call this function before committing a transaction that issues
 * tokens up to `token`. `ceiling` is the upper bound on tokens that the database header will hold after that
 * commit.
 *
 * Fails with EA_IO if an outdated record remains in the file. The caller must not commit after that error.
 */
enum err last_token_write(struct last_token *last, uint64_t token, uint64_t ceiling, struct error *error);
