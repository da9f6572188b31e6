/*
 * From a directory to an open database: the lock, the old file's records, a new file with the same ones, and
 * what has to be known of the time before. DESIGN.md has the order of steps, and what a crash between any two
 * of them leaves.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/error.h"
#include "store/embedded/database.h"
#include "store/embedded/journal.h"
#include "store/embedded/last_token.h"
#include "store/embedded/record.h"
#include "store/embedded/table/lease_table.h"

/*
 * How far ahead the ceiling is written: ten minutes of the clock that tokens come from. The writer raises it when half of
 * that is used up, so that no answer waits for it. While tokens are ahead of the clock they are counted one by one, and a
 * million of them is enough: so not even a machine that loses its power again and again drives them away from the clock.
 */
#define CEILING_STEP_US     UINT64_C(600000000)
#define CEILING_STEP_TOKENS UINT64_C(1000000)

struct startup_options {
    const char *directory;
    const struct clock *clock;
    bool sync_power;
    const char *boot_id_file;
};

struct startup {
    int lock_fd;
    const struct clock *clock;
    struct database
        *db; /* NULL: there is no room for the new file, and the old one stands; see `create_error` */
    /* As it stands in the new file. In quarantine it has no boot id and does not claim `power`, so that a restart meanwhile
     * begins the quarantine anew. */
    struct database_header header;
    bool sync_power;
    char boot_id[BOOT_ID_BYTES]; /* of this boot */
    uint64_t first_token;        /* all tokens given out before are at most this */
    int64_t quarantine_ms;       /* so long nothing may be confirmed; 0: no reason to */
    uint64_t leases;
    struct last_token last;
    struct journal journal; /* opened by embedded.c, added to by the writer */
    struct buf records;     /* the old file's records, while there is no new one */
    char create_error[sizeof((struct error *)0)->text]; /* why not */
    char directory[4096];
    char path[4096]; /* of the file */
};

/* Everything above. On a full disk it ends well without `db`. EA_BUSY (another agent has it; error names its process), EA_CORRUPT, EA_IO. */
enum err startup_run(struct startup *out, const struct startup_options *options,
                     struct error *error) EA_MUST_CHECK;

/* Whether the directory is there or can be made, and written in, as far as can be said without doing it. EA_CONFIG. */
enum err startup_check(const char *directory, struct error *error) EA_MUST_CHECK;

/* Tries again to make the new file, while `db` is NULL. EA_FULL, EA_IO. */
enum err startup_retry_create(struct startup *startup, struct error *error) EA_MUST_CHECK;

/* Visits every lease that was there. */
enum err startup_restore(struct startup *startup, void (*visit)(void *arg, const struct stored_lease *record),
                         void *arg, struct error *error) EA_MUST_CHECK;

/* Closes what startup_run() opened. */
void startup_fini(struct startup *startup);

/* The ceiling to write when tokens up to `token` have been given out and the time is `now`. */
uint64_t startup_ceiling(uint64_t token, struct wall now);
