/*
 * The connection of an `electctl jobs` subcommand, and its access to the records of jobs. The command owns the
 * structs, which must not move, and uses them on the main thread. A function that fails leaves its error in the
 * connection's response, and jobs_report() prints it.
 */
#pragma once

#include "electctl/session.h"
#include "jobs/record.h"

/* Replicas check a job when a candidate with this prefix resigns. */
#define JOBS_CANDIDATE_PREFIX "electctl/jobs."
/* Token rules can name this candidate. Replicas notice its change only in their periodic check. */
#define JOBS_FORGET_CANDIDATE "electctl/forget"

/* A replica whose lease has ended during a run takes it back within this time, if it can reach the store. */
#define JOBS_RECLAIM_MS 5000

#define JOBS_POLL_MS 200

struct jobs_session {
    struct ctl_session connection;
    struct invocation invocation; /* has a job's name as its only argument, as a connection expects */
    char *args[2];
    const char *verb;          /* the subcommand */
    struct mono deadline;      /* the end of --wait, or MONO_NEVER */
    struct mono failing_since; /* MONO_NEVER unless requests are failing */
    bool is_in_hold_off;       /* the last tolerated error was due to a hold-off */
    bool names_kinds;          /* messages call a job KIND/NAME */
};

struct ctl_job {
    struct jobs_session *session;
    const char *kind;
    const char *name;         /* NULL while the command lists the jobs */
    struct job_record record; /* as last read */
    const char *last_note;    /* its format */
    /* The command's lease (job_commands/lease.h). */
    char candidate[sizeof JOBS_CANDIDATE_PREFIX + 8];
    uint64_t token;
    bool has_lost_campaign;   /* since the last release */
    struct mono seized_until; /* the end of a lease that was taken from a running replica, or 0 */
};

/* `name` is the only job that the command uses, or NULL. */
void jobs_session_open(struct jobs_session *session, const struct invocation *invocation, const char *name,
                       enum direct_access access, struct mono deadline);
void jobs_session_sleep(struct jobs_session *session, int64_t ms);

enum err jobs_submit(struct ctl_job *job, struct election_request request);

/* Reads job->record. Fails with EA_NOT_FOUND if the election is not a job. */
enum err jobs_read(struct ctl_job *job);

enum jobs_lease_state { JOBS_LEASE_VACANT, JOBS_LEASE_BLOCKED, JOBS_LEASE_OF_ELECTCTL, JOBS_LEASE_OF_RUNNER };

/* Classifies the response to a lost campaign or to OP_INFO. */
enum jobs_lease_state jobs_lease_state(const struct ctl_response *response);

/* Reads the state of the lease, and then the record. */
enum err jobs_read_progress(struct ctl_job *job, enum jobs_lease_state *lease);

/*
 * Whether to continue after a request with this result. Without --wait, an outage is tolerated for a limited
 * time, and a hold-off until it ends.
 */
bool jobs_tolerates(struct ctl_job *job, enum err err);
/* The time to wait after a tolerated error. */
int64_t jobs_retry_delay_ms(const struct jobs_session *session);

/* Sets the error "cannot VERB job NAME: REASON", and returns `err`. */
enum err jobs_fail(struct ctl_job *job, enum err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Prints the error unless `err` is EA_OK, and returns the exit status. */
enum outcome jobs_report(const struct ctl_job *job, enum err err);
/* Reports progress on standard error, unless the job's previous note had the same format. */
void jobs_note(struct ctl_job *job, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints "NAME TEXT". In JSON, prints the job's kind and name, and `members`. Releases `members`. */
void jobs_print_result(const struct ctl_job *job, const char *text, json_t *members);
