/*
 * Keeps the last fencing token in the lock file, so that tokens continue from there after the process is
 * killed. The fallback is the ceiling, an upper bound on all tokens that is stored in the database header.
 * The ceiling is minutes ahead of the clock, so using it makes tokens jump.
 *
 * The lock file is never synced, so a record in it is trusted only if the host has not rebooted and the
 * record has the same ceiling as the database. After a power failure, a restored backup or a run of an older
 * agent, the ceiling is used instead. The lock file and the database cannot be updated atomically, so the
 * lock file holds two records: one for the old ceiling and one for the new.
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
 * Returns an upper bound on the fencing tokens that the previous run issued. `ceiling` is the bound in the
 * database header. The result is the exact last token if the lock file has a valid record for this ceiling,
 * and otherwise `ceiling` itself.
 */
uint64_t last_token_read(struct last_token *last, uint64_t ceiling);

/*
 * Records `token` as the last fencing token. Call it before committing a transaction that issues tokens up to
 * `token`. `ceiling` is the upper bound on tokens that the database header will hold after that commit. Fails
 * with EA_IO if the old record can be neither replaced nor removed, in which case the caller must not commit.
 */
enum err last_token_write(struct last_token *last, uint64_t token, uint64_t ceiling,
                          struct error *error) EA_MUST_CHECK;
