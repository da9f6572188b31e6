/*
 * Maintains the stored record of a --schedule or --once-per job. The record is read before each attempt, and
 * written when the attempt starts and ends. This module also logs skipped runs, failures and warnings. The
 * supervisor owns the struct and uses it on its main thread.
 */
#pragma once

#include "electctl/run/leadership.h"

struct run_attempt {
    struct leadership *leadership;
    /* Called between the writes of a start. Returns true after a signal, or once the lease has ended. */
    bool (*must_stop)(struct run_attempt *attempt);
    struct job_record record;
    struct plan_decision decision; /* result of the last attempt_read() */
    uint64_t token;                /* fencing token passed to attempt_begin() */
    struct mono began;             /* when attempt_begin() was called */
    struct job_attempt begun;      /* written by attempt_begin(); its number is 0 after attempt_end() */
    struct job_attempt
        unstarted; /* an earlier value of `begun` that attempt_read() has found in the record */
    bool has_run;
    bool has_warned;
    bool was_listed; /* this process has read a record that was not retired */
};

/*
 * Reads the job's record and sets attempt->decision. Logs a message if the decision is to skip the run. Logs
 * the decision's warnings, unless an earlier call has logged warnings. Blocks for up to 3 seconds. Fails with
 * EA_CORRUPT if the checkpoint is not a job record.
 */
enum err attempt_read(struct run_attempt *attempt, char reason[ELECTION_TEXT_BYTES]);

/*
 * Lists a retired job again if this invocation skips it or finds it paused, as a start would. A job that was retired
 * after the first read stays retired. Blocks for up to 3 seconds.
 */
void attempt_restore(struct run_attempt *attempt, uint64_t token);

/*
 * Records the start before the command runs, so that the attempt counts even if this host dies. A failed write is
 * retried for 5 seconds, and during an outage for up to one term.
 */
enum err attempt_begin(struct run_attempt *attempt, uint64_t token, char reason[ELECTION_TEXT_BYTES]);

/*
 * Takes back the start that attempt_begin() may have recorded, because the command will not be started. Call it
 * before releasing the lease. Blocks for up to 3 seconds.
 */
void attempt_withdraw(struct run_attempt *attempt);

/*
 * Records that the command is missing or not executable on this host. That does not count against --attempts,
 * so another host can still run the job. Blocks for up to 3 seconds.
 */
enum err attempt_record_spawn_error(struct run_attempt *attempt, uint64_t token,
                                    char reason[ELECTION_TEXT_BYTES]);

/*
 * Stores the attempt's result in the job's record, and logs a failed attempt. If the attempt succeeded, the
 * write is retried for up to one term.
 */
void attempt_end(struct run_attempt *attempt, enum job_result result, int status);

/* Logs that the job has not succeeded in this invocation's period, with the formatted reason. */
void attempt_report_missed(const struct run_attempt *attempt, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
