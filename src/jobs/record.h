/*
 * The record of a scheduled job (`electctl run --schedule` or `--once-per`). It is stored as JSON in the
 * election's checkpoint:
 *
 *  {"invoked_at":…,"finished_at":…,"host":…,"candidate":…,
 *   "job":{"schedule":…,"due_at":…,"forgotten":true,
 *          "attempt":{"result":…,"status":…,"number":…,"host":…,"period":…,"invoked_at":…,"started_at":…,"duration_ms":…}}}
 *
 * The first four members describe the last successful run. They are absent until the job has succeeded.
 * Older electctl releases treat any top-level "invoked_at" as a success. Those releases ignore the
 * member "job", and drop it when they write the record.
 *
 * Records are plain values that the caller owns. Any thread can use these functions.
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
 * The job's last successful run.
 *
 * In this struct and the two below, a timestamp of 0 means that the time is unknown. Strings are valid UTF-8
 * but can contain control characters.
 */
struct job_success {
    struct wall invoked; /* 0 if the job has never succeeded */
    struct wall finished;
    char host[JOB_HOST_BYTES];
    char candidate[JOB_CANDIDATE_BYTES];
};

struct job_attempt {
    enum job_result result;
    int status; /* exit status; 0 while running */
    /*
     * 1 for the first attempt in `period`, 2 for the first retry on any host, and so on. A missing command does
     * not raise the number, which can therefore be 0.
     */
    uint32_t number;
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
 * Returns the result to show for the last attempt. Returns JOB_RESULT_LOST if the record shows a running
 * attempt but the election has no leader.
 *
 * The caller must read the leader before the record, or both at once. In the opposite order, a job that
 * finishes between the two reads would be reported as JOB_RESULT_LOST.
 */
enum job_result job_attempt_result(const struct job_record *record, bool has_leader, struct wall now);

/*
 * Returns the job's overall state. A job that is past its due time is JOB_OVERDUE, even if it is still
 * running or has failed. An attempt with JOB_RESULT_LOST counts as a failure.
 */
enum job_state job_state(const struct job_record *record, bool has_leader, struct wall now);

/* True for every result that ends an attempt without a success. */
bool job_result_is_failure(enum job_result result);

/* Returns "", "running", "succeeded", "failed", "timeout", "aborted" or "lost". */
const char *job_result_name(enum job_result result);

/* Returns "ok", "running", "failed" or "overdue". */
const char *job_state_name(enum job_state state);
