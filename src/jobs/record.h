/*
 * The record of a scheduled job, which `electctl run` or a service's library stores as JSON in the election's
 * checkpoint:
 *
 *  {"invoked_at":…,"finished_at":…,"host":…,"candidate":…,
 *   "job":{"schedule":…,"due_at":…,"overdue_at":…,"forgotten":true,"runner":…,"next_at":…,"requested_at":…,
 *          "paused_until":…,"retry_at":…,"max_attempts":…,"history":…,"attempt":ATTEMPT,"last_failure":ATTEMPT}}
 *
 *  ATTEMPT: {"result":…,"status":…,"number":…,"host":…,"period":…,"invoked_at":…,"started_at":…,
 *            "duration_ms":…,"error":…,"local_time":…}
 *
 * The first four members describe the last successful run. They are absent until the job has succeeded.
 * The first format has only those members, and needs all four. A rare job's record can keep its format long after an upgrade.
 * Every release ignores the members that it does not know, and drops them when it writes the record.
 *
 * Records are plain values that the caller owns. Any thread can use these functions.
 */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/str.h"

/* Buffer sizes, including the terminating NUL. */
#define JOB_RECORD_BYTES    1025
#define JOB_HOST_BYTES      65
#define JOB_CANDIDATE_BYTES 241
#define JOB_SCHEDULE_BYTES  201
#define JOB_ERROR_BYTES     121
#define JOB_HISTORY_BYTES   31

enum job_result {
    JOB_RESULT_NONE, /* no attempt is recorded */
    JOB_RESULT_RUNNING,
    JOB_RESULT_SUCCEEDED,
    JOB_RESULT_FAILED,
    JOB_RESULT_TIMEOUT,
    JOB_RESULT_ABORTED, /* stopped by a signal to electctl, a handover or a health check */
    JOB_RESULT_LOST,    /* the lease ended and no result was recorded; see job_attempt_result() */
};

/* A record from before 0.4.0 has no runner, so the effect of a pause or request is unknown. */
enum job_runner { JOB_RUNNER_UNKNOWN, JOB_RUNNER_SERVICE, JOB_RUNNER_COMMAND };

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
     * not raise the number, and `electctl jobs run` resets it, so it can be 0.
     */
    uint32_t number;
    struct wall period; /* the scheduled time, or the start of the --once-per period */
    /*
     * The local date and time that `period` stands for, stored as if it were UTC. It identifies the run among a
     * service's replicas that have different time zone data. Only the libraries set it, after a success.
     */
    struct wall local;
    struct wall invoked;
    struct wall started;
    int64_t duration_ms; /* 0 while running */
    char host[JOB_HOST_BYTES];
    char error[JOB_ERROR_BYTES];
};

/*
 * What follows unless the attempt succeeds. It is only displayed, because each runner applies its own limit and
 * backoff. A record from before 0.5.0 has neither member.
 */
struct job_retry {
    struct wall at;        /* the earliest retry */
    uint32_t max_attempts; /* the limit, if the attempt has reached it */
};

struct job_record {
    struct job_success success;
    struct job_attempt attempt;
    /* A cron expression, or a text such as "once per 1d". Empty in the first format. */
    char schedule[JOB_SCHEDULE_BYTES];
    struct wall due;     /* the job is overdue after this time; 0 in the first format */
    struct wall overdue; /* a service's own deadline, which replaces `due`; 0 if it has none */
    bool forgotten;      /* set by `electctl jobs forget` or a library; lists and metrics omit the job */
    enum job_runner runner;
    struct wall next;         /* the next scheduled time, as of the runner's last write */
    struct wall requested;    /* one more time, from `electctl jobs run` or a service's previous schedule */
    struct wall paused_until; /* no attempt starts before this time; kept until the next success */
    struct job_retry retry;
    struct job_attempt last_failure; /* an attempt before `attempt` */
    char history[JOB_HISTORY_BYTES]; /* the periods before that of `attempt`; see job_history() */
};

/* Returns false, with *out zeroed, if the checkpoint is not a job record. */
bool job_record_parse(struct str text, struct job_record *out);

/* Writes the record as JSON. If it does not fit, members that no decision needs are shortened first. */
void job_record_format(const struct job_record *record, char out[JOB_RECORD_BYTES]);

/* Copies a text into a field of a record. A text that does not fit is cut between two characters. */
void job_text_set(char *field, size_t size, const char *text);

/* True for every result that ends an attempt without a success. */
bool job_result_is_failure(enum job_result result);

/* Returns "", "running", "succeeded", "failed", "timeout", "aborted" or "lost". */
const char *job_result_name(enum job_result result);

/* Returns "", "service" or "command". */
const char *job_runner_name(enum job_runner runner);
