/*
 * The runs that a private agent keeps (keeper.h), and the rules about them that need no I/O.
 *
 * The supervisor process creates the table in shared memory, so that it survives a crash of the agent. Entries
 * hold no pointers. After a crash in the middle of an update, a renewal fails and a campaign repairs the entry.
 * The keeper's lock protects the table.
 */
#pragma once

#include <stdatomic.h>

#include "api/service/run_file.h"
#include "core/names.h"
#include "core/request.h"
#include "jobs/record.h"

#define KEPT_RUNS_MAX 4096

/* Whether a drain has rejected a renewal since the last successful one. */
enum kept_run_drain {
    KEPT_RUN_NO_DRAIN,
    KEPT_RUN_DRAINING,
    KEPT_RUN_DRAINED, /* The lease has then ended, and the operator wants another replica to run the job. */
};

struct kept_run {
    atomic_bool is_used; /* Set last, so that a crash cannot leave half an entry. */
    char file[RUN_FILE_REFERENCE_BYTES];
    char kind[KIND_BYTES_MAX + 1];
    char election[NAME_BYTES_MAX + 1];
    char leader[NAME_BYTES_MAX + 1];
    char candidate[NAME_BYTES_MAX + 1]; /* For the leases after the first. No other process has this name. */
    uint64_t token;
    uint64_t checked_token; /* The last lease of `candidate` under which the attempt was the current one. */
    int32_t term_ms;
    int32_t priority;
    int64_t timeout_ms;        /* 0 means no limit. */
    struct mono first_seen;    /* After the creation of the file. */
    struct mono renewed;       /* The start of the last successful renewal or campaign. */
    struct mono last_request;  /* The library's last renewal or campaign, whatever its result. */
    struct mono awaited_until; /* Set while a renewal of the library is at the store. */
    struct mono keep_until;    /* 0 before the attempt, and after its result, replacement or timeout. */
    enum kept_run_drain drain;
    bool is_reported; /* The log shows the run as stalled. */
    struct wall period;
    struct wall started;
    struct wall previous_started; /* Of the attempt before, to which a store that loses data can return. */
};

struct kept_runs {
    size_t n; /* No later entry has ever been used. */
    struct kept_run entries[KEPT_RUNS_MAX];
};

/* Returns NULL if out of memory. The table lasts as long as the process, and is shared with its children. */
struct kept_runs *kept_runs_new(void);

/* Adds the run whose lease `renewal` has renewed. Returns NULL if the table is full. */
struct kept_run *kept_runs_add(struct kept_runs *runs, const struct election_request *renewal,
                               const char *file, int64_t timeout_ms);
/* Returns the run of the request's election that has this file, or NULL. */
struct kept_run *kept_runs_find(struct kept_runs *runs, const struct election_request *request,
                                struct str file);
/* Starts to keep a run if `write` has stored its running attempt, and stops if it has stored the result. */
void kept_runs_note_checkpoint(struct kept_runs *runs, const struct election_request *write);

/* Records a successful renewal or campaign. */
void kept_run_set_lease(struct kept_run *run, const struct election_request *request);
/* Returns whether the run still has the lease that its function received. */
bool kept_run_has_first_lease(const struct kept_run *run);
/* Returns the time from which a renewal is late, if the previous one began at `previous`. */
struct mono kept_run_late_at(const struct kept_run *run, struct mono previous);
/* The libraries' rule for a run that must no longer hold a lease. */
bool kept_run_is_replaced(const struct kept_run *run, const struct job_record *record);
