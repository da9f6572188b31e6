/*
 * The access of an `electctl jobs` subcommand to one job: its record, and the short lease that a write requires.
 * The command owns the struct, which must not move, and uses it on the main thread. A function that fails leaves
 * its error in the session's response, and jobs_session_close() prints it.
 */
#pragma once

#include "electctl/session.h"
#include "jobs/record.h"

/* Replicas check a job when a candidate with this prefix resigns. */
#define JOBS_CANDIDATE_PREFIX "electctl/jobs."

/* A replica whose lease has ended during a run takes it back within this time, if it can reach the store. */
#define JOBS_RECLAIM_MS 5000

struct jobs_session {
    struct ctl_session session;
    struct job_record record; /* as last read */
    const char *name;
    const char *verb;             /* the subcommand */
    struct mono deadline;         /* the end of --wait, or MONO_NEVER */
    struct mono failing_since;    /* MONO_NEVER unless requests are failing */
    struct invocation invocation; /* has the job's name as its only argument, as a session expects */
    char *args[2];
    char candidate[sizeof JOBS_CANDIDATE_PREFIX + 8];
    uint64_t token;
    struct direct_observer observer;
    bool has_event;
    const char *last_note; /* its format */
};

void jobs_session_open(struct jobs_session *job, const struct invocation *invocation, const char *name,
                       enum direct_access access, struct mono deadline);

/* Prints the error unless `err` is EA_OK, and returns the exit status. */
enum outcome jobs_session_close(struct jobs_session *job, enum err err);

/* Reads job->record. Fails with EA_NOT_FOUND if the election is not a job. */
enum err jobs_session_read(struct jobs_session *job) EA_MUST_CHECK;

/*
 * Takes the lease without interrupting a run, and reads the record again. Fails with EA_HELD if the lease is
 * still unavailable at the deadline, or immediately unless `waits`.
 */
enum err jobs_session_acquire(struct jobs_session *job, bool waits) EA_MUST_CHECK;
enum err jobs_session_write(struct jobs_session *job) EA_MUST_CHECK;
/* Resigns, and keeps the previous response. */
void jobs_session_release(struct jobs_session *job);

/*
 * The time between two campaigns on a store. It is short once the next run is owed, because a service then takes
 * the lease again within 250 ms, and events arrive too late for that through a connection pooler.
 */
int64_t jobs_campaign_interval_ms(const struct job_record *record, struct wall now);

/* Whether to continue after a request with this result. An outage is tolerated for a limited time. */
bool jobs_session_tolerates(struct jobs_session *job, enum err err);
void jobs_session_sleep(struct jobs_session *job, int64_t ms);

/* Sets the error "cannot VERB job NAME: REASON", and returns `err`. */
enum err jobs_session_fail(struct jobs_session *job, enum err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Reports progress on standard error, unless the previous note had the same format. */
void jobs_session_note(struct jobs_session *job, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
