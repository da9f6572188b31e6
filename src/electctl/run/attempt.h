/* Reads and writes the record of a --schedule or --once-per job around each attempt, and reports what it shows. */
#pragma once

#include "electctl/run/leadership.h"

struct run_attempt {
    struct leadership *leadership;
    struct job_record record;
    struct plan_decision decision; /* of the last attempt_read() */
    uint64_t token;                /* of the lease under which attempt_begin() was called */
    bool is_in_progress;           /* between attempt_begin() and attempt_end() */
    bool has_run;
    bool has_warned;
};

/* Reads the record and sets the verdict. Reports a skip and, once, the warnings. Blocks for up to 3 seconds. */
enum err attempt_read(struct run_attempt *attempt, char reason[ELECTION_TEXT_BYTES]) EA_MUST_CHECK;

/* Records the start before the command runs, so that the attempt counts even if this host dies. Blocks for up to 3 seconds. */
enum err attempt_begin(struct run_attempt *attempt, uint64_t token,
                       char reason[ELECTION_TEXT_BYTES]) EA_MUST_CHECK;

/* Records the result and reports a failure. Retries for up to one term to record a success. */
void attempt_end(struct run_attempt *attempt, enum job_result result, int status, int64_t duration_ms);

/* Reports that this invocation's period has no success. */
void attempt_report_missed(const struct run_attempt *attempt, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
