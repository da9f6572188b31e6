/*
 * Opens the database directory. Startup takes the lock, verifies the old file, copies its records into a new
 * file, and determines the first fencing token and whether recent writes may have been lost. DESIGN.md lists
 * the steps and the effect of a crash between them.
 *
 * The store owns the struct. The main thread fills it in, and the writer thread then uses it until shutdown.
 */
#pragma once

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
 * The margins of the token ceiling. The ceiling is an upper bound on all fencing tokens issued, and is stored
 * on disk. Tokens follow the wall clock in microseconds. The ceiling is normally set CEILING_STEP_US (ten
 * minutes) ahead of the clock. The writer raises the ceiling when half of that margin is left, so a grant
 * rarely has to wait for a new ceiling.
 *
 * After a power failure, tokens resume at the old ceiling, which is ahead of the clock. They then increase by
 * one per grant. The new ceiling need only be CEILING_STEP_TOKENS above the last token. This small step keeps
 * repeated power failures from pushing tokens far beyond the clock.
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
    /* the new database; NULL if the disk was too full to create it, or once the writer thread owns it */
    struct database *db;
    /*
     * The header of the new database file. Its boot ID and `power` flag let the next start conclude that no
     * writes were lost. Both are left unset if quarantine_ms is nonzero, so that a restart during the
     * quarantine repeats the quarantine.
     */
    struct database_header header;
    bool sync_power;
    char boot_id[BOOT_ID_BYTES]; /* the ID of the current boot */
    uint64_t first_token;        /* an upper bound on the fencing tokens that earlier runs issued */
    /*
     * The length of the quarantine, or 0 if there is none. After a host crash that may have lost recent
     * writes, campaigns and renewals are rejected for this long, until any lost lease has expired.
     */
    int64_t quarantine_ms;
    uint64_t leases;
    struct last_token last;
    struct journal journal; /* opened by embedded.c, and appended to by the writer */
    struct buf records;     /* the old file's records, held in memory until the new file exists */
    char create_error[sizeof((struct error *)0)->text]; /* why the new file could not be created */
    char directory[4096];
    char path[4096]; /* the path of the database file */
};

/*
 * Locks the directory, and copies the existing database into a new file. A disk that is too full for the copy
 * is not an error: the function succeeds and leaves out->db NULL. Fails with EA_BUSY if another process holds
 * the lock. Other errors are EA_CONFIG, EA_CORRUPT and EA_IO.
 */
enum err startup_run(struct startup *out, const struct startup_options *options, struct error *error);

/* Checks that the directory is writable or can be created, without changing anything. */
enum err startup_check(const char *directory, struct error *error);

/* Retries creating the new file after the disk was full. `db` must be NULL. Fails with EA_FULL or EA_IO. */
enum err startup_retry_create(struct startup *startup, struct error *error);

/* Visits every lease that the old file contained. */
enum err startup_restore(struct startup *startup, void (*visit)(void *arg, const struct stored_lease *record),
                         void *arg, struct error *error);

void startup_fini(struct startup *startup);

/*
 * Returns a new ceiling (the stored upper bound on fencing tokens), which is ahead of both the last token
 * issued and the clock.
 */
uint64_t startup_ceiling(uint64_t token, struct wall now);
