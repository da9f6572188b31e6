/*
 * The record of a scheduled job (`electctl run --schedule` or `--once-per`), which is stored as the
 * election's checkpoint. The top-level members describe the last success, and are absent if there is none:
 *
 *  {"invoked_at":…,"finished_at":…,"host":…,"candidate":…,
 *   "job":{"schedule":…,"due_at":…,"forgotten":true,
 *          "attempt":{"result":…,"status":…,"number":…,"host":…,"period":…,"invoked_at":…,"started_at":…,"duration_ms":…}}}
 *
 * Earlier versions of electctl treat any top-level "invoked_at" as a success. They ignore "job", and drop it
 * when they write. Records are plain values that the caller owns, so any thread may use these functions.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/str.h"

/* Buffer sizes, including the terminating NUL. */
#define JOB_RECORD_BYTES    1025
#define JOB_HOST_BYTES      65
#define JOB_CANDIDATE_BYTES 241
#define JOB_SCHEDULE_BYTES  201

enum job_result {
    JOB_RESULT_NONE, /* no attempt is recorded */
    JOB_RESULT_RUNNING,
    JOB_RESULT_SUCCEEDED,
    JOB_RESULT_FAILED,
    JOB_RESULT_TIMEOUT,
    JOB_RESULT_ABORTED, /* stopped by a signal to electctl, a handover or a health check */
    JOB_RESULT_LOST,    /* the lease ended and no result was recorded; see job_attempt_result() */
};

enum job_state { JOB_OK, JOB_RUNNING, JOB_FAILED, JOB_OVERDUE };

/*
 * In the job structs, a time of 0 means unknown. Strings are valid UTF-8 but can contain control characters.
 */
struct job_success {
    struct wall invoked; /* 0 if the job has never succeeded */
    struct wall finished;
    char host[JOB_HOST_BYTES];
    char candidate[JOB_CANDIDATE_BYTES];
};

struct job_attempt {
    enum job_result result;
    int status;         /* exit status; 0 while running */
    uint32_t number;    /* attempts in this period on all hosts, including this one */
    struct wall period; /* the scheduled time, or the start of the --once-per period */
    struct wall invoked;
    struct wall started;
    int64_t duration_ms; /* 0 while running */
    char host[JOB_HOST_BYTES];
};

struct job_record {
    struct job_success success;
    struct job_attempt attempt;
    /* A cron expression, or a text such as "once per 1d". Empty if an older electctl wrote the record. */
    char schedule[JOB_SCHEDULE_BYTES];
    struct wall due; /* the job is overdue after this time; 0 if an older electctl wrote the record */
    bool forgotten;  /* set by `electctl jobs forget`; lists and metrics omit the job */
};

/* Returns false, with *out zeroed, if the checkpoint is not a job record. */
bool job_record_parse(struct str text, struct job_record *out);

/* Writes the record as JSON. Its strings are truncated if the result would not fit in `out`. */
void job_record_format(const struct job_record *record, char out[JOB_RECORD_BYTES]);

/* Copies a text into a field of a record. A text that does not fit is cut between two characters. */
void job_text_set(char *field, size_t size, const char *text);

/*
 * Returns the result to show for the last attempt. An attempt that is recorded as running is reported as lost
 * if the election has no leader. The caller must read the leader before the record, or both at once.
 * Otherwise a job that has just finished appears to be lost.
 */
enum job_result job_attempt_result(const struct job_record *record, bool has_leader, struct wall now);

/*
 * Returns the job's overall state. JOB_OVERDUE takes precedence over the others, so a job that hangs or keeps
 * failing becomes overdue. A lost attempt counts as failed.
 */
enum job_state job_state(const struct job_record *record, bool has_leader, struct wall now);

/* True for every result that ends an attempt without a success. */
bool job_result_is_failure(enum job_result result);

/* Returns "", "running", "succeeded", "failed", "timeout", "aborted" or "lost". */
const char *job_result_name(enum job_result result);

/* Returns "ok", "running", "failed" or "overdue". */
const char *job_state_name(enum job_state state);
